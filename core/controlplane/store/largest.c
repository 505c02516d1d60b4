/* See largest.h. Keys are sorted, so those of a resource or a namespace follow each other. */
#include "controlplane/store/largest.h"

enum { KEYS_PER_STEP = 10 * 1000, MIB = 1024 * 1024 };

static struct str text_of(const struct largest_prefix *p)
{
    return str_make(p->text, p->size);
}

static void begin(struct largest_prefix *p, struct str text)
{
    memcpy(p->text, text.p, text.n);
    p->size = text.n;
    p->bytes = 0;
}

static void end_namespace(struct largest *l)
{
    if (l->namespace.bytes > l->resource.largest_namespace.bytes)
        l->resource.largest_namespace = l->namespace;
    begin(&l->namespace, STR(""));
}

static void end_resource(struct largest *l)
{
    end_namespace(l);
    size_t at = LARGEST_RESOURCES;
    for (; at > 0 && l->found[at - 1].all.bytes < l->resource.all.bytes; at--)
        if (at < LARGEST_RESOURCES)
            l->found[at] = l->found[at - 1];
    if (at < LARGEST_RESOURCES)
        l->found[at] = l->resource;
    begin(&l->resource.largest_namespace, STR(""));
}

static bool visit(void *ctx, struct store_value *v)
{
    struct largest *l = ctx;
    const struct str key = store_value_key(v), resource = store_key_resource(key);
    if (--l->keys_left == 0) {
        begin(&l->resume, key);
        return false;
    }
    const struct str rest = str_make(key.p + resource.n, key.n - resource.n);
    const ptrdiff_t slash = resource.n > 1 ? str_find_byte(rest, '/') : -1;
    const struct str namespace = str_make(rest.p, slash < 0 ? 0 : (size_t)slash);
    if (!str_eq(resource, text_of(&l->resource.all))) {
        end_resource(l);
        begin(&l->resource.all, resource);
    }
    if (!str_eq(namespace, text_of(&l->namespace))) {
        end_namespace(l);
        begin(&l->namespace, namespace);
    }
    l->resource.all.bytes += store_value_quota_bytes(v);
    l->namespace.bytes += store_value_quota_bytes(v);
    return true;
}

int largest_step(struct largest *l, struct store *s)
{
    struct store_snapshot *snapshot;
    const int rc = store_snapshot_take(s, &snapshot);
    if (rc < 0)
        return rc;
    l->keys_left = KEYS_PER_STEP;
    store_snapshot_range(snapshot, text_of(&l->resume), STR(""), visit, l);
    store_snapshot_release(snapshot);
    if (l->keys_left)
        end_resource(l);
    return l->keys_left == 0;
}

void largest_put_resource(struct buf *out, struct str prefix)
{
    if (prefix.n <= 1) {
        buf_puts(out, str_is(prefix, "E") ? "keys of the etcd API" : "internal records");
        return;
    }
    struct str plural = str_make(prefix.p + 1, prefix.n - 2), group = STR("");
    str_split(&plural, '/', &group);
    buf_append_str(out, plural);
    if (!str_is(group, "core"))
        buf_printf(out, "." STR_FMT, STR_ARG(group));
}

void largest_describe(const struct largest *l, struct buf *out)
{
    for (size_t i = 0; i < LARGEST_RESOURCES && l->found[i].all.bytes; i++) {
        const struct largest_prefix *all = &l->found[i].all, *ns = &l->found[i].largest_namespace;
        buf_puts(out, i ? ", " : "");
        largest_put_resource(out, text_of(all));
        buf_printf(out, " %.1f MiB", (double)all->bytes / MIB);
        if (ns->size)
            buf_printf(out, " (%.1f MiB in namespace " STR_FMT ")", (double)ns->bytes / MIB,
                       STR_ARG(text_of(ns)));
    }
}
