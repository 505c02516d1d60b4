/*
 * The repair actions that depend on which pods use a volume. See repair_int.h.
 *
 * An import has two operations. The first unpacks the archive beside the volume, confined there.
 * The second exchanges the directories if that succeeded, and removes what is left. No pod gets the
 * volume in the meantime.
 */
#include "kube/volume/storage.h"
#include "kube/volume/volume_copy.h"
#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "lib/port/data_disk.h"
#include "node/kubelet/context.h"
#include "node/kubelet/pod.h"
#include "node/kubelet/replicas/replicas.h"
#include "node/kubelet/server/repair_int.h"
#include "node/kubelet/volumes/deleted.h"
#include "node/kubelet/volumes/disks.h"
#include "node/kubelet/volumes/volume_copy.h"
#include "node/kubelet/volumes/volume_jobs.h"
#include "node/kubelet/volumes/volume_keys.h"
#include "node/kubelet/volumes/volume_users.h"
#include "node/kubelet/volumes/volumes.h"

/* A pod that has not terminated and has the volume with the request's path, or NULL. */
static const struct pod *user_of(const struct repair *r)
{
    const struct map *pods = &r->server->node->pods;
    const struct volume_use use = {json_path_str(r->arguments, "path"),
                                   json_path_str(r->arguments, "namespace"),
                                   json_path_str(r->arguments, "claim")};
    struct map_iter it;
    void *value;
    for (map_iter_init(pods, &it); map_iter_next(pods, &it, NULL, &value);)
        if (volume_is_used_by(&use, value))
            return value;
    return NULL;
}

void repair_locate_path(struct repair *r)
{
    const struct node *n = r->server->node;
    const struct str path = json_path_str(r->arguments, "path");
    CLEANUP_ARENA struct arena a;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    for (struct str rest = path, name; str_split(&rest, '/', &name);) {
        const char *key = arena_strndup(&a, name.p, name.n), *below = name.p + name.n;
        const struct json *volume =
            key ? object_json(cache_get(disks_volumes(n->disks), "", key), &a) : NULL;
        if (volume && str_eq(json_path_str(volume, "spec.local.path"),
                             str_make(path.p, (size_t)(below - path.p)))) {
            json_set_cstr(
                &r->arena, r->arguments, "path",
                arena_printf(&r->arena, "%s%s", disks_volume_path(n, &r->arena, volume), below));
            return;
        }
    }
}

static void copy_ready(void *ctx)
{
    struct repair *r = ctx;
    json_set_cstr(&r->arena, r->arguments, "path", volume_copy_path(r->copy, 0));
    r->awaits_copy = false;
    if (volume_copy_is_live(r->copy, 0))
        r->warning = "299 - \"the claim has " STORAGE_COPY_MODE "=live, so this copy may be "
                     "inconsistent\"";
    repair_stream(r);
}

static void copy_failed(void *ctx, int rc, const char *message)
{
    struct repair *r = ctx;
    if (r->awaits_copy) {
        repair_end(r, rc, message);
    } else if (!r->ended) {
        err_set(&r->failure, -rc, "%s", message);
        body_pipe_close(&r->pipe); /* which ends the operation */
    }
}

struct volume_search {
    const struct node *node;
    struct str path;
    const char *name;
};

static bool match_path(void *ctx, struct object *o)
{
    struct volume_search *search = ctx;
    CLEANUP_ARENA struct arena a;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    if (str_eq(str_of(disks_volume_path(search->node, &a, object_json(o, &a))), search->path))
        search->name = o->name;
    return !search->name;
}

static void read_copy(struct repair *r)
{
    struct node *n = r->server->node;
    struct volume_search search = {.node = n, .path = json_path_str(r->arguments, "path")};
    const struct volume_copy_request request = {
        .volumes = &search.name, .count = 1, .handlers = {copy_ready, copy_failed}, .ctx = r};
    cache_each(disks_volumes(n->disks), match_path, &search);
    r->awaits_copy = true;
    if (!search.name && !cache_synced(disks_volumes(n->disks)))
        repair_end(r, -E_UNAVAILABLE, "the node does not know its volumes yet: try again");
    else if (!search.name)
        repair_end(r, -E_BAD_REQUEST, "consistent needs the path of a whole local volume");
    else if (volume_copy_start(n, &request, &r->copy) < 0)
        repair_end(r, -E_NOMEM, "out of memory");
}

void repair_read_files(struct repair *r)
{
    const struct str consistent = json_path_str(r->arguments, "consistent");
    const char *record = deleted_volumes_record(r->server->node->deleted_volumes,
                                                json_path_str(r->arguments, "path"));
    if (record) {
        buf_puts(&r->first, record);
        repair_end(r, 0, "");
        return;
    }
    json_set_bool(&r->arena, r->arguments, "protectKeys",
                  !str_is(json_path_str(r->arguments, "administrator"), "true"));
    if (str_is(consistent, "true")) {
        read_copy(r);
        return;
    }
    if (consistent.n && !str_is(consistent, "false")) {
        repair_end(r, -E_BAD_REQUEST, "consistent must be true or false");
        return;
    }
    const struct pod *p = user_of(r);
    if (p)
        r->warning = arena_printf(&r->arena,
                                  "299 - \"pod %s/%s is using the volume, so this copy may be "
                                  "inconsistent\"",
                                  p->namespace, p->name);
    repair_stream(r);
}

static void purged(void *ctx, const struct runtime_result *result)
{
    repair_end(ctx, result->rc, result->message);
}

static bool is_deleted_volume(const struct node *n, const char *path)
{
    const char *name = strrchr(path, '/');
    return name && str_ends(str_of(name), STR(DELETED_VOLUME_SUFFIX)) &&
           (str_is(str_make(path, (size_t)(name - path)), n->o.volumes_dir) ||
            data_disk_id_of_volume(str_of(path)).n);
}

void repair_remove_files(struct repair *r)
{
    const struct node *n = r->server->node;
    const char *path = json_path_cstr(r->arguments, "path");
    const char *volume = replicas_owner_of(n, &r->arena, volumes_clean_path(&r->arena, path));
    const char *name = strrchr(path, '/');
    struct err err = {0};
    json_set_bool(&r->arena, r->arguments, "orphan",
                  name && replicas_disown(n, name + 1) && str_starts(str_of(name), STR("/pvc-")));
    if (volume)
        repair_end(r,
                   err_set(&err, E_CONFLICT,
                           "that is a copy of the replicated volume %s: delete its claim instead",
                           volume),
                   err.text);
    else if (is_deleted_volume(n, path) && json_path_str(r->arguments, "mode").n)
        deleted_volumes_purge(n->deleted_volumes, path, purged, r);
    else
        repair_stream(r);
}

bool server_is_importing(struct server *s, const char *volume)
{
    struct repair *r;
    if (!s)
        return false;
    LIST_EACH (r, &s->repairs, link)
        if (cstr_eq(r->importing, volume))
            return true;
    return false;
}

static void finished(void *ctx, const struct operation_result *result)
{
    struct repair *r = ctx;
    if (r->failure.code) {
        if (result->rc < 0)
            log_warn("after an import into volume %s: %s", r->importing, result->message);
        repair_end(r, 0, "");
        return;
    }
    if (result->rc == 0) {
        log_info("volume %s has been imported", r->importing);
        disks_made(r->server->node->disks, r->importing);
    }
    repair_end(r, result->rc, result->message);
}

static void unpacked(void *ctx, const struct operation_result *result)
{
    struct repair *r = ctx;
    body_pipe_close(&r->pipe);
    if (result->rc < 0)
        err_set(&r->failure, -result->rc, "the volume is unchanged: %s", result->message);
    json_set_bool(&r->arena, r->arguments, "replace", result->rc == 0);
    repair_request(r, OPERATION_FINISH_IMPORT, -1, finished);
}

static void unpack(void *ctx)
{
    struct repair *r = ctx;
    struct node *n = r->server->node;
    if ((json_get(r->arguments, "encrypted") && volume_keys_are_awaited(n->volume_keys)) ||
        !replicas_make_room(n, r->importing))
        loop_timer_set(n->loop, &r->key_timer, VOLUME_KEYS_POLL_MS);
    else
        repair_request(r, OPERATION_UNPACK_VOLUME, r->archive_fd, unpacked);
}

static int check_unused(const struct repair *r, const char *volume, struct err *err)
{
    const struct pod *p = user_of(r);
    if (!node_recovered(r->server->node))
        return err_set(err, E_UNAVAILABLE, "the node does not know its pods yet: try again");
    if (p)
        return err_set(err, E_CONFLICT,
                       "pod %s/%s is using the volume: scale its workload to 0, and wait until the "
                       "pod is gone",
                       p->namespace, p->name);
    if (server_is_importing(r->server, volume))
        return err_set(err, E_CONFLICT, "another import into this volume is in progress");
    if (volume_jobs_is_restoring(r->server->node->volume_jobs, volume))
        return err_set(err, E_CONFLICT, "a backup is being restored into this volume");
    return replicas_has(r->server->node, volume)
               ? replicas_check_usable(r->server->node, volume, err)
               : 0;
}

void repair_import_volume(struct repair *r)
{
    const char *volume = json_path_cstr(r->arguments, "volume");
    struct err err = {0};
    int fd = -1, rc = check_unused(r, volume, &err);
    if (rc == 0 && (rc = body_pipe_open_upload(&r->pipe, r->request->http, &fd)) < 0)
        err_set(&err, -rc, "cannot create a pipe");
    if (rc < 0) {
        repair_end(r, rc, err.text);
        return;
    }
    r->importing = volume;
    if (volume_keys_encryption(r->server->node, NULL) && !replicas_has(r->server->node, volume))
        json_set_cstr(&r->arena, r->arguments, "encrypted", "true");
    r->archive_fd = fd;
    loop_timer_init(&r->key_timer, unpack, r);
    unpack(r);
}
