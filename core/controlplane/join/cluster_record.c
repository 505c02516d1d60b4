/* See cluster_record.h. */
#include "controlplane/join/cluster_record.h"

#include "controlplane/join/cluster_learn.h"
#include "lib/base/log.h"

#define KEY "!cluster-network"

enum { RECORD_BYTES = 4096 };

static void refuse(struct cluster_record *r, struct role_env *env, const char *why)
{
    log_err("the API server does not start: %s", why);
    role_env_status(env, "%s", why);
    r->stopped = true;
}

static void adopt(struct cluster_record *r, struct role_env *env, const struct cluster_net *c)
{
    struct err err = {0};
    const int rc = cluster_adopt(env, c, &err);
    r->settled = rc == 0;
    r->stopped = rc < 0;
    if (rc == -E_CONFLICT)
        refuse(r, env, err.text);
    /* Where there is a node, it reports this. */
    else if (rc == 0 && !env->start.with_node &&
             cluster_net_compare(json_get(env->settings, "cluster"), c, &err) < 0)
        log_warn("this node keeps the cluster's values, which cannot change: %s", err.text);
}

static void written(void *ctx, const struct store_result *result)
{
    struct cluster_record *r = ctx;
    r->writing = false;
    if (result->rc < 0 && result->rc != -E_CONFLICT && result->rc != -E_CLOSED)
        log_warn("storing the cluster's CIDRs and domain: %s", err_text(result->rc));
}

static void create(struct cluster_record *r, struct role_env *env, struct store *store)
{
    CLEANUP_BUF struct buf text;
    struct cluster_fault fault;
    struct cluster_net c;
    buf_init(&text, RECORD_BYTES);
    if (!cluster_net_read(json_get(env->settings, "cluster"), &c, &fault) ||
        !cluster_net_check(&c, &fault)) {
        struct err err = {0};
        err_set(&err, E_INVALID, "cluster.%s: expected %s", fault.key, fault.expected);
        refuse(r, env, err.text);
        return;
    }
    if (cluster_net_equal(&c, &cluster_net_default)) {
        adopt(r, env, &c);
        return;
    }
    cluster_net_write(&c, &text);
    const struct store_compare absent = {.kind = STORE_COMPARE_MOD_REVISION, .key = STR(KEY)};
    const struct store_op put = {.key = STR(KEY), .value = buf_str(&text)};
    const int rc = text.failed ? -E_NOMEM : store_txn(store, &absent, 1, &put, 1, written, r);
    r->writing = true;
    if (rc < 0)
        written(r, &(struct store_result){.rc = rc});
}

static void look(struct cluster_record *r, struct role_env *env, struct store *store)
{
    const struct store_value *v = store_get(store, STR(KEY));
    struct store_snapshot *snapshot;
    struct cluster_net c;
    struct err err = {0};
    if (v) {
        const int rc = cluster_net_parse(store_value_bytes(v), &c, &err);
        if (rc == 0) {
            adopt(r, env, &c);
        } else if (rc != -E_NOMEM) {
            err_wrap(&err, rc,
                     "run the release that created this cluster, or restore a backup: its stored "
                     "CIDRs and domain are invalid");
            refuse(r, env, err.text);
        }
        return;
    }
    if (store_snapshot_take(store, &snapshot) < 0)
        return;
    const bool has_objects = store_snapshot_count(snapshot, STR("/"), STR("0")) > 0;
    store_snapshot_release(snapshot);
    if (has_objects)
        adopt(r, env, &cluster_net_default);
    else if (store_leading(store)) /* any other replica may be behind */
        create(r, env, store);
}

bool cluster_record_settle(struct cluster_record *r, struct role_env *env, struct store *store)
{
    if (!r->settled && !r->stopped && !r->writing)
        look(r, env, store);
    return r->settled || (env->start.cluster_known && !r->stopped && !r->writing);
}
