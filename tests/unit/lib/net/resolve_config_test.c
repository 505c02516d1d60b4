/* resolv.conf and hosts as people and programs write them. */
#include "lib/net/resolve_config.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

static uint32_t find_scope(const void *ctx, const struct net_addr *server, struct str link)
{
    (void)ctx;
    (void)server;
    return str_is(link, "eth0") ? 7 : 0;
}

static void spellings_of_resolv_conf(void **state)
{
    static const char *const cases[][2] = {
        {"nameserver\t192.0.2.1", "192.0.2.1 ||"},
        {"nameserver  192.0.2.1 \r\nsearch\ta \t b\r\n", "192.0.2.1 |a b|"},
        {"nameserver 192.0.2.1 # router\n;nameserver 192.0.2.2\nsearch a ; b", "192.0.2.1 |a|"},
        {"nameserver 192.0.2.1 192.0.2.2\nnameserver x\nNAMESERVER 192.0.2.3", "192.0.2.1 ||"},
        {"nameserver 127.1\nnameserver 192.0.2.010", "127.0.0.1 192.0.2.8 ||"},
        {"nameserver FE80::1%eth0\nnameserver fe80::2%3", "fe80::1%7 fe80::2%3 ||"},
        {"nameserver fe80::1%gone\nnameserver 2001:db8::1%gone", "2001:db8::1 ||"},
        {"search a b\ndomain c d", "|c|"},
        {"domain c\nsearch A.example. b\nsearch\n", "|A.example b|"},
        {"search a\nsearch .", "||"},
        {"options ndots:2\trotate\noptions edns0", "||ndots:2 rotate edns0"},
    };
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        CLEANUP_BUF struct buf got;
        struct resolve_config c;
        char text[NET_ADDR_TEXT];
        buf_init(&got, 1024);
        resolve_config_init(&c);
        resolve_config_parse(&c, str_of(cases[i][0]), find_scope, NULL);
        for (size_t n = 0; n < c.resolver_count; n++)
            buf_printf(&got, "%s ", net_addr_format(&c.resolvers[n], false, text));
        buf_printf(&got, "|%s|%s", c.search, c.options);
        assert_string_equal(buf_cstr(&got), cases[i][1]);
        resolve_config_done(&c);
    }
}

static void a_long_search_list_keeps_whole_domains_and_the_servers(void **state)
{
    CLEANUP_BUF struct buf text;
    struct resolve_config c;
    (void)state;
    buf_init(&text, 8192);
    buf_puts(&text, "search");
    for (int i = 0; i < 300; i++)
        buf_printf(&text, " d%d.example", i);
    buf_puts(&text, "\nnameserver 192.0.2.1");
    resolve_config_init(&c);
    resolve_config_parse(&c, buf_str(&text), NULL, NULL);
    assert_true(c.truncated && c.resolver_count == 1);
    assert_true(str_ends(str_of(c.search), STR(".example")));
    resolve_config_done(&c);
}

static void spellings_of_hosts(void **state)
{
    struct str rest = STR("192.0.2.9 a # nas\r\n 192.0.2.1\ta\tNAS\r\nx nas\n192.0.2.2 nas#b");
    struct net_addr found;
    (void)state;
    assert_true(resolve_hosts_next(&rest, STR("nas"), &found) && found.ip[3] == 1);
    assert_true(resolve_hosts_next(&rest, STR("nas"), &found) && found.ip[3] == 2);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(spellings_of_resolv_conf),
        cmocka_unit_test(a_long_search_list_keeps_whole_domains_and_the_servers),
        cmocka_unit_test(spellings_of_hosts),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
