/* See shares.h. */
#include "controlplane/store/shares.h"

#include "controlplane/store/holder.h"
#include "controlplane/store/largest.h"
#include "controlplane/store/store_int.h"
#include "lib/base/share.h"

enum { MIB = 1024 * 1024 };

void shares_clear(struct store_shares *shares)
{
    map_done(&shares->holders, mem_free);
    *shares = (struct store_shares){0};
}

static void add(struct store *s, struct str holder, int64_t bytes)
{
    if (!holder.n || !bytes || s->shares.incomplete)
        return;
    struct store_share *share = map_get(&s->shares.holders, holder);
    if (!share && (!(share = mem_zalloc(sizeof *share)) ||
                   map_set(&s->shares.holders, holder, share, NULL) < 0)) {
        mem_free(share);
        s->shares.incomplete = true;
        return;
    }
    share->bytes += (uint64_t)bytes;
    if (bytes > 0)
        share->admitted_bytes -=
            (uint64_t)bytes < share->admitted_bytes ? (uint64_t)bytes : share->admitted_bytes;
    if (share_allows(s->o.quota_bytes, store_used(s), share->bytes, 0))
        share->allowance_from = 0;
    if (!share->bytes)
        mem_free(map_remove(&s->shares.holders, holder));
}

void shares_count(struct store *s, const struct store_value *old, const struct store_value *new)
{
    if (!s->o.quota_bytes)
        return;
    const struct str from = old ? store_value_holder(old) : STR(""),
                     to = new ? store_value_holder(new) : STR("");
    const int64_t before = old ? (int64_t)store_value_quota_bytes(old) : 0,
                  after = new ? (int64_t)store_value_quota_bytes(new) : 0;
    if (str_eq(from, to)) {
        add(s, to, after - before);
    } else {
        add(s, from, -before);
        add(s, to, after);
    }
}

static bool count_one(void *store, struct store_value *v)
{
    shares_count(store, NULL, v);
    return true;
}

void shares_recount(struct store *s)
{
    shares_clear(&s->shares);
    tree_range(s->root, STR(""), STR(""), count_one, s);
}

static uint64_t largest_holder(const struct store *s, struct str *ret_name)
{
    uint64_t max = 0;
    struct map_iter it;
    struct str name;
    void *value;
    *ret_name = STR("");
    map_iter_init(&s->shares.holders, &it);
    while (map_iter_next(&s->shares.holders, &it, &name, &value)) {
        const struct store_share *share = value;
        if (share->bytes > max || (share->bytes == max && str_cmp(name, *ret_name) < 0)) {
            max = share->bytes;
            *ret_name = name;
        }
    }
    return max;
}

bool store_shares_exceeded(const struct store *s)
{
    struct str name;
    const bool recent = loop_now_ms(s->o.loop) < s->shares.reported_until_ms;
    return s->o.quota_bytes && store_used(s) > s->o.quota_bytes / 2 &&
           !share_allows(s->o.quota_bytes, store_used(s), largest_holder(s, &name),
                         recent ? s->shares.refused_bytes : 0);
}

void store_shares_describe(const struct store *s, struct str namespace, struct buf *out)
{
    struct str name;
    const uint64_t bytes = largest_holder(s, &name);
    const struct store_share *own = namespace.n ? map_get(&s->shares.holders, namespace) : NULL;
    if (!name.n)
        return;
    if (name.p[0] == '/') {
        buf_puts(out, ", of which ");
        largest_put_resource(out, name);
        buf_printf(out, " use %.1f MiB", (double)bytes / MIB);
    } else {
        buf_printf(out, ", of which namespace " STR_FMT " uses %.1f MiB", STR_ARG(name),
                   (double)bytes / MIB);
    }
    if (own && !str_eq(name, namespace))
        buf_printf(out, " and namespace " STR_FMT " %.1f MiB", STR_ARG(namespace),
                   (double)own->bytes / MIB);
}
