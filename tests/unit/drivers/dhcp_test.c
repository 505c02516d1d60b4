/* The options of a DHCP lease. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdio.h>

#include "drivers/net/lwip/dhcp.h"

#define ACK "\x35\x01\x05"

static unsigned char message[900];
static const struct net_addr wanted = {.family = 4, .ip = {192, 0, 2, 7}};

/* A server's message for 192.0.2.10 with these options. */
static struct str reply(const char *options, size_t n)
{
    memset(message, 0, sizeof message);
    memcpy(message, "\x02\x01\x06", 3);
    memcpy(message + 16, "\xc0\x00\x02\x0a", 4);
    memcpy(message + 236, "\x63\x82\x53\x63", 4);
    memcpy(message + 240, options, n);
    message[240 + n] = 255;
    return str_make(message, 241 + n);
}
#define REPLY(options) reply(options, sizeof options - 1)

static struct dhcp_lease parse(struct str m)
{
    struct dhcp_lease l;
    assert_int_equal(dhcp_parse_ack(m, &l), 0);
    return l;
}

/* "TO/BITS>VIA ..." */
static const char *routes(struct str m)
{
    static char text[600];
    char a[NET_ADDR_TEXT], b[NET_ADDR_TEXT];
    struct dhcp_lease l = parse(m);
    size_t n = 0;
    text[0] = 0;
    for (const struct dhcp_route *r = l.routes; r < l.routes + l.route_count; r++)
        n += (size_t)snprintf(text + n, sizeof text - n, "%s/%u>%s ",
                              net_addr_format(&r->to.addr, false, a), r->to.bits,
                              net_addr_format(&r->via, false, b));
    return text;
}

static void only_an_ack_with_a_usable_address_is_a_lease(void **state)
{
    struct dhcp_lease l = parse(REPLY(ACK));
    (void)state;
    assert_int_equal(l.address.bits, 24);
    assert_int_equal(l.seconds, UINT32_MAX);
    l = parse(REPLY(ACK "\x01\x04\xff\xff\xf0\x00\x33\x04\x00\x00\x0e\x10\x1a\x02\x05\xb4"));
    assert_true(l.address.bits == 20 && l.seconds == 3600 && l.mtu == 1460 && !l.ignored);
    l = parse(REPLY(ACK "\x1a\x02\x00\x44"));
    assert_true(l.mtu == 0 && l.ignored);
    assert_int_equal(dhcp_parse_ack(REPLY("\x35\x01\x02"), &l), -E_NOT_FOUND);
    assert_int_equal(dhcp_parse_ack(REPLY(ACK "\x01\x04\xff\x00\xff\x00"), &l), -E_INVALID);
    struct str m = REPLY(ACK);
    message[16] = 127;
    assert_int_equal(dhcp_parse_ack(m, &l), -E_INVALID);
}

#define ROUTER "\x03\x04\xc0\x00\x02\x01"

static void classless_routes_replace_the_router(void **state)
{
    (void)state;
    assert_string_equal(routes(REPLY(ACK)), "");
    assert_string_equal(routes(REPLY(ACK ROUTER)), "0.0.0.0/0>192.0.2.1 ");
    assert_string_equal(
        routes(REPLY(ACK ROUTER "\x79\x0e\x20\x0a\x00\x00\x01\0\0\0\0\0\x0a\x00\x00\x01")),
        "10.0.0.1/32> 0.0.0.0/0>10.0.0.1 ");
    /* Split in two, with host bits set. */
    assert_string_equal(routes(REPLY("\x79\x05\x14\x0a\x01\x1f\x0a" ACK "\x79\x03\x00\x00\x02")),
                        "10.1.16.0/20>10.0.0.2 ");
    assert_string_equal(routes(REPLY(ACK ROUTER "\x79\x03\x20\x0a\x00")), "0.0.0.0/0>192.0.2.1 ");
    assert_non_null(parse(REPLY(ACK "\x79\x05\x21\x0a\x00\x00\x01")).ignored);
}

static void overloaded_fields_continue_the_options(void **state)
{
    struct str m = REPLY(ACK "\x34\x01\x03\x79\x02\x08\x0a");
    (void)state;
    memcpy(message + 108, "\x79\x02\xc0\x00\x1a\x02\x05\xb4\xff", 9);
    memcpy(message + 44, "\x79\x02\x02\x01\xff", 5);
    assert_string_equal(routes(m), "10.0.0.0/8>192.0.2.1 ");
    assert_int_equal(parse(m).mtu, 1460);
    message[245] = 2; /* only sname */
    assert_int_equal(parse(m).mtu, 0);
}

#define SEARCH(options, expected, valid)                 \
    do {                                                 \
        struct dhcp_lease l = parse(REPLY(ACK options)); \
        assert_string_equal(l.search, expected);         \
        assert_int_equal(!l.ignored, valid);             \
    } while (0)

static void search_domains_are_decoded_and_validated(void **state)
{
    (void)state;
    SEARCH("\017\012Lan.Test.\0", "lan.test", true);
    SEARCH("\017\015a.test b.test", "a.test b.test", true);
    /* Compressed, split in two, and preferred to option 15. */
    SEARCH("\017\001x\167\011\001a\003lan\004te\167\007st\0\001b\300\002", "a.lan.test b.lan.test",
           true);
    SEARCH("\167\007\001a\0\001b\300\003", "a", false); /* a loop */
    SEARCH("\167\005\001a\0\077b", "a", false);         /* truncated */
    SEARCH("\167\005\003a\nb\0", "", false);
    SEARCH("\167\005\003a b\0", "", false);
    SEARCH("\017\003a\0b", "", false);
}

static void the_host_name_is_one_valid_label(void **state)
{
    (void)state;
    assert_string_equal(parse(REPLY(ACK "\014\012Attic.lan\0")).host_name, "attic");
    assert_string_equal(parse(REPLY(ACK "\014\003a_b")).host_name, "");
    assert_string_equal(parse(REPLY(ACK "\014\002.a")).host_name, "");
    assert_string_equal(parse(REPLY(ACK "\014\003a\0b")).host_name, "");
}

static void the_configuration_url_is_option_234(void **state)
{
    (void)state;
    assert_string_equal(parse(REPLY(ACK)).config_url, "");
    assert_string_equal(parse(REPLY(ACK "\352\013http://a/B\0")).config_url, "http://a/B");
}

static void a_request_lists_the_extra_options_first(void **state)
{
    struct str m = REPLY("\x35\x01\x03\x37\x02\x01\x03\x0c\x01x");
    (void)state;
    assert_int_equal(dhcp_request_options(message, m.n, "", &wanted), 6);
    assert_memory_equal(message + 240,
                        "\x35\x01\x03\x37\x08\x79\x1a\x0c\x0f\x77\xea\x01\x03\x0c\x01x\xff", 17);
    m = REPLY("\x35\x01\x07");
    assert_int_equal(dhcp_request_options(message, m.n, "n", &wanted), 0);
}

static void a_discover_has_the_wanted_address_and_the_name(void **state)
{
    struct str m = REPLY("\x35\x01\x01\x37\x01\x01");
    (void)state;
    assert_int_equal(dhcp_request_options(message, m.n, "n", &wanted), 15);
    assert_memory_equal(message + 251, "\x01\x32\x04\xc0\x00\x02\x07\x0c\x01n\xff", 11);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_an_ack_with_a_usable_address_is_a_lease),
        cmocka_unit_test(classless_routes_replace_the_router),
        cmocka_unit_test(overloaded_fields_continue_the_options),
        cmocka_unit_test(search_domains_are_decoded_and_validated),
        cmocka_unit_test(the_host_name_is_one_valid_label),
        cmocka_unit_test(the_configuration_url_is_option_234),
        cmocka_unit_test(a_request_lists_the_extra_options_first),
        cmocka_unit_test(a_discover_has_the_wanted_address_and_the_name),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
