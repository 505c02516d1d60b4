/* Multicast DNS: a node is found by one question, its name is its own, nobody makes it talk too much. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <cmocka.h>

#include "lib/base/mem.h"
#include "lib/net/mdns.h"

static const struct mdns_service node1 = {
    .instance = "node1", .host = "node1-aa", .ca_hash = "sha256:11", .port = 6443,
    .addrs = {{.family = 4, .ip = {192, 0, 2, 1}}, {.family = 6, .ip = {0x20, 1, [15] = 1}}}, .addr_count = 2};
static const struct net_addr resolver = {.family = 4, .ip = {192, 0, 2, 9}, .port = MDNS_PORT};
static const struct net_addr asker = {.family = 4, .ip = {192, 0, 2, 9}, .port = 40000};

struct link { /* responders that hear each other, and all that was sent */
    struct mdns_responder *at[4];
    size_t count;
    int64_t now_ms;
    unsigned sent;
    struct buf last;
};

static void run_until(struct link *l, int64_t end_ms)
{
    struct buf none CLEANUP_BUF;
    buf_init(&none, MDNS_MESSAGE);
    for (; l->now_ms < end_ms; l->now_ms += 10)
        for (size_t i = 0; i < l->count; i++) {
            struct buf out CLEANUP_BUF;
            buf_init(&out, MDNS_MESSAGE);
            mdns_responder_step(l->at[i], l->now_ms, &out);
            assert_false(out.failed);
            if (!buf_len(&out))
                continue;
            l->sent++;
            buf_clear(&l->last);
            buf_append_str(&l->last, buf_str(&out));
            for (size_t k = 0; k < l->count; k++) /* the sender too, as multicast is */
                mdns_responder_hear(l->at[k], buf_str(&out), &resolver, l->now_ms, &none);
        }
    assert_int_equal(buf_len(&none), 0);
}

static void link_init(struct link *l, struct mdns_responder *a, struct mdns_responder *b)
{
    *l = (struct link){.at = {a, b}, .count = b ? 2 : 1, .now_ms = 5000};
    buf_init(&l->last, MDNS_MESSAGE);
}

static int ask(struct link *l, struct mdns_responder *r, uint16_t id, struct mdns_service *ret)
{
    struct buf question CLEANUP_BUF, reply CLEANUP_BUF;
    buf_init(&question, MDNS_MESSAGE);
    buf_init(&reply, MDNS_MESSAGE);
    mdns_question(&question, id);
    mdns_responder_hear(r, buf_str(&question), &asker, l->now_ms, &reply);
    return buf_len(&reply) ? mdns_answer(buf_str(&reply), id, ret) : -E_TIMEOUT;
}

static void one_question_finds_port_addresses_and_ca(void **state)
{
    struct mdns_responder r;
    struct mdns_service found;
    struct link l;
    (void)state;
    link_init(&l, &r, NULL);
    mdns_responder_start(&r, &node1, l.now_ms, 1);
    assert_int_equal(ask(&l, &r, 7, &found), -E_TIMEOUT); /* the name is not known to be free yet */
    run_until(&l, 8000);
    assert_int_equal(r.state, MDNS_RUNNING);
    assert_int_equal(l.sent, 3 + 2);
    assert_int_equal(ask(&l, &r, 7, &found), 0);
    assert_string_equal(found.instance, "node1");
    assert_string_equal(found.ca_hash, "sha256:11");
    assert_int_equal(found.port, 6443);
    assert_int_equal(found.addr_count, 2);
    assert_true(net_addr_same_ip(&found.addrs[0], &node1.addrs[0]) && found.addrs[0].port == 6443);
    assert_true(net_addr_same_ip(&found.addrs[1], &node1.addrs[1]));
    buf_done(&l.last);
}

static void two_of_one_name_end_with_two(void **state)
{
    for (uint32_t seed = 0; seed < 50; seed++) {
        struct mdns_responder a, b;
        struct mdns_service other = node1;
        struct link l;
        (void)state;
        link_init(&l, &a, &b);
        snprintf(other.host, sizeof other.host, "node1-bb");
        mdns_responder_start(&a, &node1, l.now_ms, seed);
        run_until(&l, 5000 + (seed % 5) * 400); /* together, or when the other is done */
        mdns_responder_start(&b, &other, l.now_ms, seed * 77 + 5);
        run_until(&l, 30000);
        assert_int_equal(a.state, MDNS_RUNNING);
        assert_int_equal(b.state, MDNS_RUNNING);
        assert_string_not_equal(a.service.instance, b.service.instance);
        assert_true(cstr_eq(a.service.instance, "node1") || cstr_eq(b.service.instance, "node1"));
        buf_done(&l.last);
    }
}

static void links_that_are_joined_part_their_names(void **state)
{
    struct mdns_responder a, b;
    struct mdns_service other = node1;
    struct link l, apart;
    (void)state;
    link_init(&l, &a, NULL);
    link_init(&apart, &b, NULL);
    snprintf(other.host, sizeof other.host, "node1-bb");
    mdns_responder_start(&a, &node1, l.now_ms, 1);
    mdns_responder_start(&b, &other, l.now_ms, 2);
    run_until(&l, 10000);
    run_until(&apart, 10000);
    assert_string_equal(a.service.instance, b.service.instance);
    l.at[l.count++] = &b;
    struct buf question CLEANUP_BUF, none CLEANUP_BUF;
    buf_init(&question, MDNS_MESSAGE);
    buf_init(&none, MDNS_MESSAGE);
    mdns_question(&question, 0);
    mdns_responder_hear(&a, buf_str(&question), &resolver, l.now_ms, &none);
    run_until(&l, 30000);
    assert_string_not_equal(a.service.instance, b.service.instance);
    buf_done(&l.last);
    buf_done(&apart.last);
}

static void a_flood_of_questions_gets_few_answers(void **state)
{
    struct mdns_responder r;
    struct mdns_service found;
    struct link l;
    struct buf question CLEANUP_BUF, none CLEANUP_BUF;
    unsigned direct = 0;
    (void)state;
    buf_init(&question, MDNS_MESSAGE);
    buf_init(&none, MDNS_MESSAGE);
    mdns_question(&question, 0);
    link_init(&l, &r, NULL);
    mdns_responder_start(&r, &node1, l.now_ms, 1);
    run_until(&l, 10000);
    l.sent = 0;
    for (int i = 0; i < 2000; i++) {
        mdns_responder_hear(&r, buf_str(&question), &resolver, l.now_ms, &none);
        direct += ask(&l, &r, 9, &found) == 0;
        run_until(&l, 10000 + i);
    }
    assert_in_range(l.sent, 1, 3);
    assert_in_range(direct, 20, 60);
    buf_done(&l.last);
}

static void what_the_asker_knows_is_not_said_again(void **state)
{
    static const unsigned counts[4] = {1, 1, 0, 0};
    struct mdns_responder r;
    struct link l;
    struct buf question CLEANUP_BUF, none CLEANUP_BUF;
    struct dns_record known = {
        .owner = MDNS_SERVICE, .type = DNS_PTR, .ttl_s = 4000, .target = "node1." MDNS_SERVICE};
    (void)state;
    buf_init(&question, MDNS_MESSAGE);
    buf_init(&none, MDNS_MESSAGE);
    link_init(&l, &r, NULL);
    mdns_responder_start(&r, &node1, l.now_ms, 1);
    run_until(&l, 10000);
    l.sent = 0;
    dns_header_write(&question, 0, 0, counts);
    dns_question_write(&question, MDNS_SERVICE, DNS_PTR, 1);
    dns_record_write(&question, &known);
    mdns_responder_hear(&r, buf_str(&question), &resolver, l.now_ms, &none);
    run_until(&l, 13000);
    assert_int_equal(l.sent, 0);
    buf_done(&l.last);
}

static void who_leaves_takes_everything_back(void **state)
{
    struct mdns_responder r;
    struct link l;
    struct dns_reader m;
    struct dns_entry e;
    struct buf out CLEANUP_BUF;
    unsigned records = 0;
    (void)state;
    buf_init(&out, MDNS_MESSAGE);
    link_init(&l, &r, NULL);
    mdns_responder_start(&r, &node1, l.now_ms, 1);
    run_until(&l, 10000);
    mdns_responder_stop(&r, &out);
    assert_int_equal(dns_reader_open(buf_str(&out), &m), 0);
    for (; dns_reader_next(&m, &e) == 1; records++)
        assert_int_equal(e.ttl_s, 0);
    assert_int_equal(records, 5); /* PTR, TXT, SRV, A, AAAA */
    l.sent = 0;
    run_until(&l, 12000);
    assert_int_equal(l.sent, 0);
    buf_done(&l.last);
}

static void answers_cut_anywhere_are_refused(void **state)
{
    struct mdns_responder r;
    struct mdns_service found;
    struct link l;
    struct buf question CLEANUP_BUF, reply CLEANUP_BUF;
    (void)state;
    buf_init(&question, MDNS_MESSAGE);
    buf_init(&reply, MDNS_MESSAGE);
    link_init(&l, &r, NULL);
    mdns_responder_start(&r, &node1, l.now_ms, 1);
    run_until(&l, 10000);
    mdns_question(&question, 3);
    mdns_responder_hear(&r, buf_str(&question), &asker, l.now_ms, &reply);
    assert_int_equal(mdns_answer(buf_str(&reply), 4, &found), -E_NOT_FOUND); /* of another question */
    for (size_t n = 0; n < buf_len(&reply); n++)
        assert_true(mdns_answer(str_make(buf_str(&reply).p, n), 3, &found) < 0);
    buf_done(&l.last);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(one_question_finds_port_addresses_and_ca),
        cmocka_unit_test(two_of_one_name_end_with_two),
        cmocka_unit_test(links_that_are_joined_part_their_names),
        cmocka_unit_test(a_flood_of_questions_gets_few_answers),
        cmocka_unit_test(what_the_asker_knows_is_not_said_again),
        cmocka_unit_test(who_leaves_takes_everything_back),
        cmocka_unit_test(answers_cut_anywhere_are_refused),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
