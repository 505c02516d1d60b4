/* Unpublishes a mount, unstages a volume, and removes their directories. Data is never deleted. */
#include "lib/base/log.h"
#include "node/kubelet/csi/operation.h"
#include "node/kubelet/status/events.h"

/* For file systems, and for block volumes. */
static const struct csi_phase unpublishing[] = {
    {"FailedUnmount", "UnmountVolume.TearDown", false},
    {"FailedUnmapDevice", "UnmapVolume.UnmapPodDevice", false}};
static const struct csi_phase unstaging[] = {
    {"FailedUnmount", "UnmountDevice", .whole_volume = true},
    {"FailedUnmapDevice", "UnmapDevice.TearDownDevice", .whole_volume = true}};

/* NOT_FOUND would be repeated forever. The removal that follows refuses if anything is mounted. */
static void after_call(struct csi_operation *op, const struct plugin_result *r,
                       enum csi_state *state)
{
    if (r->failure && r->status != GRPC_NOT_FOUND) {
        csi_operation_fail(op, "%s", r->failure);
        return;
    }
    *state = CSI_ABSENT;
    csi_operation_next(op);
}

static void after_removal(struct csi_operation *op, const struct runtime_result *r,
                          enum csi_state *state)
{
    if (r->rc == -E_CONFLICT) {
        log_warn("volume %s: %s", op->volume->key, r->message);
        events_node(op->volume->csi->node, "Warning", "OrphanedVolumeData",
                    "Volume %s is unmounted, but files remain on the node's disk: %s",
                    op->volume->key, r->message);
    } else if (r->rc < 0) {
        if (r->rc == -E_BUSY)
            *state = CSI_UNCERTAIN;
        csi_operation_fail(op, "cannot remove its directory: %s", r->message);
        return;
    }
    csi_operation_next(op);
}

static void remove_path(struct csi_operation *op, const char *path, csi_dir_fn *done)
{
    csi_operation_dir(op, &(struct volume_dir_call){.action = VOLUME_DIR_REMOVE, .path = path},
                      done);
}

/* ---- a mount ---- */

static void on_mount_removal(struct csi_operation *op, const struct runtime_result *r)
{
    after_removal(op, r, &op->mount->published);
}

static void remove_block_target(struct csi_operation *op)
{
    if (op->volume->block_name)
        remove_path(op, csi_path_target(&op->memory, op->mount), on_mount_removal);
    else
        csi_operation_next(op);
}

static void remove_mount_record(struct csi_operation *op)
{
    remove_path(op, csi_path_mount_record(&op->memory, op->mount), on_mount_removal);
}

static void forget_mount_record(struct csi_operation *op)
{
    op->mount->recorded = false;
    csi_operation_next(op);
}

csi_step_fn *const csi_remove_mount_steps[] = {remove_block_target, remove_mount_record,
                                               forget_mount_record, NULL};

static void on_unpublished(struct csi_operation *op, const struct plugin_result *r)
{
    op->steps = csi_remove_mount_steps;
    after_call(op, r, &op->mount->published);
}

static void unpublish(struct csi_operation *op)
{
    const struct csi_request r = csi_operation_request(op);
    op->mount->published = CSI_UNCERTAIN;
    csi_operation_call(op, CSI_UNPUBLISH, &r, on_unpublished);
}

void csi_unpublish(struct csi_mount *m)
{
    static csi_step_fn *const steps[] = {csi_step_require_driver, unpublish, NULL};
    csi_operation_start(
        m->volume,
        &(struct csi_operation_plan){m->published == CSI_ABSENT ? csi_remove_mount_steps : steps,
                                     &unpublishing[m->volume->block_name != NULL], m, &m->backoff});
}

/* ---- a volume ---- */

static void on_volume_removal(struct csi_operation *op, const struct runtime_result *r)
{
    after_removal(op, r, &op->volume->staged);
}

/* A driver that did not stage before may have published it, and those mounts need the record. */
static void stop_if_published(struct csi_operation *op)
{
    struct csi_mount *m;
    LIST_EACH (m, &op->volume->mounts, volume_link) {
        if (m->recorded) {
            csi_operation_end(op);
            return;
        }
    }
    csi_operation_next(op);
}

static void remove_block_staging(struct csi_operation *op)
{
    if (op->volume->block_name)
        remove_path(op, csi_path_staging(&op->memory, op->volume), on_volume_removal);
    else
        csi_operation_next(op);
}

static void remove_block_targets(struct csi_operation *op)
{
    if (op->volume->block_name)
        remove_path(op, csi_path_block_targets(&op->memory, op->volume), on_volume_removal);
    else
        csi_operation_next(op);
}

static void remove_volume_record(struct csi_operation *op)
{
    remove_path(op, csi_path_volume_record(&op->memory, op->volume), on_volume_removal);
}

static void forget_volume_record(struct csi_operation *op)
{
    op->volume->recorded = false;
    csi_operation_next(op);
}

csi_step_fn *const csi_remove_volume_steps[] = {stop_if_published,    remove_block_staging,
                                                remove_block_targets, remove_volume_record,
                                                forget_volume_record, NULL};

static void on_unstaged(struct csi_operation *op, const struct plugin_result *r)
{
    after_call(op, r, &op->volume->staged);
}

static void unstage(struct csi_operation *op)
{
    const struct csi_request r = csi_operation_request(op);
    bool stages = op->capabilities & CSI_CAN_STAGE;
    op->steps = csi_remove_volume_steps;
    op->volume->staged = stages ? CSI_UNCERTAIN : CSI_ABSENT;
    if (stages)
        csi_operation_call(op, CSI_UNSTAGE, &r, on_unstaged);
    else
        csi_operation_next(op);
}

void csi_unstage(struct csi_volume *v)
{
    static csi_step_fn *const steps[] = {csi_step_require_driver, unstage, NULL};
    v->stage_backoff = (struct csi_backoff){0};
    v->stats = (struct csi_stats){0};
    csi_operation_start(v, &(struct csi_operation_plan){
                               v->staged == CSI_ABSENT ? csi_remove_volume_steps : steps,
                               &unstaging[v->block_name != NULL], NULL, &v->unstage_backoff});
}
