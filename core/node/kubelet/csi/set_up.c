/* Sets up a mount: checks the attachment, stages, publishes and applies fsGroup. Republishes. */
#include "kube/volume/attachment.h"
#include "node/kubelet/csi/operation.h"
#include "node/kubelet/plugins/plugins.h"
#include "node/kubelet/pod.h"
#include "node/kubelet/pods.h"

#define CONTEXT_PREFIX "csi.storage.k8s.io/"

enum { FIRST_STATS_MS = 1000 };

/* For file systems, and for block volumes. */
static const struct csi_phase attaching[] = {
    {"FailedMount", "MountVolume.WaitForAttach", .whole_volume = true},
    {"FailedMapVolume", "MapVolume.WaitForAttach", .whole_volume = true}};
static const struct csi_phase staging[] = {
    {"FailedMount", "MountVolume.MountDevice", .whole_volume = true},
    {"FailedMapVolume", "MapVolume.SetUpDevice", .whole_volume = true}};
static const struct csi_phase publishing[] = {{"FailedMount", "MountVolume.SetUp", false},
                                              {"FailedMapVolume", "MapVolume.MapPodDevice", false}};

static void enter(struct csi_operation *op, const struct csi_phase phases[2])
{
    op->phase = &phases[op->volume->block_name != NULL];
    op->backoff = op->phase->whole_volume ? &op->volume->stage_backoff : &op->mount->backoff;
}

static struct pod *pod_of(const struct csi_operation *op)
{
    return pods_get(op->volume->csi->node, op->mount->pod_uid);
}

static void stop_if_released(struct csi_operation *op)
{
    if (op->mount->released)
        csi_operation_end(op);
    else
        csi_operation_next(op);
}

static void check_lifecycle_mode(struct csi_operation *op)
{
    const struct csi_volume *v = op->volume;
    const char *mode = v->ephemeral ? "Ephemeral" : "Persistent";
    enter(op, publishing);
    if (op->driver_spec
            ? plugins_list_has(json_get(op->driver_spec, "volumeLifecycleModes"), str_of(mode))
            : !v->ephemeral)
        csi_operation_next(op);
    else
        csi_operation_fail(
            op, "volume mode \"%s\" not supported by driver %s (%s)", mode, v->driver,
            op->driver_spec ? "see its CSIDriver's volumeLifecycleModes" : "no CSIDriver object");
}

/* ---- the attachment ---- */

/* KEP-4876: the scheduler has used a limit that is out of date, so the pod must go elsewhere. */
static void reject_over_limit(struct csi_operation *op)
{
    struct csi_driver *driver = csi_driver_find(op->volume->csi, op->volume->driver);
    struct pod *p = pod_of(op);
    if (!driver || csi_driver_info_period_s(driver) <= 0)
        return;
    csi_driver_refresh_info(driver);
    if (p && !op->mount->usable && p->state == POD_PREPARING)
        pod_fail(p, "VolumeAttachmentLimitExceeded",
                 "Node has reached its volume attachment limit, rejecting pod");
}

static void on_attachment(struct csi_operation *op, const struct client_reply *r)
{
    struct csi_volume *v = op->volume;
    const struct json *attachment = r->rc == 0 ? csi_parse(&op->memory, r->body) : NULL;
    const struct json *error = json_path(attachment, "status.attachError");
    const char *name = json_path_cstr(attachment, "metadata.name");
    const char *uid = json_path_cstr(attachment, "metadata.uid");
    bool attached = json_path_bool(attachment, "status.attached", false);
    if (r->rc == -E_NOT_FOUND || r->rc == -E_FORBIDDEN) {
        csi_operation_fail(op,
                           "it is not attached yet: there is no VolumeAttachment for this node");
    } else if (!attachment) {
        csi_operation_fail(op, "cannot verify that it is attached to this node: %s", r->message);
    } else if (!json_absent(json_path(attachment, "metadata.deletionTimestamp"))) {
        csi_operation_fail(op, "VolumeAttachment %s is being deleted", name);
    } else if (!attached && !json_absent(error)) {
        if (json_path_i64(error, "errorCode", 0) == GRPC_RESOURCE_EXHAUSTED)
            reject_over_limit(op);
        csi_operation_fail(op, "VolumeAttachment %s: %s", name, json_path_cstr(error, "message"));
    } else if (!attached) {
        csi_operation_fail(op, "the attacher of %s has not completed VolumeAttachment %s",
                           v->driver, name);
    } else if (!v->attached) {
        csi_operation_fail(op, "the Node's status.volumesAttached does not list it yet");
    } else {
        if (v->staged == CSI_PRESENT && !cstr_eq(v->attachment_uid, uid))
            v->staged = CSI_UNCERTAIN; /* it has been detached by force since */
        node_text_set(&v->attachment_uid, uid);
        op->publish_context = json_path(attachment, "status.attachmentMetadata");
        csi_operation_next(op);
    }
}

static void fetch_attachment(struct csi_operation *op)
{
    const struct csi_volume *v = op->volume;
    if (!v->attachable) {
        csi_operation_next(op);
        return;
    }
    enter(op, attaching);
    const char *name = attachment_name(&op->memory, str_of(v->driver), str_of(v->handle),
                                       str_of(v->csi->node->o.node_name));
    csi_operation_api(
        op, "GET",
        client_path(&op->memory, "storage.k8s.io", "v1", NULL, "volumeattachments", name, NULL),
        NULL, on_attachment);
}

/* ---- what staging and publishing share ---- */

static struct csi_request request_of(struct csi_operation *op)
{
    struct csi_request r = csi_operation_request(op);
    if ((op->capabilities & CSI_CAN_MOUNT_GROUP) && op->mount->fs_group >= 0)
        r.mount_group = arena_printf(&op->memory, "%lld", (long long)op->mount->fs_group);
    return r;
}

static void before_call(struct csi_operation *op, enum csi_state *state)
{
    op->previous = *state;
    if (*state == CSI_ABSENT)
        *state = CSI_UNCERTAIN;
}

/* Only a first call's failure shows that nothing is there. A later one leaves the mount alone. */
static void after_call(struct csi_operation *op, const struct plugin_result *r,
                       enum csi_state *state, csi_step_fn *const *remove_steps)
{
    bool final = r->sent && csi_status_is_final(r->status);
    struct pod *p = pod_of(op);
    if (!r->failure) {
        *state = CSI_PRESENT;
        op->volume->stage_backoff = (struct csi_backoff){0};
        csi_operation_next(op);
        return;
    }
    if (final && p && !op->mount->usable && !op->volume->ephemeral) {
        op->mount->spec_stale = true;
        volumes_changed(p);
    }
    if (final || !r->sent)
        *state = op->previous;
    csi_operation_fail_after(op, *state == CSI_ABSENT ? remove_steps : NULL, r->failure);
}

static void create_directory(struct csi_operation *op, const char *path, const char *record)
{
    const struct volume_dir_call call = {
        .action = VOLUME_DIR_CREATE, .path = path, .record = str_of(record ? record : "")};
    csi_operation_dir(op, &call, NULL);
}

/* ---- staging ---- */

static bool must_stage(const struct csi_operation *op)
{
    return (op->capabilities & CSI_CAN_STAGE) && !op->volume->ephemeral &&
           op->volume->staged != CSI_PRESENT;
}

/* A block volume's links say nothing but its name, so it has a record even without staging. */
static void write_volume_record(struct csi_operation *op)
{
    struct csi_volume *v = op->volume;
    enter(op, staging);
    if (!must_stage(op) && !(v->block_name && v->staged != CSI_PRESENT)) {
        csi_operation_next(op);
        return;
    }
    v->recorded = true;
    v->unstage_backoff = (struct csi_backoff){0};
    create_directory(op, csi_path_volume_record(&op->memory, v), csi_record(&op->memory, v, NULL));
}

static void fetch_stage_secret(struct csi_operation *op)
{
    enter(op, staging);
    if (must_stage(op))
        csi_operation_fetch_secret(op, "nodeStageSecretRef");
    else
        csi_operation_next(op);
}

static void create_staging_directory(struct csi_operation *op)
{
    if (must_stage(op))
        create_directory(op, csi_path_staging(&op->memory, op->volume), NULL);
    else
        csi_operation_next(op);
}

static void on_staged(struct csi_operation *op, const struct plugin_result *r)
{
    after_call(op, r, &op->volume->staged, csi_remove_volume_steps);
}

static void stage(struct csi_operation *op)
{
    if (!must_stage(op)) {
        op->volume->stage_backoff = (struct csi_backoff){0};
        csi_operation_next(op);
        return;
    }
    const struct csi_request r = request_of(op);
    before_call(op, &op->volume->staged);
    csi_operation_call(op, CSI_STAGE, &r, on_staged);
}

/* ---- publishing ---- */

static void fetch_publish_secret(struct csi_operation *op)
{
    enter(op, publishing);
    csi_operation_fetch_secret(op, "nodePublishSecretRef");
}

static void write_mount_record(struct csi_operation *op)
{
    struct csi_mount *m = op->mount;
    struct arena *a = &op->memory;
    const char *path = csi_path_mount_record(a, m);
    m->recorded = true;
    if (m->published == CSI_PRESENT) {
        csi_operation_next(op);
    } else if (!op->volume->block_name) {
        create_directory(op, path, csi_record(a, op->volume, m));
    } else {
        const char *target = csi_path_absolute(a, op->volume->csi, csi_path_target(a, m));
        csi_operation_dir(
            op,
            &(struct volume_dir_call){.action = VOLUME_DIR_LINK, .path = path, .source = target},
            NULL);
    }
}

static void create_block_targets(struct csi_operation *op)
{
    if (op->volume->block_name)
        create_directory(op, csi_path_block_targets(&op->memory, op->volume), NULL);
    else
        csi_operation_next(op);
}

static struct json *copy_map(struct arena *a, const struct json *map)
{
    return json_is(map, JSON_OBJECT) ? json_clone(a, map) : json_new(a, JSON_OBJECT);
}

static void add_pod_info(struct csi_operation *op, struct json *context)
{
    const struct pod *p = pod_of(op);
    struct arena *a = &op->memory;
    json_set_cstr(a, context, CONTEXT_PREFIX "pod.name", p->name);
    json_set_cstr(a, context, CONTEXT_PREFIX "pod.namespace", p->namespace);
    json_set_cstr(a, context, CONTEXT_PREFIX "pod.uid", p->uid);
    json_set_cstr(a, context, CONTEXT_PREFIX "serviceAccount.name", op->mount->service_account);
    json_set_cstr(a, context, CONTEXT_PREFIX "ephemeral", op->volume->ephemeral ? "true" : "false");
}

static void add_tokens(struct csi_operation *op, struct json *to)
{
    struct arena *a = &op->memory;
    json_set_cstr(a, to, CONTEXT_PREFIX "serviceAccount.tokens", op->mount->tokens);
    for (const struct json *t = json_first(csi_parse(a, str_of(op->mount->tokens))); t; t = t->next)
        json_append(a, op->hidden, json_clone(a, json_get(t, "token")));
}

static void on_published(struct csi_operation *op, const struct plugin_result *r)
{
    after_call(op, r, &op->mount->published, csi_remove_mount_steps);
}

static void publish(struct csi_operation *op)
{
    struct csi_request r = request_of(op);
    struct json *context = copy_map(&op->memory, r.volume_context);
    struct json *secrets = copy_map(&op->memory, r.secrets);
    if (json_path_bool(op->driver_spec, "podInfoOnMount", false))
        add_pod_info(op, context);
    if (op->mount->tokens)
        add_tokens(op, json_path_bool(op->driver_spec, "serviceAccountTokenInSecrets", false)
                           ? secrets
                           : context);
    r.volume_context = context;
    r.secrets = secrets;
    before_call(op, &op->mount->published);
    csi_operation_call(op, CSI_PUBLISH, &r, on_published);
}

/* ---- fsGroup ---- */

static bool applies_group(const struct csi_operation *op)
{
    const struct csi_mount *m = op->mount;
    const struct json *modes = json_get(op->spec, "accessModes");
    struct str policy = json_path_str(op->driver_spec, "fsGroupPolicy");
    if (m->fs_group < 0 || m->read_only || m->group_applied || op->volume->block_name ||
        (op->capabilities & CSI_CAN_MOUNT_GROUP) || str_is(policy, "None"))
        return false;
    return str_is(policy, "File") ||
           (json_path_str(op->spec, "csi.fsType").n &&
            (op->volume->ephemeral || plugins_list_has(modes, STR("ReadWriteOnce")) ||
             plugins_list_has(modes, STR("ReadWriteOncePod"))));
}

static void on_group_applied(struct csi_operation *op, const struct runtime_result *r)
{
    if (r->rc < 0)
        csi_operation_fail(op, "cannot apply fsGroup: %s", r->message);
    else
        csi_operation_next(op);
}

static void apply_group(struct csi_operation *op)
{
    const struct volume_dir_call call = {.action = VOLUME_DIR_SET_GROUP,
                                         .path = csi_path_target(&op->memory, op->mount),
                                         .fs_group = op->mount->fs_group,
                                         .group_once = op->mount->group_once};
    if (applies_group(op))
        csi_operation_dir(op, &call, on_group_applied);
    else
        csi_operation_next(op);
}

static void finish(struct csi_operation *op)
{
    struct csi_volume *v = op->volume;
    struct csi_mount *m = op->mount;
    int64_t now_ms = csi_now_ms(v->csi);
    if (!m->complete && !v->stats.has_usage)
        v->stats_due_ms = now_ms + FIRST_STATS_MS;
    m->complete = true;
    m->group_applied = false; /* republishing may add files */
    m->backoff = (struct csi_backoff){.due_ms = m->released ? 0 : now_ms + CSI_PERIOD_MS};
    csi_operation_next(op);
}

void csi_set_up(struct csi_mount *m)
{
    static csi_step_fn *const steps[] = {
        csi_step_require_driver,
        check_lifecycle_mode,
        fetch_attachment,
        fetch_stage_secret,
        stop_if_released,
        write_volume_record,
        create_staging_directory,
        stage,
        stop_if_released,
        fetch_publish_secret,
        write_mount_record,
        create_block_targets,
        stop_if_released,
        publish,
        stop_if_released,
        apply_group,
        finish,
        NULL,
    };
    const struct csi_phase *first = m->volume->ephemeral || m->complete ? publishing : staging;
    csi_operation_start(m->volume, &(struct csi_operation_plan){
                                       steps, &first[m->volume->block_name != NULL], m,
                                       first == staging ? &m->volume->stage_backoff : &m->backoff});
}
