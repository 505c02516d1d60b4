/* See replica_records.h. */
#include "controlplane/store/backup/replica_records.h"

#include "controlplane/store/store_int.h"
#include "controlplane/store/value.h"
#include "kube/volume/replica_record.h"
#include "lib/base/limits.h"

struct pass {
    struct store *store;
    int64_t revision;
    int rc;
};

/* The API server cannot serve a value that is no JSON, so that may stay. */
struct str replica_records_forget_value(struct arena *a, struct str value)
{
    CLEANUP_BUF struct buf text;
    buf_init(&text, LIMIT_BODY_BYTES);
    struct json *record;
    const int rc = json_parse(a, value, &json_options_trusted, &record, NULL);
    a->failed |= rc == -E_NOMEM;
    if (rc < 0)
        return value;
    replica_object_forget(record);
    json_write(&text, record);
    a->failed |= text.failed;
    return arena_str(a, buf_str(&text));
}

static bool forget(void *ctx, struct store_value *old)
{
    CLEANUP_ARENA struct arena a;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    struct pass *p = ctx;
    struct store_value *v, *replaced = NULL;
    if (!str_starts(store_value_key(old), STR(REPLICA_RECORDS_KEY)))
        return false;
    const struct str text = replica_records_forget_value(&a, store_value_bytes(old));
    p->rc = a.failed ? -E_NOMEM
                     : store_value_new(store_value_key(old), text, p->store->o.attach_free, &v);
    if (p->rc < 0)
        return false;
    v->create_revision = old->create_revision;
    v->mod_revision = p->revision;
    v->version = old->version + 1;
    p->rc = tree_put(&p->store->root, v, &replaced);
    store_value_unref(replaced);
    store_value_unref(v);
    return p->rc == 0;
}

int replica_records_forget(struct store *s, int64_t revision, struct err *err)
{
    struct pass p = {s, revision, 0};
    struct tree_node *before = tree_ref(s->root);
    tree_range(before, STR(REPLICA_RECORDS_KEY), STR(""), forget, &p);
    tree_unref(before);
    return p.rc < 0 ? err_set(err, -p.rc, "resetting ReplicatedVolumes: %s", err_text(p.rc)) : 0;
}
