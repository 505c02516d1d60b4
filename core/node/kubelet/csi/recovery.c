/*
 * Reconstructs volumes and mounts from the records on disk, without the API. All that is found is
 * CSI_UNCERTAIN: the kubelet cannot know how far an earlier call got, or whether the machine has
 * rebooted. No volume is worked on until every listing has been read.
 */
#include "lib/base/field.h"
#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "node/kubelet/csi/csi_int.h"
#include "node/kubelet/plugins/plugins.h"
#include "node/kubelet/pod.h"
#include "node/kubelet/pods.h"
#include "node/kubelet/status/events.h"

enum { PATH_PARTS_MAX = 8, LISTINGS_MAX_BYTES = 256 * 1024 * 1024 };

enum listing { STAGING_FILES, BLOCK_FILES, POD_FILES, POD_ENTRIES, LISTINGS };

static const char *const patterns[LISTINGS] = {
    [STAGING_FILES] = CSI_PLUGIN_DIR "/*/*/" VOLUME_DIR_RECORD,
    [BLOCK_FILES] = CSI_BLOCK_DIR "/*/*/*",
    [POD_FILES] = "pods/*/volumes/" CSI_POD_DIR "/*/*",
    [POD_ENTRIES] = "pods/*/*/" CSI_POD_DIR "/*",
};

struct csi_recovery {
    struct arena memory;
    enum listing next;
    struct str listings[LISTINGS];
    struct map mounted;       /* paths */
    struct map block_volumes; /* by block_name */
};

struct entry {
    const char *path, *parts[PATH_PARTS_MAX]; /* absent parts are "" */
    bool mounted;
    struct str content;
};

static bool next_entry(struct arena *a, struct str listing, size_t *at, struct entry *ret_entry)
{
    struct str path, mounted, content, part;
    uint8_t tag;
    if (field_next(listing, at, &tag, &path) <= 0 || field_next(listing, at, &tag, &mounted) <= 0 ||
        field_next(listing, at, &tag, &content) <= 0)
        return false;
    *ret_entry = (struct entry){
        .path = arena_str(a, path).p, .mounted = field_u64(mounted) != 0, .content = content};
    for (size_t i = 0; i < PATH_PARTS_MAX; i++)
        ret_entry->parts[i] = str_split(&path, '/', &part) ? arena_str(a, part).p : "";
    return !a->failed;
}

static bool is_record(const struct entry *e)
{
    return str_ends(str_of(e->path), STR("/" VOLUME_DIR_RECORD));
}

static void warn(struct csi *c, const char *path, const char *why)
{
    log_warn("%s/%s: %s", c->root, path, why);
    events_node(c->node, "Warning", "FailedVolumeRecovery", "Cannot recover %s/%s: %s", c->root,
                path, why);
}

/* NULL if the record is unusable, which is reported. Lack of memory is noted in the arena. */
static struct csi_volume *volume_of(struct csi *c, const struct entry *e, const char *block_name)
{
    struct arena *a = &c->recovery->memory;
    const struct json *record = csi_parse(a, e->content);
    const struct csi_volume_id id = {
        json_path_str(record, "driverName"), json_path_str(record, "volumeHandle"), block_name,
        str_is(json_path_str(record, "volumeLifecycleMode"), "Ephemeral")};
    struct csi_volume *v = NULL;
    struct err err = {0};
    int rc = csi_volume_get(c, &id, &v, &err);
    a->failed |= rc == -E_NOMEM;
    if (rc < 0) {
        warn(c, e->path, err.text);
        return NULL;
    }
    v->recorded = !v->ephemeral;
    v->staged = v->ephemeral ? CSI_ABSENT : CSI_UNCERTAIN;
    return v;
}

static void add_mount(struct csi *c, struct csi_volume *v, const struct entry *e)
{
    struct arena *a = &c->recovery->memory;
    const char *pod_uid = e->parts[1], *name = e->parts[4];
    struct csi_mount *m = csi_mount_find(c, pod_uid, name); /* from an attempt that failed */
    if (!m && !(m = csi_mount_new(v, pod_uid, name))) {
        a->failed = true;
        return;
    }
    const char *target = csi_path_target(a, m);
    const struct pod *p = pods_get(c->node, pod_uid);
    m->recorded = true;
    m->published = CSI_UNCERTAIN;
    m->found_mounted = target && map_has(&c->recovery->mounted, str_of(target));
    m->released = !p || p->volumes->torn_down;
}

/* ---- one entry of each listing ---- */

static void note_mounted(struct csi *c, const struct entry *e)
{
    if (e->mounted && map_set(&c->recovery->mounted, str_of(e->path), NULL, NULL) < 0)
        c->recovery->memory.failed = true;
}

static void take_staging_file(struct csi *c, const struct entry *e)
{
    if (!cstr_eq(e->parts[3], "volumeDevices"))
        volume_of(c, e, NULL);
}

static void take_block_file(struct csi *c, const struct entry *e)
{
    const char *name = e->parts[4];
    bool is_own = is_record(e) && cstr_eq(e->parts[5], "data") && !cstr_eq(name, "staging");
    struct csi_volume *v = is_own ? volume_of(c, e, name) : NULL;
    if (v && map_set(&c->recovery->block_volumes, str_of(name), v, NULL) < 0)
        c->recovery->memory.failed = true;
}

static void take_pod_file(struct csi *c, const struct entry *e)
{
    struct csi_volume *v = is_record(e) ? volume_of(c, e, NULL) : NULL;
    if (v)
        add_mount(c, v, e);
}

static void on_removed(void *ctx, const struct runtime_result *r, const struct runtime_streams *s)
{
    (void)s;
    if (r->rc == 0)
        return;
    log_warn("a CSI volume's directory has no usable record: %s", r->message);
    events_node(ctx, "Warning", "FailedVolumeRecovery",
                "A CSI volume's directory has no usable record and cannot be removed: %s",
                r->message);
}

/* A directory without a record is left by a crash before the first call or after the last. */
static void take_pod_entry(struct csi *c, const struct entry *e)
{
    struct runtime *rt = c->node->runtime;
    struct csi_volume *v = cstr_eq(e->parts[2], "volumeDevices")
                               ? map_get(&c->recovery->block_volumes, str_of(e->parts[4]))
                               : NULL;
    const struct pod *p = pods_get(c->node, e->parts[1]);
    if (v)
        add_mount(c, v, e);
    else if (!csi_mount_find(c, e->parts[1], e->parts[4]) && (!p || p->state >= POD_ENDED))
        rt->ops->volume_dir(rt->self,
                            &(struct volume_dir_call){.action = VOLUME_DIR_REMOVE, .path = e->path},
                            on_removed, c->node);
}

/* ---- the listings ---- */

static void each_entry(struct csi *c, enum listing which,
                       void (*take)(struct csi *c, const struct entry *e))
{
    struct csi_recovery *r = c->recovery;
    struct entry e;
    for (size_t at = 0; next_entry(&r->memory, r->listings[which], &at, &e);)
        take(c, &e);
}

static void give_up(struct csi *c, const char *why)
{
    log_err("CSI volumes wait, because their records cannot be read: %s", why);
    events_node(c->node, "Warning", "FailedVolumeRecovery",
                "CSI volumes wait, because their records cannot be read: %s", why);
    csi_recovery_free(c);
}

static void reconstruct(struct csi *c)
{
    each_entry(c, BLOCK_FILES, note_mounted);
    each_entry(c, POD_FILES, note_mounted);
    each_entry(c, STAGING_FILES, take_staging_file);
    each_entry(c, BLOCK_FILES, take_block_file);
    each_entry(c, POD_FILES, take_pod_file);
    each_entry(c, POD_ENTRIES, take_pod_entry);
    if (c->recovery->memory.failed || !c->root ||
        (c->volumes.count && csi_watch_driver_objects(c) < 0)) {
        give_up(c, "out of memory");
        return;
    }
    csi_recovery_free(c);
    c->recovered = true;
    csi_driver_changed(c, NULL);
    csi_in_use_update(c);
    node_pods_wake(c->node);
}

static void list_next(struct csi *c);

static void on_listed(void *ctx, const struct runtime_result *result,
                      const struct runtime_streams *streams)
{
    struct csi *c = ctx;
    struct csi_recovery *r = c->recovery;
    struct err err = {0};
    if (plugins_read_file(&r->memory, result, streams, &r->listings[r->next], &err) < 0) {
        give_up(c, err.text);
        return;
    }
    node_text_set(&c->root, result->message);
    if (++r->next < LISTINGS)
        list_next(c);
    else
        reconstruct(c);
}

static void list_next(struct csi *c)
{
    struct runtime *rt = c->node->runtime;
    const struct volume_dir_call call = {.action = VOLUME_DIR_LIST,
                                         .path = patterns[c->recovery->next]};
    rt->ops->volume_dir(rt->self, &call, on_listed, c);
}

void csi_recovery_begin(struct csi *c)
{
    /* Until all pods are known, the mounts of running ones would look like orphans. */
    if (c->recovered || c->recovery || !node_recovered(c->node) ||
        !(c->recovery = mem_zalloc(sizeof *c->recovery)))
        return;
    arena_init(&c->recovery->memory, LISTINGS_MAX_BYTES);
    list_next(c);
}

void csi_recovery_free(struct csi *c)
{
    if (!c->recovery)
        return;
    map_done(&c->recovery->mounted, NULL);
    map_done(&c->recovery->block_volumes, NULL);
    arena_done(&c->recovery->memory);
    mem_free(c->recovery);
    c->recovery = NULL;
}
