/*
 * ClusterShutdown, which is not stored. Creating one puts a request with a deadline into the
 * NodeMachine of each appliance, and getting it sums those up. kube/machine_api/machine_power.h has
 * the protocol.
 *
 * A large cluster takes several transactions. The control plane nodes are in the last, so they keep
 * running if this server or its quorum fails meanwhile. Repeating it adds what is missing.
 */
#include "controlplane/api/admission/webhook/webhook.h"
#include "controlplane/api/audit/audit.h"
#include "controlplane/api/machine/lock.h"
#include "controlplane/api/machine/machine.h"
#include "controlplane/api/machine/power.h"
#include "controlplane/api/reply.h"
#include "controlplane/api/server.h"
#include "controlplane/api/status.h"
#include "controlplane/store/format.h"
#include "kube/machine_api/machine_power.h"
#include "lib/base/log.h"
#include "lib/codec/time.h"
#include "lib/port/crypto.h"
#include "lib/release/format_gate.h"
#include "lib/release/version.h"

enum { BATCH_NODES = 32 };
_Static_assert(2 * BATCH_NODES <= STORE_ETCD_OPS_MAX, "a NodeMachine and an Event for each");

/* In the request's arena. */
struct shutdown {
    struct api_request *r;
    int64_t now_ms;
    int64_t deadline_s; /* 0: the request only reads */
    char id[37];
    struct json *nodes; /* of the status */
    int64_t stopping;
    struct json *workers, *control_plane; /* the names of those that get the request */
    const struct json *next, *batch_end;  /* among them */
    size_t left, batch_count;
    bool frees_lock; /* it has replaced a reboot */
};

/* ---- one node ---- */

/* Release 0.4.0 ignores the deadline, and carries out a forced shutdown. */
static bool knows_deadlines(const struct json *machine)
{
    struct release_version v;
    return release_version_parse(json_path_str(machine, "status.version"), &v, NULL) == 0 &&
           (v.major > 0 || v.minor > 4);
}

static int64_t due_ms(const struct json *request)
{
    return time_text_ms(json_path_str(request, "time"), 0) +
           1000 * machine_power_deadline_s(request);
}

static bool has_request(const struct shutdown *s, const struct json *machine,
                        const struct json *node)
{
    return machine_power_is_suspended(machine, s->now_ms) &&
           str_eq(json_path_str(machine, "spec.power.bootID"),
                  json_path_str(node, "status.nodeInfo.bootID"));
}

/* NULL if the node takes part. */
static const char *why_skipped(const struct shutdown *s, const struct json *machine,
                               const struct json *node)
{
    if (!json_path_str(machine, "status.bootID").n)
        return "it is starting or is no appliance, and is left running";
    if (!json_path_bool(machine, "status.appliance", false))
        return "it is a Linux host, and is left running";
    if (has_request(s, machine, node))
        return NULL;
    if (!power_is_reachable(node))
        return "it is unreachable, and is left as it is";
    if (str_is(json_path_str(machine, "spec.power.action"), "Reset") &&
        machine_power_is_active(machine, s->now_ms))
        return "it is being reset, and is left running";
    return NULL;
}

static const char *warning_for(const struct json *machine)
{
    if (!knows_deadlines(machine))
        return "it runs release 0.4.0 or older: its pods get 30 seconds, and become Failed";
    if (maintenance_causes_of(machine, 0).down & MAINTENANCE_UPGRADE)
        return "it is being upgraded, and may roll back; if it is rebooting, it stays on";
    return NULL;
}

static const char *phase_of(const struct shutdown *s, const struct json *machine,
                            const struct json *node)
{
    const struct json *request = json_path(machine, "spec.power");
    const char *phase = machine_power_phase(machine, s->now_ms);
    if (!s->deadline_s && machine_power_deadline_s(request) && cstr_eq(phase, "Expired"))
        return "Failed";
    if (why_skipped(s, machine, node))
        return "Skipped";
    if (!has_request(s, machine, node))
        return "Running";
    if (cstr_eq(phase, "Pending"))
        return "Pending";
    const bool stopped = json_path_bool(machine, "status.power.workloadsStopped", false);
    return stopped || !knows_deadlines(machine) || s->now_ms > due_ms(request) ? "Stopped"
                                                                               : "Stopping";
}

static bool add_node(void *ctx, struct store_value *v)
{
    struct shutdown *s = ctx;
    struct arena *out = &s->r->arena;
    struct arena a CLEANUP_ARENA;
    struct str ns, name;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    object_key_split(store_value_key(v), false, &ns, &name);
    const struct json *node = object_load_lazily(s->r->api, &a, "", "nodes", ns, name);
    const struct json *machine =
        object_load_lazily(s->r->api, &a, MACHINE_GROUP, "nodemachines", ns, name);
    const char *skipped = why_skipped(s, machine, node);
    const char *phase = phase_of(s, machine, node);
    const char *message = skipped ? skipped : json_path_cstr(machine, "status.power.message");
    if (s->deadline_s && !skipped) {
        const bool last = json_path_bool(machine, "status.controlPlane", false);
        json_append(out, last ? s->control_plane : s->workers, json_new_str(out, name));
        phase = has_request(s, machine, node) ? phase : "Pending";
        message = warning_for(machine);
    }
    struct json *entry = json_append(out, s->nodes, json_new(out, JSON_OBJECT));
    if (message && message[0] && !cstr_eq(phase, "Running")) {
        json_set_cstr(out, entry, "message", message);
        if (s->deadline_s)
            request_warn(s->r, "node " STR_FMT ": %s", STR_ARG(name), message);
    }
    json_set_str(out, entry, "name", name);
    json_set_cstr(out, entry, "phase", phase);
    s->stopping += cstr_eq(phase, "Pending") || cstr_eq(phase, "Stopping");
    out->failed |= a.failed;
    return !out->failed;
}

/* NULL: answered. */
static struct shutdown *survey(struct api_request *r, int64_t deadline_s)
{
    struct arena *a = &r->arena;
    struct shutdown *s = arena_alloc(a, sizeof *s);
    struct store_snapshot *snapshot;
    if (!s || store_snapshot_take(r->api->store, &snapshot) < 0) {
        fail_memory(r);
        return NULL;
    }
    *s = (struct shutdown){.r = r,
                           .now_ms = api_now_us(r->api) / 1000,
                           .deadline_s = deadline_s,
                           .nodes = json_new(a, JSON_ARRAY),
                           .workers = json_new(a, JSON_ARRAY),
                           .control_plane = json_new(a, JSON_ARRAY)};
    store_snapshot_range(snapshot, STR("/core/nodes/"), STR("/core/nodes0"), add_node, s);
    store_snapshot_release(snapshot);
    if (a->failed)
        fail_memory(r);
    return a->failed ? NULL : s;
}

static void respond(const struct shutdown *s)
{
    struct arena *a = &s->r->arena;
    struct json *object = json_new(a, JSON_OBJECT);
    json_set_cstr(a, object, "kind", "ClusterShutdown");
    json_set_cstr(a, object, "apiVersion", MACHINE_GROUP "/v1alpha1");
    json_set_path(a, object, "metadata.name", json_new_cstr(a, CLUSTER_SHUTDOWN_NAME));
    if (s->deadline_s)
        json_set_path(a, object, "spec.deadlineSeconds", json_new_i64(a, s->deadline_s));
    json_set_path(a, object, "status.nodes", s->nodes);
    json_set_path(a, object, "status.stopping", json_new_i64(a, s->stopping));
    if (a->failed)
        fail_memory(s->r);
    else
        reply_tree(s->r, s->deadline_s ? 201 : 200, object);
}

/* ---- storing the requests ---- */

/* A request that is under way keeps its ID and status, and can only get an earlier deadline. */
static int put_request(struct shutdown *s, struct write *w, struct str name)
{
    const struct str key = object_key(w->a, w->resource, STR(""), name);
    struct store_value *v = key.p ? store_get(w->api->store, key) : NULL;
    const struct json *node = object_load(w->api, w->a, "", "nodes", STR(""), name, NULL);
    struct json *machine = NULL;
    struct buf text CLEANUP_BUF;
    buf_init(&text, LIMIT_OBJECT_BYTES);
    int rc =
        v ? object_decode(w->a, w->resource, store_value_text(v, w->a), v->mod_revision, &machine)
          : 0;
    if (rc < 0 || why_skipped(s, machine, node))
        return rc;
    struct json *request = json_path(machine, "spec.power");
    const bool is_new = !has_request(s, machine, node);
    if (!is_new && due_ms(request) <= w->now_us / 1000 + 1000 * s->deadline_s)
        return 0;
    s->frees_lock |= maintenance_causes_of(machine, 0).held & MAINTENANCE_REBOOT;
    if (is_new)
        request = power_set_request(w, machine, node, "Shutdown", s->id);
    json_set_i64(w->a, request, "deadlineSeconds", s->deadline_s);
    json_set_cstr(w->a, request, "time", w->now);
    if (!knows_deadlines(machine))
        json_set_bool(w->a, request, "force", true);
    if (is_new && (rc = power_put_event(w, machine)) < 0)
        return rc;
    rc = object_encode(w->a, w->resource, machine, &text);
    write_compare(w, key, v->mod_revision);
    write_put(w, key, arena_str(w->a, buf_str(&text)));
    return rc;
}

/* The first batch takes the remainder, so that the last has all control plane nodes. */
static int put_batch(struct shutdown *s, struct write *w)
{
    int rc = 0;
    s->batch_count = s->left % BATCH_NODES ? s->left % BATCH_NODES : BATCH_NODES;
    s->batch_end = s->next;
    for (size_t i = 0; i < s->batch_count && rc == 0; i++) {
        rc = put_request(s, w, json_str(s->batch_end));
        s->batch_end = s->batch_end->next;
    }
    return rc;
}

static void end_batch(struct shutdown *s)
{
    s->frees_lock &= s->left > 0;
    s->left -= s->left ? s->batch_count : 0;
    s->next = s->batch_end;
}

static void stored(struct api_request *r, const struct store_result *result);

static void submit(struct shutdown *s)
{
    const struct schema_resource *machines =
        schema_resource_find(STR(MACHINE_GROUP), STR("v1alpha1"), STR("nodemachines"));
    for (; s->left || s->frees_lock; end_batch(s)) {
        struct write *w = write_new(s->r, machines, STR(""), STR(""));
        if (!w)
            return;
        const int rc = s->left ? put_batch(s, w) : 0;
        if (!s->left)
            machine_lock_refresh(w);
        if (rc < 0 || w->a->failed) {
            fail_code(s->r, rc < 0 ? rc : -E_NOMEM, NULL);
            return;
        }
        if (w->op_count) {
            s->r->state = s;
            s->r->outlasts_caller = true; /* whose own pod may be stopped by this batch */
            request_txn(s->r, w->compares, w->compare_count, w->ops, w->op_count, stored);
            return;
        }
    }
    log_info("shutdown of the cluster within %lld s (request %s)", (long long)s->deadline_s, s->id);
    audit_annotate(s->r, MACHINE_GROUP "/request", s->id);
    respond(s);
}

static void stored(struct api_request *r, const struct store_result *result)
{
    struct shutdown *s = r->state;
    r->state = NULL;
    if (result->rc == 0)
        end_batch(s);
    if (result->rc == 0 || (result->rc == -E_CONFLICT && ++r->attempts < WRITE_RETRIES))
        submit(s);
    else
        fail_store(r, result->rc);
}

static void admitted(struct write *w)
{
    struct api_request *r = w->r;
    const int64_t deadline_s =
        json_path_i64(w->view, "spec.deadlineSeconds", POWER_DEADLINE_DEFAULT_S);
    if (deadline_s < POWER_DEADLINE_MIN_S || deadline_s > POWER_DEADLINE_MAX_S) {
        field_invalid_int(&w->errors, FIELD(NULL, "spec.deadlineSeconds"), deadline_s,
                          "must be between 60 and 3600");
        fail_invalid(w);
        return;
    }
    struct shutdown *s = survey(r, deadline_s);
    if (!s)
        return;
    for (const struct json *n = json_first(s->control_plane); n; n = n->next)
        json_append(&r->arena, s->workers, json_clone(&r->arena, n));
    s->next = json_first(s->workers);
    s->left = json_count(s->workers);
    crypto_uuid(s->id);
    if (r->arena.failed)
        fail_memory(r);
    else if (!s->left)
        fail_bad_request(r, "no node is a reachable appliance: shut Linux hosts down with their "
                            "own tools");
    else if (r->dry_run)
        respond(s);
    else
        submit(s);
}

static void create(struct api_request *r)
{
    struct write *w = write_new(r, r->resource, STR(""), STR(CLUSTER_SHUTDOWN_NAME));
    if (!w)
        return;
    r->warning_count = r->path_warnings;
    w->again = create;
    if (!format_allows(store_format(r->api->store), GATE_CLUSTER_SHUTDOWN))
        fail_status(r, 409, "Conflict", NULL,
                    "control plane nodes may still run release 0.4.0: finish the upgrade, or run "
                    "`keelson shutdown NODE` for each node, workers first");
    else if (power_read_body(w) == 0 && hooks_ask(w, "CREATE", admitted) == 0)
        admitted(w);
}

void cluster_shutdown_handle(struct api_request *r)
{
    const struct shutdown *s;
    if (r->without_quorum)
        fail_code(r, -E_UNAVAILABLE,
                  arena_printf(&r->arena,
                               "the store has no quorum: run `keelson shutdown NODE` for each "
                               "node that is still on, and for %s last",
                               r->api->node_name));
    else if (cstr_eq(r->url.verb, "create"))
        create(r);
    else if (!str_is(r->url.name, CLUSTER_SHUTDOWN_NAME))
        fail_not_found(r, r->resource, r->url.name);
    else if ((s = survey(r, 0)))
        respond(s);
}
