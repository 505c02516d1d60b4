/*
 * The entries of status.volumes.claims. See volumes_int.h. An entry goes
 *
 *   Waiting --new run--> Pending --> Succeeded --new run--> Pending ...
 *                           `--> Failed, until a retry succeeds
 *
 * and has a dueTime exactly while its node has work. The entry of a claim that is gone stays if the
 * claim may have a backup, because a restore finds the repositories by it.
 */
#include <stdlib.h>

#include "controlplane/backup/volumes_int.h"
#include "kube/volume/volume_encryption.h"
#include "lib/base/limits.h"

enum {
    MAX_LISTED_CLAIMS = 2000,
    MAX_LISTED_BYTES = 768 * 1024,
    MAX_LISTED_SKIPPED = 200, /* that have no backup */
    SHARE_OF_NAMESPACE = 50,  /* of each priority, which no other namespace's failures displace */
    MAX_FORMER_NODES = 8,
};

static void set_phase(struct arena *a, struct json *entry, const char *phase, struct str message,
                      struct str due)
{
    json_set_cstr(a, entry, "phase", phase);
    volume_set_message(a, entry, message);
    json_remove(entry, "reason");
    json_remove(entry, "dueTime");
    if (due.n)
        json_set_str(a, entry, "dueTime", due);
}

static void add_former_node(struct arena *a, struct json *entry, struct json *former,
                            struct str node)
{
    for (const struct json *n = json_first(former); n; n = n->next)
        if (str_eq(json_str(n), node))
            return;
    if (json_count(former) == MAX_FORMER_NODES)
        json_set_bool(a, entry, "truncated", true);
    else if (node.n)
        json_append(a, former, json_new_str(a, node));
}

/* Puts the entry's node first in formerNodes, and takes `except` out. */
static void remember_node(struct arena *a, struct json *entry, struct str except)
{
    struct json *former = json_new(a, JSON_ARRAY);
    if (!str_eq(json_path_str(entry, "node"), except))
        add_former_node(a, entry, former, json_path_str(entry, "node"));
    for (const struct json *n = json_first(json_get(entry, "formerNodes")); n; n = n->next)
        if (!str_eq(json_str(n), except))
            add_former_node(a, entry, former, json_str(n));
    if (json_count(former))
        json_set(a, entry, "formerNodes", former);
    else
        json_remove(entry, "formerNodes");
}

/* A node that has had a job may have a snapshot that it never reported. */
static void set_node(struct arena *a, struct json *entry, struct str node)
{
    if (json_get(entry, "formerNodes") || !str_eq(json_path_str(entry, "node"), node))
        remember_node(a, entry, node);
    json_set_str(a, entry, "node", node);
}

/* The API omits a zero, and the status must compare equal to what it has stored. */
static void take_size(struct arena *a, struct json *entry, const struct json *job, const char *name)
{
    const int64_t bytes = json_path_i64(json_get(job, "status"), name, 0);
    json_remove(entry, name);
    if (bytes > 0)
        json_set_i64(a, entry, name, bytes);
}

static void take_last_run(struct arena *a, struct json *entry, const struct volume_claim *c)
{
    const struct str run = volume_job_last_run(c->job);
    if (!run.n || (!c->has_job && str_cmp(run, json_path_str(entry, "time")) <= 0))
        return;
    set_node(a, entry, json_path_str(c->job, "spec.nodeName"));
    json_set_str(a, entry, "time", run);
    take_size(a, entry, c->job, "sizeBytes");
    take_size(a, entry, c->job, "addedBytes");
}

static void take_phase(struct arena *a, struct json *entry, const struct json *job)
{
    const struct json *status = json_get(job, "status");
    const struct str message = json_path_str(status, "message");
    struct str due = json_path_str(job, "spec.dueTime");
    if (str_cmp(volume_job_last_run(job), due) >= 0)
        due = json_path_str(job, "spec.time");
    if (volume_job_has_phase(job, "Succeeded"))
        set_phase(a, entry, "Succeeded", message, STR(""));
    else if (volume_backup_has_phase(status, "Failed"))
        set_phase(a, entry, "Failed", message, due);
    else
        set_phase(a, entry, "Pending", STR(""), due);
}

static void describe_usable(struct arena *a, struct json *entry, const struct volume_view *view,
                            const struct volume_claim *c)
{
    const struct str volume = json_path_str(c->volume, "metadata.name");
    if (c->has_job)
        take_phase(a, entry, c->job);
    else if (c->check_failure.n && !c->is_due)
        set_phase(a, entry, "Failed", c->check_failure, STR(""));
    else if (view->is_new || !str_eq(volume, json_path_str(c->entry, "volumeName")) ||
             (volume_backup_has_phase(entry, "Failed") && !json_get(entry, "dueTime")))
        set_phase(a, entry, "Waiting", STR(""), STR(""));
    if (c->is_due && !json_get(entry, "dueTime"))
        set_phase(a, entry, "Pending", STR(""), view->run);
    if (json_get(entry, "dueTime") || !json_get(entry, "node"))
        set_node(a, entry, volume_pass_node_of(c->volume));
    json_set_str(a, entry, "volumeName", volume);
    json_remove(entry, "encrypted");
    if (storage_is_encrypted(c->volume))
        json_set_bool(a, entry, "encrypted", true);
}

struct json *volume_entry_new(struct arena *a, const struct volume_view *view,
                              const struct volume_claim *c)
{
    struct json *entry = c->entry ? json_clone(a, c->entry) : json_new(a, JSON_OBJECT);
    struct str name = c->key, ns = STR("");
    (void)!str_split(&name, '/', &ns);
    json_set_str(a, entry, "namespace", ns);
    json_set_str(a, entry, "name", name);
    json_remove(entry, "volumeName");
    if (!c->entry && json_get(view->status, "truncated"))
        json_set_bool(a, entry, "truncated", true); /* it may have been left out for a while */
    take_last_run(a, entry, c);
    if (c->selected && !c->skipped) {
        describe_usable(a, entry, view, c);
    } else {
        set_phase(a, entry, c->selected ? "Skipped" : "Removed", str_of(c->skipped), STR(""));
        if (c->reason)
            json_set_cstr(a, entry, "reason", c->reason);
    }
    /* Its first backup on a node may be unreported, or be the predecessor's from after the restored
     * file. */
    if ((json_get(c->entry, "dueTime") || view->is_inherited) && !json_get(entry, "dueTime") &&
        !json_get(entry, "time"))
        remember_node(a, entry, STR(""));
    const struct str node = volume_pass_node_of(c->volume);
    if (view->is_inherited && node.n && !str_eq(node, json_path_str(entry, "node")))
        add_former_node(a, entry, json_array_at(a, entry, "formerNodes"), node);
    return c->selected || json_get(entry, "time") || json_get(entry, "formerNodes") ? entry : NULL;
}

/* ---- which are listed ---- */

/* Health reads the list, so what may be a problem comes first. */
enum priority { FAILED, DUE, CURRENT, REMOVED, WITHOUT_BACKUP };

static enum priority priority_of(const struct volume_listed *l)
{
    if (!l->entry)
        return WITHOUT_BACKUP;
    if (volume_backup_has_phase(l->entry, "Failed"))
        return FAILED;
    if (json_get(l->entry, "dueTime"))
        return DUE;
    return volume_backup_has_phase(l->entry, "Removed") ? REMOVED : CURRENT;
}

static bool is_within_share(const struct volume_listed *l)
{
    return priority_of(l) <= CURRENT && l->turn < SHARE_OF_NAMESPACE;
}

static int by_name(const void *a, const void *b)
{
    const struct volume_listed *x = a, *y = b;
    const int order = strcmp(x->ns, y->ns);
    return order ? order : strcmp(x->name, y->name);
}

static int by_priority(const void *a, const void *b)
{
    const struct volume_listed *x = a, *y = b;
    int order = (int)is_within_share(y) - (int)is_within_share(x);
    if (!order)
        order = (int)priority_of(x) - (int)priority_of(y);
    if (!order)
        order = (x->turn > y->turn) - (x->turn < y->turn);
    if (!order)
        order = strcmp(x->ns, y->ns);
    if (!order && priority_of(x) == REMOVED)
        order = str_cmp(json_path_str(y->entry, "time"), json_path_str(x->entry, "time"));
    return order ? order : by_name(a, b);
}

/* Namespaces take turns, so that one team's claims do not displace another's. */
size_t volume_entries_choose(struct volume_listed *all, size_t count, bool *truncated)
{
    CLEANUP_BUF struct buf text;
    size_t listed = 0, skipped = 0;
    buf_init(&text, LIMIT_OBJECT_BYTES);
    qsort(all, count, sizeof *all, by_priority);
    for (size_t i = 1; i < count; i++)
        if (priority_of(&all[i]) == priority_of(&all[i - 1]) && cstr_eq(all[i].ns, all[i - 1].ns))
            all[i].turn = all[i - 1].turn + 1;
    qsort(all, count, sizeof *all, by_priority);
    while (listed < count && listed < MAX_LISTED_CLAIMS && buf_len(&text) < MAX_LISTED_BYTES &&
           (all[listed].entry || skipped++ < MAX_LISTED_SKIPPED))
        json_write(&text, all[listed++].entry);
    *truncated |= listed < count && all[listed].entry;
    qsort(all, listed, sizeof *all, by_name);
    return listed;
}
