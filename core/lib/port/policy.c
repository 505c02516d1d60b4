/* See policy.h. */
#include "lib/port/policy.h"

static bool same(const struct net_addr *a, const struct net_addr *b)
{
    return a->port == b->port && (a->family ? net_addr_same_ip(a, b) : !b->family);
}

bool policy_entries_equal(const struct policy_entry *a, const struct policy_entry *b, size_t count)
{
    for (size_t i = 0; i < count; i++)
        if (a[i].kind != b[i].kind || a[i].protocol != b[i].protocol ||
            a[i].number != b[i].number || !same(&a[i].first, &b[i].first) ||
            !same(&a[i].last, &b[i].last))
            return false;
    return true;
}

bool policy_entries_isolate(const struct policy_entry *at, size_t count, uint8_t family)
{
    for (size_t i = 0; i < count; i++)
        if (at[i].kind == POLICY_POD && at[i].first.family == family)
            return true;
    return false;
}
