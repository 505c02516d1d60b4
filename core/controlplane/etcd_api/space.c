/* See space.h. */
#include "controlplane/etcd_api/space.h"

int space_key_make(struct arena *a, struct str key, struct str *ret_key)
{
    if (key.n > SPACE_KEY_MAX)
        return -E_TOO_LARGE;
    struct str parts[] = {STR(SPACE_KEYS), key};
    struct str made = arena_join(a, parts, 2);
    if (!made.p)
        return -E_NOMEM;
    *ret_key = made;
    return 0;
}

int space_range(struct arena *a, struct str key, struct str end, struct space_range *ret_range)
{
    struct space_range r = {.one = end.n == 0};
    bool open = end.n == 1 && end.p[0] == 0;
    int rc = space_key_make(a, key, &r.from);
    if (!rc && r.one) {
        struct str parts[] = {r.from, STR("\0")};
        r.to = arena_join(a, parts, 2);
        rc = r.to.p ? 0 : -E_NOMEM;
    } else if (!rc && open) {
        r.to = STR("El"); /* what follows "Ek" */
    } else if (!rc) {
        rc = space_key_make(a, end, &r.to);
    }
    if (!rc)
        *ret_range = r;
    return rc;
}

bool space_range_has(const struct space_range *r, struct str stored_key)
{
    if (r->one)
        return str_eq(stored_key, r->from);
    return str_cmp(stored_key, r->from) >= 0 && str_cmp(stored_key, r->to) < 0;
}

int space_value_make(struct arena *a, struct str value, int64_t lease, struct str *ret_value)
{
    char head[SPACE_VALUE_HEAD] = {0};
    if (lease) {
        head[0] = 1;
        space_put_i64(head + 1, lease);
    }
    struct str parts[] = {str_make(head, lease ? SPACE_VALUE_HEAD : 1), value};
    struct str made = arena_join(a, parts, 2);
    if (!made.p)
        return -E_NOMEM;
    *ret_value = made;
    return 0;
}

int space_lease_key(struct arena *a, int64_t lease, struct str *ret_key)
{
    char *p = arena_alloc(a, SPACE_PREFIX + 8);
    if (!p)
        return -E_NOMEM;
    memcpy(p, SPACE_LEASES, SPACE_PREFIX);
    for (int i = 0; i < 8; i++)
        p[SPACE_PREFIX + i] = (char)((uint64_t)lease >> (56 - 8 * i));
    *ret_key = str_make(p, SPACE_PREFIX + 8);
    return 0;
}
