/*
 * One pass over the volumes of a Backup. See volumes.h. An entry of status.volumes.claims goes
 *
 *   Waiting --new file--> Pending --> Succeeded --new file--> Pending ...
 *                            `--> Failed, until a retry succeeds
 *
 * and has a dueTime exactly while its node has work. The entry of a claim that is gone stays if
 * the claim was backed up, because a restore finds the repository by it.
 */
#include <stdlib.h>

#include "controlplane/backup/default_backup.h"
#include "controlplane/backup/old_form/volumes.h"
#include "kube/volume/storage.h"
#include "kube/volume/volume_encryption.h"
#include "lib/base/map.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/selector.h"
#include "lib/codec/time.h"

enum { MAX_REMOVED = 1000 };

struct pass {
    struct volume_pass *x;
    struct arena *a;
    const char *name;
    const struct json *spec; /* of the volumes */
    struct selector selector;
    struct str time;   /* of the newest file */
    bool new_file;     /* no backups were requested for it yet */
    bool inherited;    /* the status is that of the cluster that this one was restored from */
    struct map before; /* NAMESPACE/NAME -> entry; those of selected claims are taken out */
    struct map due;    /* the name of a volume -> its entry in the stored status */
    struct json **entries;
    size_t count;
};

/* ---- entries ---- */

static void set_phase(struct pass *p, struct json *entry, const char *phase, struct str message)
{
    json_set_cstr(p->a, entry, "phase", phase);
    json_remove(entry, "message");
    json_remove(entry, "reason");
    if (message.n)
        json_set_str(p->a, entry, "message", message);
}

static void set_idle(struct pass *p, struct json *entry, const char *phase, const char *message)
{
    set_phase(p, entry, phase, str_of(message));
    json_remove(entry, "dueTime");
}

/* The API omits a zero, and the status must compare equal to what it has stored. */
static void take_size(struct pass *p, struct json *entry, const struct json *result,
                      const char *name)
{
    json_remove(entry, name);
    if (json_path_i64(result, name, 0) > 0)
        json_set_i64(p->a, entry, name, json_path_i64(result, name, 0));
}

/* A result may be for an earlier file, if the node was still busy with it. */
static void take_result(struct pass *p, struct json *entry, const struct json *result)
{
    const struct str time = json_path_str(result, "request");
    char text[VOLUME_JOB_MESSAGE_BYTES];
    str_shorten(text, sizeof text, json_path_str(result, "message"));
    const struct str message = str_of(text);
    if (time.n >= TIME_TEXT || !time_text_ms(time, 0) || str_cmp(time, p->time) > 0 ||
        str_cmp(time, json_path_str(entry, "dueTime")) < 0)
        return;
    if (!volume_backup_has_phase(result, "Succeeded")) {
        set_phase(p, entry, "Failed", message);
        return;
    }
    json_set_str(p->a, entry, "time", time);
    take_size(p, entry, result, "sizeBytes");
    take_size(p, entry, result, "addedBytes");
    set_phase(p, entry, str_eq(time, p->time) ? "Succeeded" : "Pending", message);
    json_remove(entry, "dueTime");
    if (!str_eq(time, p->time))
        json_set_str(p->a, entry, "dueTime", p->time);
}

static void skip_held_claim(struct pass *p, struct json *entry, const struct json *claim)
{
    const struct object *o =
        cache_get(p->x->v->restores, json_path_cstr(claim, "metadata.namespace"),
                  json_path_cstr(claim, "metadata.name"));
    const bool failed =
        o && volume_backup_has_phase(json_get(object_json(o, p->a), "status"), "Failed");
    set_idle(p, entry, "Skipped",
             failed ? VOLUME_BACKUP_RESTORE_FAILED_MESSAGE : VOLUME_BACKUP_HELD_MESSAGE);
}

/* False: nothing keeps the claim from a backup. */
static bool skip(struct pass *p, struct json *entry, const struct json *claim,
                 const struct json *volume)
{
    if (volume && !volume_pass_node_of(volume).n)
        set_idle(p, entry, "Skipped", "it is not a local volume");
    else if (storage_annotation(claim, VOLUME_RESTORE_HOLD).n)
        skip_held_claim(p, entry, claim);
    else if (old_volume_check_is_open(p->x, volume))
        set_idle(p, entry, "Skipped",
                 "the cluster was restored, and its node has not found its data yet");
    else if (!storage_annotation(volume, STORAGE_LOCAL_MADE).n)
        set_idle(p, entry, "Skipped", "no pod has used it yet");
    else
        return false;
    return true;
}

static void update_entry(struct pass *p, struct json *entry, const struct json *claim)
{
    const struct json *volume = volume_pass_volume_of(p->x, claim);
    const struct str name = json_path_str(volume, "metadata.name");
    const bool same = !p->inherited && str_eq(name, json_path_str(entry, "volumeName"));
    if (p->inherited && old_volume_backup_covers(entry))
        old_volume_check_request(p->x, volume);
    json_remove(entry, "volumeName");
    if (skip(p, entry, claim, volume))
        return;
    volume_pass_ensure_password(p->x, volume_pass_node_of(volume));
    json_set_str(p->a, entry, "volumeName", name);
    json_remove(entry, "encrypted");
    if (storage_is_encrypted(volume))
        json_set_bool(p->a, entry, "encrypted", true);
    if (!same)
        set_idle(p, entry, "Waiting", "");
    if (json_get(entry, "dueTime"))
        take_result(p, entry, volume_job_old_result(p->a, volume, p->name));
    if (p->new_file || !json_get(entry, "node") || json_get(entry, "dueTime")) /* also renamed */
        json_set_str(p->a, entry, "node", volume_pass_node_of(volume));
    if (p->new_file && !json_get(entry, "dueTime")) {
        set_phase(p, entry, "Pending", STR(""));
        json_set_str(p->a, entry, "dueTime", p->time);
    }
}

static bool is_selected(const struct pass *p, const char *ns, const struct json *claim)
{
    const struct json *list = json_get(p->spec, "namespaces"), *n = json_first(list);
    while (n && !str_is(json_str(n), ns))
        n = n->next;
    return (n || !json_count(list)) &&
           selector_matches(&p->selector, json_path(claim, "metadata.labels"));
}

static struct str key_of(struct arena *a, const char *ns, const char *name)
{
    return str_of(arena_printf(a, "%s/%s", ns, name));
}

static bool add_claim(void *ctx, struct object *o)
{
    struct pass *p = ctx;
    const struct json *claim = object_json(o, p->a);
    if (!claim || !is_selected(p, o->namespace, claim))
        return true;
    const struct json *before = map_remove(&p->before, key_of(p->a, o->namespace, o->name));
    struct json *entry = before ? json_clone(p->a, before) : json_new(p->a, JSON_OBJECT);
    json_set_cstr(p->a, entry, "namespace", o->namespace);
    json_set_cstr(p->a, entry, "name", o->name);
    update_entry(p, entry, claim);
    p->entries[p->count++] = entry;
    return true;
}

static int by_name(const void *a, const void *b)
{
    const struct json *x = *(struct json *const *)a, *y = *(struct json *const *)b;
    const int order = str_cmp(json_path_str(x, "namespace"), json_path_str(y, "namespace"));
    return order ? order : str_cmp(json_path_str(x, "name"), json_path_str(y, "name"));
}

static int newest_first(const void *a, const void *b)
{
    const struct json *x = *(struct json *const *)a, *y = *(struct json *const *)b;
    const int order = str_cmp(json_path_str(y, "time"), json_path_str(x, "time"));
    return order ? order : by_name(a, b);
}

static void add_removed(struct pass *p)
{
    const size_t first = p->count;
    struct map_iter it;
    void *before;
    for (map_iter_init(&p->before, &it); map_iter_next(&p->before, &it, NULL, &before);) {
        if (!json_get(before, "time"))
            continue;
        struct json *entry = p->entries[p->count++] = json_clone(p->a, before);
        json_remove(entry, "volumeName");
        set_idle(p, entry, "Removed", "");
    }
    qsort(p->entries + first, p->count - first, sizeof(struct json *), newest_first);
    if (p->count - first > MAX_REMOVED)
        p->count = first + MAX_REMOVED;
}

/* ---- the pass ---- */

static struct json *new_status(struct pass *p, const struct json *before)
{
    const size_t max = cache_count(p->x->v->claims) + json_count(json_get(before, "claims"));
    struct json *status = json_new(p->a, JSON_OBJECT);
    const struct json *selector = json_get(p->spec, "selector");
    if (!(p->entries = arena_alloc(p->a, (max + 1) * sizeof(struct json *))) ||
        (selector && selector_from_object(p->a, selector, &p->selector, NULL) < 0))
        return NULL;
    p->inherited = !str_eq(json_path_str(before, "cluster"), p->x->cluster);
    p->new_file = !p->inherited && p->time.n && !str_eq(p->time, json_path_str(before, "time"));
    cache_each(p->x->v->claims, add_claim, p);
    add_removed(p);
    qsort(p->entries, p->count, sizeof(struct json *), by_name);
    for (size_t i = 0; i < p->count; i++)
        json_append(p->a, json_array_at(p->a, status, "claims"), p->entries[i]);
    json_set_str(p->a, status, "cluster", p->x->cluster);
    if (p->time.n)
        json_set_str(p->a, status, "time", p->time);
    return status;
}

static bool request_if_due(void *ctx, struct object *o)
{
    struct pass *p = ctx;
    const bool due = map_get(&p->due, str_of(o->name));
    if (due || object_mentions(o, STR(".backup.machine.keelson.dev/")))
        volume_pass_request(p->x, object_json(o, p->a), p->name, due ? p->time : STR(""));
    return true;
}

static int index_entries(struct pass *p, const struct json *status)
{
    int rc = 0;
    for (struct json *c = json_first(json_get(status, "claims")); c && rc == 0; c = c->next) {
        rc = map_set(&p->before,
                     key_of(p->a, json_path_cstr(c, "namespace"), json_path_cstr(c, "name")), c,
                     NULL);
        if (rc == 0 && json_get(c, "dueTime"))
            rc = map_set(&p->due, json_path_str(c, "volumeName"), c, NULL);
    }
    return rc;
}

/* Annotations follow only a stored status, so that no result is removed before it is recorded. */
static int run(struct pass *p, struct json *backup)
{
    const struct json *before = json_path(backup, "status.volumes");
    if (index_entries(p, before) < 0)
        return -E_NOMEM;
    struct json *status = p->spec ? new_status(p, before) : NULL;
    const char *path = arena_printf(p->a, BACKUPS_PATH "/%s/status", p->name);
    if ((p->spec && !status) || p->a->failed)
        return -E_NOMEM;
    if (status ? before && json_equal(status, before) : !before) {
        cache_each(p->x->v->volumes, request_if_due, p);
        return 0;
    }
    json_remove(json_get(backup, "status"), "volumes");
    if (status)
        json_set_path(p->a, backup, "status.volumes", status);
    plan_barrier(p->x->plan); /* checks are requested only while the status is inherited */
    plan_update(p->x->plan, path, backup, p->x->v->backups);
    return 0;
}

int old_volume_backups_reconcile(struct volume_pass *x, const char *name)
{
    const struct object *o = cache_get(x->v->backups, "", name);
    struct json *backup = o ? object_json(o, x->a) : NULL;
    struct pass p = {.x = x,
                     .a = x->a,
                     .name = name,
                     .spec = json_path(backup, "spec.volumes"),
                     .time = json_path_str(backup, "status.time")};
    if (!p.time.n) /* its files are lost */
        p.time = json_path_str(backup, "status.volumes.time");
    if (backup)
        plan_report_failures(x->plan, backup, "backup-controller");
    map_init(&p.before);
    map_init(&p.due);
    const int rc = run(&p, backup);
    map_done(&p.before, NULL);
    map_done(&p.due, NULL);
    return rc;
}
