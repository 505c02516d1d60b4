/* See power.h. */
#include "controlplane/api/machine/power.h"

#include <stdio.h>

#include "controlplane/api/admission/webhook/webhook.h"
#include "controlplane/api/audit/audit.h"
#include "controlplane/api/auth/revocations.h"
#include "controlplane/api/machine/lock.h"
#include "controlplane/api/machine/machine.h"
#include "controlplane/api/reply.h"
#include "controlplane/api/server.h"
#include "controlplane/api/status.h"
#include "controlplane/api/verbs/connect.h"
#include "kube/machine_api/machine_power.h"
#include "kube/volume/data_disks.h"
#include "kube/volume/replicated.h"
#include "kube/volume/storage.h"
#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/condition.h"
#include "lib/codec/json_lazy.h"
#include "lib/codec/status_cause.h"
#include "lib/port/crypto.h"
#include "lib/port/repair.h"

enum { MESSAGE_MAX_BYTES = 900 };

/* One attempt, in the write's arena. */
struct power {
    struct write *w;
    const char *verb;   /* "reboot" */
    const char *action; /* "Reboot" */
    bool reset, force, keep_configuration;
    const struct json *node;
    const struct json *erase_volumes; /* an array, or NULL */
    unsigned local_volumes;           /* PersistentVolumes on its disk */
    char id[37];
};

static int fail_power(const struct power *p, struct json *details, const char *why,
                      const char *advice)
{
    return fail_status(p->w->r, 409, "Conflict", details, "cannot %s node " STR_FMT ": %s%s",
                       cstr_eq(p->verb, "shutdown") ? "shut down" : p->verb, STR_ARG(p->w->name),
                       why, advice);
}

static int refuse(const struct power *p, const char *fmt, ...) PRINTF_LIKE(2, 3);
static int refuse(const struct power *p, const char *fmt, ...)
{
    char why[MESSAGE_MAX_BYTES];
    va_list ap;
    va_start(ap, fmt);
    str_shorten_vformat(why, sizeof why, fmt, ap);
    va_end(ap);
    return fail_power(p, NULL, why, "");
}

static int check_options(const struct power *p)
{
    struct write *w = p->w;
    if (p->reset && !json_path_str(w->view, "nodeUID").n)
        field_required(&w->errors, FIELD(NULL, "nodeUID"),
                       "a reset erases the machine, and must name the metadata.uid of its Node");
    if (!p->reset && p->keep_configuration)
        field_forbidden(&w->errors, FIELD(NULL, "keepConfiguration"), "applies only to a reset");
    if (!p->reset && json_count(p->erase_volumes))
        field_forbidden(&w->errors, FIELD(NULL, "eraseVolumes"), "applies only to a reset");
    return w->errors.count ? fail_invalid(w) : 0;
}

static int check_machine(const struct power *p)
{
    struct write *w = p->w;
    struct str uid = json_path_str(w->view, "nodeUID");
    struct str boot = json_path_str(w->old, "status.bootID");
    if (boot.n && !json_path_bool(w->old, "status.appliance", false))
        return fail_bad_request(w->r,
                                "%s is available only on the appliance, and node " STR_FMT
                                " is a Linux host: use the host's own tools",
                                p->verb, STR_ARG(w->name));
    if (!p->node)
        return refuse(p, "it has no Node object");
    if (uid.n && !str_eq(uid, json_path_str(p->node, "metadata.uid")))
        return refuse(p, "nodeUID is not the metadata.uid of this Node");
    if (!boot.n || !str_eq(boot, json_path_str(p->node, "status.nodeInfo.bootID")))
        return fail_code(w->r, -E_UNAVAILABLE,
                         "the node has not reported its current boot yet: it is starting, or runs "
                         "a release without the machine API");
    return 0;
}

static int check_other_activity(const struct power *p)
{
    const struct json *machine = p->w->old, *earlier = json_path(machine, "spec.power");
    const char *release = json_path_cstr(machine, "status.release.phase");
    const char *action = json_path_cstr(earlier, "action");
    /* A shutdown on battery power cannot wait for the pods of a reboot. */
    const bool replaces =
        cstr_eq(action, p->action) || (cstr_eq(action, "Reboot") && cstr_eq(p->action, "Shutdown"));
    const bool forces_earlier = p->force && replaces && !json_path_bool(earlier, "force", false);
    const bool names_volumes = replaces && json_count(p->erase_volumes) &&
                               !json_equal(p->erase_volumes, json_get(earlier, "eraseVolumes"));
    const bool has_booted =
        !str_eq(json_path_str(earlier, "bootID"), json_path_str(machine, "status.bootID"));
    const bool yields =
        machine_power_deadline_s(earlier) ? has_booted : forces_earlier || names_volumes;
    if (machine_power_is_active(machine, p->w->now_us / 1000) && !yields)
        return refuse(p, "the %s that %.256s requested at %s has not finished%s", action,
                      json_path_cstr(earlier, "user"), json_path_cstr(earlier, "time"),
                      cstr_eq(action, "Shutdown") ? ", or the machine is off" : "");
    if (!cstr_eq(release, "Rebooting") && !cstr_eq(release, "Trial"))
        return 0;
    if (p->reset)
        return refuse(p, "it is trying a new release; wait until that is confirmed or rolled back");
    request_warn(p->w->r, "%s",
                 cstr_eq(release, "Trial")
                     ? "the node is trying a new release, and will roll it back"
                     : "the node is already rebooting into a new release");
    return 0;
}

static bool is_replicated(const struct power *p, struct store_value *v)
{
    CLEANUP_ARENA struct arena a;
    struct json *volume = NULL;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    p->w->a->failed |= json_parse_lazily(&a, store_value_text(v, &a), &volume) < 0;
    return storage_is_replicated(volume);
}

static bool count_volume(void *ctx, struct store_value *v)
{
    struct power *p = ctx;
    struct str node, data_disk;
    const struct companion *labels = companion_of(
        kind_find(schema_resource_find(STR(""), STR("v1"), STR("persistentvolumes"))), v);
    p->w->a->failed |= !labels;
    p->local_volumes += labels && companion_label(labels, STR(STORAGE_LOCAL_NODE), &node) &&
                        str_eq(node, p->w->name) &&
                        !companion_label(labels, STR(STORAGE_DISK_LABEL), &data_disk) &&
                        !is_replicated(p, v);
    return labels != NULL;
}

static int warn_of_local_volumes(struct power *p)
{
    struct store_snapshot *snapshot;
    if (store_snapshot_take(p->w->api->store, &snapshot) < 0)
        return fail_memory(p->w->r);
    store_snapshot_range(snapshot, STR("/core/persistentvolumes/"), STR("/core/persistentvolumes0"),
                         count_volume, p);
    store_snapshot_release(snapshot);
    if (p->local_volumes)
        request_warn(p->w->r, "the reset erases the data of %u local PersistentVolumes",
                     p->local_volumes);
    return 0;
}

static int require_force(const struct power *p, const char *hazard)
{
    if (!p->force)
        return fail_power(
            p, status_cause_details(&p->w->r->arena, STATUS_CAUSE_FORCE_REQUIRED, hazard), hazard,
            ". To proceed anyway, set \"force\": true");
    request_warn(p->w->r, "forced: %s", hazard);
    return 0;
}

/* A reset leaves data disks alone. */
static int require_names(const struct power *p, const struct maintenance *m, const char *node)
{
    struct arena *a = &p->w->r->arena;
    const struct maintenance_erasure erasure = {node, "", p->erase_volumes};
    const char *why = maintenance_check_erasure(m, &erasure);
    if (!why) {
        if ((why = maintenance_last_copies(m, node)))
            request_warn(p->w->r, "%s", why);
        return 0;
    }
    struct json *details = json_new(a, JSON_OBJECT);
    for (const struct maintenance_copy *c = m->copies; c; c = c->next) {
        if (!maintenance_erases(m, &erasure, c))
            continue;
        struct json *cause =
            json_append(a, json_array_at(a, details, "causes"), json_new(a, JSON_OBJECT));
        json_set_cstr(a, cause, "reason", STATUS_CAUSE_LAST_COPY);
        json_set_cstr(a, cause, "message", c->claim);
        json_set_cstr(a, cause, "field", c->volume);
    }
    return fail_power(p, details, why,
                      ". Wait until the other copy is current. To erase the data for good, name "
                      "each such volume in \"eraseVolumes\"");
}

static int check_reset(struct power *p, const struct maintenance *m,
                       struct maintenance_request request)
{
    const char *hazard = maintenance_check(m, request);
    int rc = require_names(p, m, request.node);
    if (rc == 0 && hazard)
        rc = require_force(p, hazard);
    if (rc == 0 && p->keep_configuration && !json_path_bool(p->w->old, "status.joined", false))
        rc = require_force(p, "its keelson.yaml has no join section, so with keepConfiguration it "
                              "would create a second cluster with the same settings");
    return rc ? rc : warn_of_local_volumes(p);
}

/* A reboot or shutdown may be the repair, so it is never refused. */
static int take_lock(struct power *p)
{
    const struct maintenance m = machine_lock_take(p->w);
    const struct maintenance_request request = {
        .node = json_path_cstr(p->w->object, "metadata.name"),
        .cause = p->reset                     ? MAINTENANCE_RESET
                 : cstr_eq(p->verb, "reboot") ? MAINTENANCE_REBOOT
                                              : MAINTENANCE_SHUTDOWN};
    if (p->w->a->failed)
        return fail_memory(p->w->r);
    if (p->reset)
        return check_reset(p, &m, request);
    const char *hazard = maintenance_check(&m, request);
    if (hazard)
        request_warn(p->w->r, "%s", hazard);
    if ((hazard = maintenance_check_volumes(&m, request)))
        request_warn(p->w->r, "%s", hazard);
    return 0;
}

bool power_is_reachable(const struct json *node)
{
    const struct json *ready = condition_find(node, "Ready");
    return ready && !str_is(json_path_str(ready, "status"), "Unknown");
}

struct json *power_set_request(struct write *w, struct json *machine, const struct json *node,
                               const char *action, const char *id)
{
    struct arena *a = w->a;
    struct json *request = json_new(a, JSON_OBJECT);
    json_set_cstr(a, request, "action", action);
    json_set_str(a, request, "bootID", json_path_str(node, "status.nodeInfo.bootID"));
    json_set_str(a, request, "nodeUID", json_path_str(node, "metadata.uid"));
    json_set_cstr(a, request, "request", id);
    json_set_cstr(a, request, "time", w->now);
    json_set_cstr(a, request, "user", w->r->user.name);
    json_set_path(a, machine, "spec.power", request);
    json_remove(json_get(machine, "status"), "power");
    json_set_path(a, machine, "metadata.generation",
                  json_new_i64(a, json_path_i64(machine, "metadata.generation", 0) + 1));
    return request;
}

static void set_request(const struct power *p)
{
    struct write *w = p->w;
    struct arena *a = w->a;
    const struct json *member =
        object_load(w->api, a, MACHINE_GROUP, "members", STR(""), w->name, NULL);
    w->object = json_clone(a, w->old);
    struct json *request = power_set_request(w, w->object, p->node, p->action, p->id);
    if (p->force)
        json_set_bool(a, request, "force", true);
    if (p->keep_configuration)
        json_set_bool(a, request, "keepConfiguration", true);
    if (json_count(p->erase_volumes))
        json_set(a, request, "eraseVolumes", json_clone(a, p->erase_volumes));
    if (p->reset && member)
        json_set_cstr(a, request, "memberID", json_path_cstr(member, "spec.id"));
}

/* One line, whatever the user's name contains. */
static const char *describe_request(struct write *w, const char *action, struct str node,
                                    const char *suffix)
{
    struct buf user CLEANUP_BUF;
    buf_init(&user, LIMIT_BODY_BYTES);
    json_write_string(&user, str_of(w->r->user.name));
    const char *text = arena_printf(w->a, "%s of node " STR_FMT " requested by user %.512s%s",
                                    action, STR_ARG(node), buf_cstr(&user), suffix);
    return text ? text : "";
}

static const char *describe(const struct power *p)
{
    return describe_request(p->w, p->action, p->w->name, p->force ? ", with force" : "");
}

/* As the kubelet's events on its Node, where `kubectl describe node` finds them. */
static struct json *new_event(struct write *w, struct str node, const struct json *request)
{
    struct arena *a = w->a;
    struct json *event = json_new(a, JSON_OBJECT), *meta = json_object_at(a, event, "metadata");
    const char *action = json_path_cstr(request, "action"), *suffix = "";
    const char *name =
        arena_printf(a, STR_FMT ".%.8s", STR_ARG(node), json_path_cstr(request, "request"));
    const char *reason = arena_printf(a, "%sRequested", action);
    char uid[37];
    crypto_uuid(uid);
    if (machine_power_deadline_s(request))
        suffix = ", with the whole cluster";
    else if (json_path_bool(request, "force", false))
        suffix = ", with force";
    json_set_cstr(a, meta, "name", name ? name : "");
    json_set_cstr(a, meta, "namespace", "default");
    json_set_cstr(a, meta, "uid", uid);
    json_set_cstr(a, meta, "creationTimestamp", w->now);
    struct json *about = json_object_at(a, event, "involvedObject");
    json_set_cstr(a, about, "kind", "Node");
    json_set_str(a, about, "name", node);
    json_set_str(a, about, "uid", node);
    json_set_cstr(a, event, "reason", reason ? reason : "");
    json_set_cstr(a, event, "message", describe_request(w, action, node, suffix));
    json_set_path(a, event, "source.component", json_new_cstr(a, "kube-apiserver"));
    json_set_cstr(a, event, "firstTimestamp", w->now);
    json_set_cstr(a, event, "lastTimestamp", w->now);
    json_set_i64(a, event, "count", 1);
    json_set_cstr(a, event, "type", cstr_eq(action, "Reset") ? "Warning" : "Normal");
    json_set_cstr(a, event, "reportingComponent", "kube-apiserver");
    json_set_cstr(a, event, "reportingInstance", w->api->node_name);
    return event;
}

int power_put_event(struct write *w, const struct json *machine)
{
    const struct schema_resource *events = schema_resource_find(STR(""), STR("v1"), STR("events"));
    struct json *event =
        new_event(w, json_path_str(machine, "metadata.name"), json_path(machine, "spec.power"));
    struct buf text CLEANUP_BUF;
    buf_init(&text, LIMIT_OBJECT_BYTES);
    struct str key =
        object_key(w->a, events, STR("default"), json_path_str(event, "metadata.name"));
    int rc = w->a->failed ? -E_NOMEM : object_encode(w->a, events, event, &text);
    if (rc == 0)
        write_put(w, key, arena_str(w->a, buf_str(&text)));
    return rc;
}

static void respond(const struct power *p)
{
    struct api_request *r = p->w->r;
    struct arena *a = &r->arena;
    struct json *status = status_object(
        a, 201, NULL, arena_printf(a, "%s%s", describe(p), r->dry_run ? " (dry run)" : ""));
    struct json *details = json_object_at(a, status, "details");
    json_set_str(a, details, "name", p->w->name);
    json_set_cstr(a, details, "group", MACHINE_GROUP);
    json_set_cstr(a, details, "kind", "nodemachines");
    json_set_cstr(a, details, "uid", p->id);
    if (a->failed)
        fail_memory(r);
    else
        reply_tree(r, 201, status);
}

/* Until there is a leader, this replica may lack even its own Node, or have a former address. */
static void pass_to_node(const struct power *p)
{
    struct api_request *r = p->w->r;
    const struct str uid = json_path_str(p->w->view, "nodeUID");
    struct api_proxy_target to = {
        .host = r->api->node_addr, .port = KUBELET_DEFAULT_PORT, .server_name = r->api->node_name};
    if (p->node && uid.n && !str_eq(uid, json_path_str(p->node, "metadata.uid"))) {
        refuse(p, "nodeUID is not the metadata.uid of this Node");
        return;
    }
    const int rc = connect_find_kubelet(r, p->node, &to);
    if (str_is(p->w->name, r->api->node_name)) {
        to.host = r->api->node_addr;
    } else if (rc < 0) {
        refuse(p,
               "the store has no quorum, and %s has no address for such a node: check the "
               "name, or press the machine's power button",
               r->api->node_name);
        return;
    }
    if (r->dry_run) {
        request_warn(r, "the store has no quorum: the request goes directly to the node");
        const struct maintenance m = machine_lock_state(p->w);
        const char *hazard = maintenance_check_volumes(
            &m, (struct maintenance_request){json_path_cstr(p->node, "metadata.name"),
                                             MAINTENANCE_REBOOT, false});
        if (hazard)
            request_warn(r, "%s", hazard);
        respond(p);
        return;
    }
    log_info("%s, without quorum", describe(p));
    audit_annotate(r, MACHINE_GROUP "/without-quorum", "true");
    if (p->force)
        audit_annotate(r, MACHINE_GROUP "/force", "true");
    to.target =
        arena_printf(&r->arena, REPAIR_KUBELET_PATH "%s%s", p->verb, p->force ? "?force=true" : "");
    connect_hand_over(r, &to);
}

bool power_takes_without_quorum(struct api_request *r, int rc)
{
    if (!r->resource || !cstr_eq(schema_resource_group(r->resource), MACHINE_GROUP) ||
        store_removed(r->api->store) || (rc != -E_UNAVAILABLE && store_leader(r->api->store)))
        return false;
    const char *name = schema_resource_name(r->resource);
    r->without_quorum = cstr_eq(name, "nodemachines/reboot") ||
                        cstr_eq(name, "nodemachines/shutdown") || cstr_eq(name, "clustershutdowns");
    return r->without_quorum;
}

bool power_refuses_caller(struct api_request *r)
{
    if (!revocations_are_replaying(r->api) || (!r->as && user_in(&r->user, "system:masters")))
        return false;
    fail_code(r, -E_UNAVAILABLE,
              arena_printf(&r->arena,
                           "%s has restarted without quorum, and cannot check permissions: use an "
                           "administrator's client certificate, or press the power button",
                           r->api->node_name));
    return true;
}

static void stored(struct api_request *r, const struct store_result *result)
{
    const struct power *p = r->state;
    r->state = NULL;
    if (result->rc == 0) {
        log_info("%s (request %s)", describe(p), p->id);
        audit_annotate(r, MACHINE_GROUP "/request", p->id);
        audit_annotate(r, MACHINE_GROUP "/node-uid", json_path_cstr(p->node, "metadata.uid"));
        if (p->force)
            audit_annotate(r, MACHINE_GROUP "/force", "true");
        respond(p);
    } else if (result->rc == -E_UNAVAILABLE && power_takes_without_quorum(r, result->rc)) {
        pass_to_node(p);
    } else if (result->rc != -E_CONFLICT) {
        fail_store(r, result->rc);
    } else if (++r->attempts < WRITE_RETRIES) {
        power_handle(r);
    } else {
        fail_modified(r, p->w->resource, p->w->name);
    }
}

static void submit(struct power *p)
{
    struct write *w = p->w;
    int rc = power_put_event(w, w->object);
    if (rc == 0)
        rc = object_encode(w->a, w->resource, w->object, &w->stored);
    write_compare(w, w->key, w->current->mod_revision);
    write_put(w, w->key, buf_str(&w->stored));
    if (rc < 0 || w->a->failed) {
        fail_code(w->r, rc < 0 ? rc : -E_NOMEM, NULL);
    } else if (w->errors.count) {
        fail_invalid(w);
    } else if (w->r->dry_run) {
        respond(p);
    } else {
        w->r->state = p;
        request_txn(w->r, w->compares, w->compare_count, w->ops, w->op_count, stored);
    }
}

static void admitted(struct write *w)
{
    const char *verb = schema_resource_subresource(w->r->resource);
    struct power *p = arena_alloc(w->a, sizeof *p);
    if (!p) {
        fail_memory(w->r);
        return;
    }
    *p = (struct power){.w = w,
                        .verb = verb,
                        .action = cstr_eq(verb, "reboot")  ? "Reboot"
                                  : cstr_eq(verb, "reset") ? "Reset"
                                                           : "Shutdown",
                        .reset = cstr_eq(verb, "reset"),
                        .force = json_path_bool(w->view, "force", false),
                        .keep_configuration = json_path_bool(w->view, "keepConfiguration", false),
                        .erase_volumes = json_get(w->view, "eraseVolumes"),
                        .node = object_load(w->api, w->a, "", "nodes", STR(""), w->name, NULL)};
    if (w->r->without_quorum) {
        if (check_options(p) == 0)
            pass_to_node(p);
        return;
    }
    if (write_load(w) != 0 || check_machine(p) != 0 || check_options(p) != 0 ||
        check_other_activity(p) != 0)
        return;
    crypto_uuid(p->id);
    set_request(p);
    if (take_lock(p) != 0)
        return;
    if (!power_is_reachable(p->node))
        request_warn(w->r,
                     "the node is unreachable: the request expires in %d seconds, or when the "
                     "node boots",
                     (int)(machine_power_ttl_ms(json_path(w->object, "spec.power")) / 1000));
    submit(p);
}

/* An option that is misspelled or misplaced is an error: ignoring it could erase too much. */
int power_read_body(struct write *w)
{
    static const char *const fields[] = {"deadlineSeconds", "eraseVolumes", "force",
                                         "keepConfiguration", "nodeUID"};
    struct api_request *r = w->r;
    for (size_t i = 0; i < sizeof fields / sizeof fields[0]; i++)
        if (url_param(&r->url, fields[i]).p)
            return fail_bad_request(r, "%s belongs in the JSON body, not in the query", fields[i]);
    if (!str_trim(r->body).n) {
        r->body = STR("{}");
        r->content_type = STR("application/json");
    }
    int rc = body_read(r, w->a, r->resource, &w->view);
    if (rc == 0 && r->warning_count > r->path_warnings)
        rc = fail_bad_request(r, "strict decoding error: %s", r->warnings[--r->warning_count]);
    return rc;
}

static int read_request(struct write *w)
{
    const int rc = power_read_body(w);
    struct str name = json_path_str(w->view, "metadata.name");
    return rc != 0 || !name.n ? rc : body_check_names(w->r, w->view, "PowerRequest");
}

void power_handle(struct api_request *r)
{
    struct write *w = write_new(r, resource_main(r->resource), STR(""), r->url.name);
    if (!w)
        return;
    r->warning_count = r->path_warnings;
    w->subresource = schema_resource_subresource(r->resource);
    w->again = power_handle;
    if (read_request(w) == 0 && hooks_ask(w, "CREATE", admitted) == 0)
        admitted(w);
}
