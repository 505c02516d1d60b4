/* Random changes of owners that compete for addresses, against a model of the kernel's lists. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "lib/base/mem.h"
#include "node/service_proxy/frontends.h"

enum { OWNERS = 3, PORTS = 5, BACKENDS = 3, ROUNDS = 5000, IDS = 1 << 16, STICKY = 1 << BACKENDS };

/* A list is a set of bits: its backends, and STICKY. */
static unsigned wanted[OWNERS][PORTS], kernel_lists[IDS], kernel_ids[PORTS], list_count;

static unsigned draw(unsigned below)
{
    static uint64_t state;
    state = state * 6364136223846793005U + 1;
    return (unsigned)(state >> 33) % below;
}

static unsigned bits_of(const struct rules_service *s)
{
    unsigned bits = s->affinity_s ? STICKY : 0;
    for (size_t i = 0; i < s->backend_count; i++)
        bits |= 1U << s->backends[i].ip[0];
    return bits;
}

static void change_owner(struct frontends *c, unsigned owner)
{
    const char name[] = {(char)('a' + owner), 0};
    struct net_addr at[2][BACKENDS];
    struct rules_service rules[PORTS];
    size_t counts[2] = {0}, count = 0;
    for (int list = 0; list < 2; list++)
        for (unsigned i = 0; i < BACKENDS; i++)
            if (!i || draw(4))
                at[list][counts[list]++] = (struct net_addr){.family = 4, .ip = {(uint8_t)i}};
    for (unsigned port = 0; port < PORTS; port++) {
        const unsigned list = draw(2);
        rules[count] = (struct rules_service){.vip.port = (uint16_t)port,
                                              .affinity_s = !draw(8),
                                              .backends = at[list],
                                              .backend_count = counts[list]};
        wanted[owner][port] = draw(2) ? bits_of(&rules[count++]) : 0;
    }
    assert_int_equal(frontends_set(c, str_of(name), name, rules, count), 0);
}

static void set_list(uint32_t id, unsigned bits)
{
    assert_in_range(id, 1, IDS - 1);
    list_count += !!bits - !!kernel_lists[id];
    kernel_lists[id] = bits;
}

static void apply(const struct rules_table *t)
{
    for (unsigned port = 0; port < PORTS && !t->partial; port++) {
        if (kernel_ids[port])
            set_list(kernel_ids[port], 0);
        kernel_ids[port] = 0;
    }
    for (const struct rules_service *s = t->former; s < t->former + t->former_count; s++) {
        assert_int_equal(kernel_ids[s->vip.port], s->list_ids[RULES_BACKENDS]);
        assert_int_equal(kernel_lists[kernel_ids[s->vip.port]], bits_of(s));
        kernel_ids[s->vip.port] = 0;
    }
    for (const struct rules_service *s = t->former; s < t->former + t->former_count; s++)
        if (!s->list_stays[RULES_BACKENDS])
            set_list(s->list_ids[RULES_BACKENDS], 0);
    for (const struct rules_service *s = t->services; s < t->services + t->service_count; s++) {
        const uint32_t id = kernel_ids[s->vip.port] = s->list_ids[RULES_BACKENDS];
        if (!kernel_lists[id])
            set_list(id, bits_of(s));
    }
}

static void check(void)
{
    unsigned used = 0;
    for (unsigned port = 0; port < PORTS; port++) {
        unsigned owner = 0, first = 0;
        while (owner < OWNERS - 1 && !wanted[owner][port])
            owner++;
        assert_int_equal(kernel_lists[kernel_ids[port]], wanted[owner][port]);
        while (kernel_ids[first] != kernel_ids[port])
            first++;
        used += kernel_ids[port] && first == port;
    }
    assert_int_equal(list_count, used);
}

static void the_kernel_has_exactly_the_lists_that_are_in_use(void **state)
{
    struct frontends c;
    (void)state;
    frontends_init(&c);
    for (int round = 0; round < ROUNDS; round++) {
        struct arena a CLEANUP_ARENA = {.cap_bytes = 1 << 20};
        struct rules_table t = {.partial = draw(20)};
        for (unsigned n = draw(3); n; n--)
            change_owner(&c, draw(OWNERS));
        assert_int_equal(frontends_take(&c, &a, &t), 0);
        apply(&t);
        check();
    }
    frontends_done(&c);
    assert_int_equal(mem_live_count(), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_kernel_has_exactly_the_lists_that_are_in_use),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
