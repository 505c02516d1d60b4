/* The claims of `keelson volume restore`. See volume_restore_int.h. */
#include "cmd/cli/volume_restore_int.h"
#include "kube/object_restore/volume_restore.h"
#include "kube/volume/storage.h"
#include "kube/volume/volume_backup.h"
#include "lib/codec/quantity.h"
#include "lib/codec/time.h"

enum { RESUME_MS = 24 * 3600 * 1000 }; /* as long as an undo is possible */

struct search {
    struct session *session;
    struct restore *restore;
    struct target **end;
    struct json *neighbors; /* of the last set: the words of its RESTORE_NEIGHBORS */
};

/* NULL: out of memory. */
static struct target *add_target(struct search *x, const char *ns, const char *name)
{
    struct arena *a = x->session->arena;
    struct target *t = arena_alloc(a, sizeof *t);
    if (!t)
        return NULL;
    *t = (struct target){.ns = arena_strdup(a, ns), .name = arena_strdup(a, name)};
    *x->end = t;
    x->end = &t->next;
    x->restore->count++;
    return t;
}

static struct str key_of(struct arena *a, const char *ns, const char *name)
{
    return str_of(arena_printf(a, "%s/%s", ns, name));
}

const struct json *restore_entry(struct arena *a, const struct restore *r, const struct target *t)
{
    const char *ns = json_path_cstr(r->spec, "source.namespace");
    const char *name = json_path_cstr(r->spec, "source.name");
    return map_get(&r->entries, key_of(a, ns[0] ? ns : t->ns, name[0] ? name : t->name));
}

static int load_backup(struct session *s, struct restore *r, struct err *err)
{
    struct json *backup;
    const int rc =
        session_get(s, session_path(s, MACHINE_API "/backups/", r->backup_name, ""), &backup, err);
    if (rc < 0)
        return rc;
    r->backup = backup;
    for (struct json *c = json_first(json_path(backup, "status.volumes.claims")); c; c = c->next) {
        const struct str key =
            key_of(s->arena, json_path_cstr(c, "namespace"), json_path_cstr(c, "name"));
        if (map_set(&r->entries, key, c, NULL) < 0)
            return err_set(err, E_NOMEM, "out of memory");
    }
    return 0;
}

/* ---- one claim ---- */

/* A user who may not read StorageClasses goes without this check. */
static int check_class(struct session *s, const char *name, struct err *err)
{
    const char *path = session_path(s, "/apis/storage.k8s.io/v1/storageclasses/", name, "");
    const int rc = session_get(s, path, NULL, err);
    if (rc == -E_NOT_FOUND)
        return err_set(err, E_NOT_FOUND,
                       "--storage-class: the StorageClass %s does not exist: kubectl get "
                       "storageclasses lists them",
                       name);
    return rc == -E_FORBIDDEN ? 0 : rc;
}

/* So that a dry run fails where the creation would. Not every user may read Namespaces. */
static int check_new_claim(struct session *s, const struct volume_claim_options *o, const char *ns,
                           struct err *err)
{
    struct quantity size;
    if (quantity_parse(str_of(o->size), &size, err) < 0 ||
        size.nano < quantity_from_i64(1, size.format).nano) {
        err_set(err, E_INVALID, "--size: %s is not a number of bytes, such as 20Mi or 1Gi",
                o->size);
        return args_point_to_help(s->command, -E_INVALID, err);
    }
    const int rc = session_get(s, session_path(s, "/api/v1/namespaces/", ns, ""), NULL, err);
    if (rc == -E_NOT_FOUND)
        return err_set(err, E_NOT_FOUND,
                       "the namespace %s does not exist: check --namespace, or create it", ns);
    if (rc < 0 && rc != -E_FORBIDDEN)
        return rc;
    return o->class_name ? check_class(s, o->class_name, err) : 0;
}

static void note_ignored(const struct target *t, const char *flag, bool is_ignored)
{
    if (is_ignored)
        terminal_line(stderr, "Note: %s is ignored, because %s/%s already exists.", flag, t->ns,
                      t->name);
}

static int find_named(struct search *x, struct err *err)
{
    struct session *s = x->session;
    const struct restore *r = x->restore;
    const char *usual = session_namespace(s, NULL);
    const char *ns = r->claim.ns ? r->claim.ns : usual;
    const char *claims = session_path(s, "/api/v1/namespaces/", ns, "/persistentvolumeclaims/");
    struct json *claim = NULL;
    const int rc = session_get(s, session_path(s, claims, r->words[0], ""), &claim, err);
    if (rc == -E_NOT_FOUND)
        volume_mention_deleted(s, ns, r->words[0]);
    if (rc == -E_NOT_FOUND && !r->claim.size)
        return err_set(err, E_NOT_FOUND, "the namespace %s has no claim %s: check --namespace%s",
                       ns, r->words[0], r->undo ? "" : ", or give --size to create it");
    if (rc < 0 && rc != -E_NOT_FOUND)
        return rc;
    struct target *t = add_target(x, ns, r->words[0]);
    if (!t)
        return err_set(err, E_NOMEM, "out of memory");
    t->exists = rc == 0;
    t->has_volume = json_path_str(claim, "spec.volumeName").n > 0;
    if (r->undo && !t->has_volume)
        return err_set(err, E_NOT_FOUND, "%s/%s has no volume, so there is nothing to undo", ns,
                       r->words[0]);
    if (!t->exists)
        return check_new_claim(s, &r->claim, ns, err);
    if (volume_check_same_size(claim, r->claim.size, err) < 0)
        return -E_CONFLICT;
    note_ignored(t, "--node", r->claim.node && t->has_volume);
    note_ignored(t, "--size", r->claim.size);
    note_ignored(t, "--storage-class", r->claim.class_name);
    return 0;
}

/* ---- the claims that a Backup selects ---- */

static void add_if_selected(void *ctx, const struct json *claim)
{
    struct search *x = ctx;
    if (!volume_backup_selects(x->session->arena, x->restore->backup, claim))
        return;
    struct target *t = add_target(x, json_path_cstr(claim, "metadata.namespace"),
                                  json_path_cstr(claim, "metadata.name"));
    if (t) {
        t->exists = true;
        t->has_volume = json_path_str(claim, "spec.volumeName").n > 0;
    }
}

/* ns: NULL for all. */
static int search_namespace(struct search *x, const char *ns, struct err *err)
{
    const char *path =
        ns ? session_path(x->session, "/api/v1/namespaces/", ns, "/persistentvolumeclaims")
           : "/api/v1/persistentvolumeclaims";
    return session_each(x->session, path, true, add_if_selected, x, err);
}

static int explain_no_claims(const struct restore *r, struct err *err)
{
    const char *ns = r->claim.ns;
    if (!json_path(r->backup, "spec.volumes"))
        return err_set(err, E_NOT_FOUND, "the Backup %s has no spec.volumes", r->backup_name);
    if (ns && !volume_backup_has_namespace(r->backup, str_of(ns)))
        return err_set(err, E_NOT_FOUND,
                       "the namespace %s is not in spec.volumes.namespaces of the Backup %s: "
                       "check --namespace",
                       ns, r->backup_name);
    const bool has_selector = json_path(r->backup, "spec.volumes.selector");
    return err_set(err, E_NOT_FOUND, "the Backup %s selects no claim%s%s: check %s%s",
                   r->backup_name, ns ? " in the namespace " : "", ns ? ns : "",
                   ns ? "--namespace, and " : "",
                   has_selector ? "the claims' labels against its spec.volumes.selector"
                                : "that the claims exist");
}

static int find_selected(struct search *x, struct err *err)
{
    const struct restore *r = x->restore;
    const struct json *volumes = json_path(r->backup, "spec.volumes");
    const struct json *namespaces = json_get(volumes, "namespaces");
    int rc = 0;
    if (volumes && !json_count(namespaces))
        rc = search_namespace(x, r->claim.ns, err);
    for (const struct json *ns = json_first(namespaces); ns && rc == 0; ns = ns->next)
        if (!r->claim.ns || cstr_eq(json_cstr(ns), r->claim.ns))
            rc = search_namespace(x, json_cstr(ns), err);
    if (rc == 0 && !r->count)
        return explain_no_claims(r, err);
    return rc;
}

/* ---- the claims of the last --all ---- */

/* Keeps only the restores of the newest set. */
static void add_if_in_last_set(void *ctx, const struct json *restore)
{
    struct search *x = ctx;
    struct restore *r = x->restore;
    struct arena *a = x->session->arena;
    const struct str set = storage_annotation(restore, RESTORE_SET);
    const int order = str_cmp(set, str_of(r->set ? r->set : ""));
    if (!set.n || order < 0)
        return;
    if (order > 0) {
        r->set = arena_strndup(a, set.p, set.n);
        r->count = 0;
        x->end = &r->targets;
        x->neighbors = json_new(a, JSON_ARRAY);
    }
    for (struct str rest = storage_annotation(restore, RESTORE_NEIGHBORS), key;
         rest.n && str_split(&rest, ' ', &key);)
        json_append(a, x->neighbors, json_new_str(a, key));
    struct target *t = add_target(x, json_path_cstr(restore, "metadata.namespace"),
                                  json_path_cstr(restore, "metadata.name"));
    if (t)
        t->exists = t->has_volume = true;
}

/* What its node keeps may be of another restore, so the owner has to decide. */
static int add_lost_member(struct search *x, struct str key)
{
    struct arena *a = x->session->arena;
    const char *only = x->restore->claim.ns;
    struct str ns;
    if (!str_split(&key, '/', &ns) || !key.n || (only && !str_is(ns, only)))
        return 0;
    const char *ns_text = arena_str(a, ns).p, *name = arena_str(a, key).p;
    struct target *t = ns_text && name ? add_target(x, ns_text, name) : NULL;
    if (!t)
        return -E_NOMEM;
    t->exists = t->has_volume = true;
    t->state = TARGET_FAILED;
    struct json *other = NULL;
    struct err ignored = {0}; /* then its node is asked */
    t->is_lost =
        session_get(x->session, volume_restore_path(a, t->ns, t->name), &other, &ignored) < 0 ||
        !volume_backup_has_phase(json_get(other, "status"), "Succeeded");
    t->why =
        str_cmp(json_path_str(other, "metadata.creationTimestamp"), str_of(x->restore->set)) < 0
            ? "that --all has not restored it, so there is nothing to undo"
            : "it has had another restore or an undo since, so nothing of that --all can be undone";
    return 0;
}

static int add_lost_members(struct search *x, struct err *err)
{
    struct map known = {0};
    int rc = 0;
    for (const struct target *t = x->restore->targets; t && rc >= 0; t = t->next)
        rc = map_set(&known, key_of(x->session->arena, t->ns, t->name), x, NULL);
    for (const struct json *n = json_first(x->neighbors); n && rc >= 0; n = n->next)
        if (!map_get(&known, json_str(n)) && (rc = map_set(&known, json_str(n), x, NULL)) >= 0)
            rc = add_lost_member(x, json_str(n));
    map_done(&known, NULL);
    return rc < 0 ? err_set(err, E_NOMEM, "out of memory") : 0;
}

static int find_last_set(struct search *x, struct err *err)
{
    struct session *s = x->session;
    const char *ns = x->restore->claim.ns;
    const char *path = ns ? volume_restore_path(s->arena, ns, NULL) : MACHINE_API "/volumerestores";
    const int rc = session_each(s, path, true, add_if_in_last_set, x, err);
    if (rc == 0 && !x->restore->count)
        return err_set(err, E_NOT_FOUND,
                       "no VolumeRestore of an earlier --all exists%s%s: name a claim instead",
                       ns ? " in the namespace " : "", ns ? ns : "");
    return rc < 0 ? rc : add_lost_members(x, err);
}

/* ---- what an earlier run has left ---- */

static bool is_of_this_command(struct arena *a, const struct restore *r, const struct json *restore)
{
    const struct str text = storage_annotation(restore, RESTORE_REQUESTED_SPEC);
    struct json *requested;
    if (json_equal(json_get(restore, "spec"), r->spec))
        return true;
    return json_parse(a, text, NULL, &requested, NULL) == 0 && json_equal(requested, r->spec);
}

/* The set of the target's restore, if this --all may resume it instead of r->set; otherwise "". */
static struct str set_to_resume(const struct session *s, const struct restore *r,
                                const struct target *t)
{
    const struct str set = storage_annotation(t->restore, RESTORE_SET);
    const struct str ns = storage_annotation(t->restore, RESTORE_SET_NAMESPACE);
    const bool fits = r->all && str_is(ns, r->claim.ns ? r->claim.ns : "") &&
                      time_text_ms(set, INT64_MAX) <= s->server_time_ms &&
                      str_cmp(set, str_of(r->set ? r->set : "")) > 0;
    return fits ? set : STR("");
}

static int find_restore(struct session *s, struct restore *r, struct target *t, struct err *err)
{
    struct json *restore;
    const int rc = session_get(s, volume_restore_path(s->arena, t->ns, t->name), &restore, err);
    if (rc < 0)
        return rc == -E_NOT_FOUND ? 0 : rc;
    t->restore = restore;
    if (volume_backup_has_phase(json_get(restore, "status"), "Succeeded"))
        return 0;
    if (!is_of_this_command(s->arena, r, restore))
        return volume_restore_conflict(t->ns, t->name, err);
    const struct str ns = storage_annotation(restore, RESTORE_SET_NAMESPACE);
    if (r->all && !r->undo && storage_annotation(restore, RESTORE_SET).n &&
        !str_is(ns, r->claim.ns ? r->claim.ns : ""))
        return err_set(err, E_EXISTS,
                       "an --all %s --namespace%s" STR_FMT " is still restoring %s/%s: repeat that "
                       "command to finish it, or delete its unfinished VolumeRestores",
                       ns.n ? "with" : "without", ns.n ? " " : "", STR_ARG(ns), t->ns, t->name);
    t->state = TARGET_RESUMED;
    const struct str set = set_to_resume(s, r, t);
    if (set.n) {
        r->set = set.p;
        r->set_from = t;
    }
    return 0;
}

/* claims: NAMESPACE/NAME -> target. */
static bool has_left_out(const struct map *claims, const struct json *restore)
{
    const struct str set = storage_annotation(restore, RESTORE_SET);
    for (struct str rest = storage_annotation(restore, RESTORE_LEFT_OUT), key;
         rest.n && str_split(&rest, ' ', &key);) {
        const struct target *t = map_get(claims, key);
        if (t && !str_eq(storage_annotation(t->restore, RESTORE_SET), set) &&
            str_cmp(json_path_str(t->restore, "metadata.creationTimestamp"), set) <= 0)
            return true;
    }
    return false;
}

/* After mark_done. What still has the set is its undo. */
static void keep_later_restores(struct restore *r)
{
    for (struct target *t = r->targets; t; t = t->next) {
        if (t->state != TARGET_OPEN ||
            (!str_is(storage_annotation(t->restore, RESTORE_SET), r->set) &&
             str_cmp(json_path_str(t->restore, "metadata.creationTimestamp"), str_of(r->set)) <= 0))
            continue;
        t->state = TARGET_DONE;
        t->why = "it has had another restore or an undo since the --all that is resumed";
    }
}

/* For a set whose restores have all succeeded. */
static int find_partial_set(struct session *s, struct restore *r, struct err *err)
{
    struct map claims = {0};
    int rc = 0;
    for (struct target *t = r->targets; t && rc >= 0; t = t->next)
        rc = map_set(&claims, key_of(s->arena, t->ns, t->name), t, NULL);
    for (const struct target *t = r->targets; t && rc >= 0; t = t->next) {
        const struct str set = set_to_resume(s, r, t);
        if (set.n && s->server_time_ms - time_text_ms(set, 0) < RESUME_MS &&
            is_of_this_command(s->arena, r, t->restore) && has_left_out(&claims, t->restore)) {
            r->set = set.p;
            r->set_from = t;
        }
    }
    map_done(&claims, NULL);
    return rc < 0 ? err_set(err, E_NOMEM, "out of memory") : 0;
}

/* A second restore would replace what the first one keeps for an undo. */
static void mark_done(struct arena *a, struct restore *r)
{
    for (struct target *t = r->targets; t; t = t->next)
        if (t->state == TARGET_OPEN &&
            str_is(storage_annotation(t->restore, RESTORE_SET), r->set) &&
            is_of_this_command(a, r, t->restore))
            t->state = TARGET_DONE;
}

static int recall_group(struct arena *a, const struct map *open, const struct target *done)
{
    for (struct str rest = storage_annotation(done->restore, RESTORE_GROUP_SNAPSHOTS), word, name;
         rest.n && str_split(&rest, ' ', &word) && str_split(&word, '=', &name);) {
        struct target *t =
            map_get(open, str_of(arena_printf(a, "%s/" STR_FMT, done->ns, STR_ARG(name))));
        if (t && str_split(&word, ':', &t->snapshot))
            t->reason = word;
    }
    return a->failed ? -E_NOMEM : 0;
}

/* A backup that was under way then may have finished since, so a time would not select the same. */
static int recall_snapshots(struct arena *a, const struct restore *r, struct err *err)
{
    struct map open = {0};
    int rc = 0;
    for (struct target *t = r->targets; t && rc >= 0; t = t->next)
        if (t->state == TARGET_OPEN)
            rc = map_set(&open, key_of(a, t->ns, t->name), t, NULL);
    for (const struct target *t = r->targets; t && rc >= 0; t = t->next)
        if (t->state != TARGET_OPEN && str_is(storage_annotation(t->restore, RESTORE_SET), r->set))
            rc = recall_group(a, &open, t);
    map_done(&open, NULL);
    return rc < 0 ? err_set(err, E_NOMEM, "out of memory") : 0;
}

int restore_find_targets(struct session *s, struct restore *r, struct err *err)
{
    struct search x = {.session = s, .restore = r, .end = &r->targets};
    int rc = r->undo ? 0 : load_backup(s, r, err);
    if (rc < 0)
        return rc;
    if (!r->all)
        rc = find_named(&x, err);
    else if (r->undo)
        rc = find_last_set(&x, err);
    else
        rc = find_selected(&x, err);
    if (s->arena->failed)
        return err_set(err, E_NOMEM, "out of memory");
    for (struct target *t = r->targets; t && rc == 0; t = t->next)
        if (t->state == TARGET_OPEN)
            rc = find_restore(s, r, t, err);
    if (rc == 0 && r->all && !r->set)
        rc = find_partial_set(s, r, err);
    if (rc < 0 || !r->set)
        return rc;
    mark_done(s->arena, r);
    if (r->set_from && !r->undo)
        keep_later_restores(r);
    return recall_snapshots(s->arena, r, err);
}
