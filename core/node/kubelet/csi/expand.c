/*
 * Expands a volume on the node (KEP-284, KEP-1790). A node may not watch claims, so it reads each
 * once a period. The claim's status.allocatedResourceStatuses.storage goes:
 *
 *   NodeResizePending -> NodeResizeInProgress -> absent, with the new capacity
 *                                             -> NodeResizeInfeasible
 *
 * Every node expands a ReadWriteMany volume, also after the first has updated the claim.
 */
#include "kube/volume/storage.h"
#include "lib/codec/condition.h"
#include "lib/codec/quantity.h"
#include "lib/codec/time.h"
#include "node/kubelet/csi/operation.h"
#include "node/kubelet/plugins/plugins.h"
#include "node/kubelet/pod.h"
#include "node/kubelet/pods.h"
#include "node/kubelet/status/events.h"

#define RESIZE_STATUS "status.allocatedResourceStatuses.storage"

static const struct csi_phase checking = {0};
static const struct csi_phase at_mount = {"FailedMount", "MountVolume.NodeExpandVolume", true};
static const struct csi_phase in_use = {"VolumeResizeFailed", "NodeExpandVolume", false};

static int64_t capacity_of(const struct json *claim)
{
    return quantity_text_value(json_path_str(claim, "status.capacity.storage"));
}

bool csi_claim_awaits_expansion(const struct json *claim, int64_t volume_bytes)
{
    struct str status = json_path_str(claim, RESIZE_STATUS);
    if (status.n)
        return str_is(status, "NodeResizePending") || str_is(status, "NodeResizeInProgress");
    /* Older resizers set neither field. */
    return !json_path(claim, "status.allocatedResources.storage") && capacity_of(claim) > 0 &&
           capacity_of(claim) < volume_bytes;
}

static bool grew_on_another_node(const struct csi_operation *op)
{
    return capacity_of(op->claim) > op->volume->size_bytes &&
           !json_path_str(op->claim, RESIZE_STATUS).n &&
           plugins_list_has(json_path(op->claim, "spec.accessModes"), STR("ReadWriteMany")) &&
           !json_get(json_path(op->claim, "metadata.annotations"),
                     "volume.kubernetes.io/node-expansion-not-required");
}

/* There is nothing more to do until the next period, and no pod needs to wait. */
static void finish(struct csi_operation *op)
{
    struct csi_volume *v = op->volume;
    struct csi_mount *m;
    LIST_EACH (m, &v->mounts, volume_link) {
        m->awaits_expansion &= !m->complete;
    }
    v->expand_backoff = (struct csi_backoff){.due_ms = csi_now_ms(v->csi) + CSI_PERIOD_MS};
    csi_operation_end(op);
}

static const char *claim_path(struct csi_operation *op, const char *subresource)
{
    const struct pod *p = pods_get(op->volume->csi->node, op->mount->pod_uid);
    return client_path(&op->memory, NULL, "v1", p->namespace, "persistentvolumeclaims",
                       op->mount->claim, subresource);
}

/* ---- the claim's status ---- */

static void on_claim_patched(struct csi_operation *op, const struct client_reply *r)
{
    op->claim = r->rc == 0 ? csi_parse(&op->memory, r->body) : NULL;
    if (op->claim)
        csi_operation_next(op);
    else
        csi_operation_fail(op, "cannot update the status of its claim: %s", r->message);
}

/* It applies only to the version that was read: the resizer writes the same fields. */
static struct json *status_patch(struct csi_operation *op, const char *resize_status)
{
    struct arena *a = &op->memory;
    struct json *patch = json_new(a, JSON_OBJECT);
    json_set_path(a, patch, "metadata.resourceVersion",
                  json_clone(a, json_path(op->claim, "metadata.resourceVersion")));
    if (resize_status)
        json_set_path(a, patch, RESIZE_STATUS, json_new_cstr(a, resize_status));
    return patch;
}

/* removed: condition types, ending with NULL. */
static void patch_conditions(struct csi_operation *op, struct json *patch,
                             const char *const *removed)
{
    struct arena *a = &op->memory;
    struct json *kept = json_set_path(a, patch, "status.conditions", json_new(a, JSON_ARRAY));
    for (const struct json *c = json_first(json_path(op->claim, "status.conditions")); c;
         c = c->next) {
        const char *const *type = removed;
        while (*type && !str_is(json_path_str(c, "type"), *type))
            type++;
        if (!*type)
            json_append(a, kept, json_clone(a, c));
    }
}

static void send_patch(struct csi_operation *op, const struct json *patch)
{
    csi_operation_api(op, "PATCH", claim_path(op, "status"), patch, on_claim_patched);
}

static void mark_in_progress(struct csi_operation *op)
{
    if (str_is(json_path_str(op->claim, RESIZE_STATUS), "NodeResizePending"))
        send_patch(op, status_patch(op, "NodeResizeInProgress"));
    else
        csi_operation_next(op);
}

static void mark_finished(struct csi_operation *op)
{
    static const char *const resizing[] = {"Resizing", "FileSystemResizePending",
                                           "ControllerResizeError", "NodeResizeError", NULL};
    struct arena *a = &op->memory;
    if (!op->updates_claim) {
        csi_operation_next(op);
        return;
    }
    struct json *patch = status_patch(op, NULL);
    json_set_path(a, patch, "status.capacity.storage",
                  json_clone(a, json_path(op->spec, "capacity.storage")));
    json_set_path(a, patch,
                  json_count(json_path(op->claim, "status.allocatedResourceStatuses")) > 1
                      ? RESIZE_STATUS
                      : "status.allocatedResourceStatuses",
                  json_new(a, JSON_NULL));
    patch_conditions(op, patch, resizing);
    send_patch(op, patch);
}

static void mark_failed(struct csi_operation *op, const char *resize_status)
{
    static const char *const replaced[] = {"NodeResizeError", NULL};
    struct arena *a = &op->memory;
    struct json *patch = status_patch(op, resize_status);
    patch_conditions(op, patch, replaced);
    char now[TIME_TEXT];
    time_format(loop_realtime_ns(op->volume->csi->node->loop) / 1000, now);
    const struct condition_update update = {
        .type = "NodeResizeError", .status = "True", .message = op->failure.text, .now = now};
    condition_set(a, json_get(patch, "status"), &update);
    send_patch(op, patch);
}

static void mark_error(struct csi_operation *op)
{
    mark_failed(op, NULL);
}

static void mark_infeasible(struct csi_operation *op)
{
    mark_failed(op, "NodeResizeInfeasible");
}

/* ---- the driver ---- */

static bool is_infeasible(const struct csi_operation *op, enum grpc_status status)
{
    /* The resizer takes up a corrected request only from this state. */
    bool superseded =
        op->volume->expansion_failed && storage_claim_size(op->claim) != op->new_size_bytes;
    return json_path_str(op->claim, RESIZE_STATUS).n &&
           (superseded || status == GRPC_INVALID_ARGUMENT || status == GRPC_OUT_OF_RANGE ||
            status == GRPC_NOT_FOUND);
}

static void on_expanded(struct csi_operation *op, const struct plugin_result *r)
{
    static csi_step_fn *const error[] = {mark_error, NULL};
    static csi_step_fn *const infeasible[] = {mark_infeasible, NULL};
    struct csi_volume *v = op->volume;
    if (!r->failure) {
        v->expansion_failed = false;
        csi_operation_next(op);
        return;
    }
    bool final = r->sent && csi_status_is_final(r->status);
    csi_step_fn *const *steps = is_infeasible(op, r->status) ? infeasible : error;
    if (r->status == GRPC_FAILED_PRECONDITION)
        v->refused_size_bytes = op->new_size_bytes;
    v->expansion_failed |= final;
    csi_operation_fail_after(op, final && op->updates_claim ? steps : NULL, r->failure);
}

static void fetch_expand_secret(struct csi_operation *op)
{
    csi_operation_fetch_secret(op, "nodeExpandSecretRef");
}

static void expand(struct csi_operation *op)
{
    struct csi_request r = csi_operation_request(op);
    r.required_bytes = op->new_size_bytes;
    csi_operation_call(op, CSI_EXPAND, &r, on_expanded);
}

static void report_success(struct csi_operation *op)
{
    struct csi_volume *v = op->volume;
    struct node *n = v->csi->node;
    struct pod *p = pods_get(n, op->mount->pod_uid);
    struct object *claim = NULL;
    const char *message =
        arena_printf(&op->memory, "MountVolume.NodeExpandVolume succeeded for volume \"%s\" %s",
                     op->mount->name, n->o.node_name);
    v->size_bytes = op->new_size_bytes;
    v->stats_due_ms = 0;
    if (message && p)
        events_pod(p, NULL, "Normal", "FileSystemResizeSuccessful", "%s", message);
    if (message && object_new(op->claim, &claim) == 0) {
        events_object(n, "PersistentVolumeClaim", claim, "Normal", "FileSystemResizeSuccessful",
                      message);
        object_unref(claim);
    }
    csi_operation_next(op);
}

/* ---- the decision ---- */

static void on_volume(struct csi_operation *op, const struct client_reply *r)
{
    const struct json *volume = r->rc == 0 ? csi_parse(&op->memory, r->body) : NULL;
    if (!volume) {
        csi_operation_fail(op, "cannot read the PersistentVolume: %s", r->message);
        return;
    }
    op->spec = json_get(volume, "spec");
    op->new_size_bytes = storage_volume_size(volume);
    op->updates_claim = csi_claim_awaits_expansion(op->claim, op->new_size_bytes);
    if ((op->updates_claim || grew_on_another_node(op)) &&
        op->new_size_bytes != op->volume->refused_size_bytes)
        csi_operation_next(op);
    else
        finish(op);
}

static void fetch_volume(struct csi_operation *op)
{
    if (!csi_claim_awaits_expansion(op->claim, storage_claim_size(op->claim)) &&
        !grew_on_another_node(op)) {
        finish(op);
        return;
    }
    if (op->phase == &checking)
        op->phase = &in_use;
    csi_operation_api(
        op, "GET",
        client_path(&op->memory, NULL, "v1", NULL, "persistentvolumes", op->mount->name, NULL),
        NULL, on_volume);
}

static void on_claim(struct csi_operation *op, const struct client_reply *r)
{
    op->claim = r->rc == 0 ? csi_parse(&op->memory, r->body) : NULL;
    if (!op->claim && r->status && op->phase == &checking) /* an outage needs no event */
        op->phase = &in_use;
    if (!op->claim)
        csi_operation_fail(op, "cannot read its claim: %s", r->message);
    else if (str_is(json_path_str(op->claim, "spec.volumeName"), op->mount->name))
        csi_operation_next(op);
    else
        finish(op);
}

static void fetch_claim(struct csi_operation *op)
{
    if (op->capabilities & CSI_CAN_EXPAND)
        csi_operation_api(op, "GET", claim_path(op, NULL), NULL, on_claim);
    else
        finish(op);
}

void csi_expand(struct csi_mount *m)
{
    static csi_step_fn *const steps[] = {csi_step_require_driver,
                                         fetch_claim,
                                         fetch_volume,
                                         mark_in_progress,
                                         fetch_expand_secret,
                                         expand,
                                         mark_finished,
                                         report_success,
                                         finish,
                                         NULL};
    csi_operation_start(
        m->volume, &(struct csi_operation_plan){steps, m->awaits_expansion ? &at_mount : &checking,
                                                m, &m->volume->expand_backoff});
}
