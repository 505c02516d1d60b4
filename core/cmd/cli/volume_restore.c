/* `keelson volume restore`: creates VolumeRestores, and waits for them. See volume_restore_int.h.
 */
#include "kube/object_restore/volume_restore.h"
#include "cmd/cli/commands.h"
#include "cmd/cli/volume_restore_int.h"
#include "kube/volume/volume_backup.h"
#include "lib/base/limits.h"
#include "lib/codec/time.h"

enum {
    NEIGHBORS_EACH_WAY = 32,
    GROUP_COPIES = 32, /* of RESTORE_GROUP_SNAPSHOTS, since the owner may delete a VolumeRestore */
    GROUP_ID_DIGITS = 16,
    GROUP_BYTES = 96 * 1024, /* the API allows 256 KiB for all annotations */
    LEFT_OUT_MAX = 32,
};

/* An older server would drop spec.snapshot, and restore the newest backup. */
static int send_request(void *ctx, const char *method, const char *path, const struct json *body,
                        struct json **ret_object, struct err *err)
{
    const struct session_request r = {
        .method = method,
        .path = body ? session_path(ctx, path, "", "?fieldValidation=Strict") : path,
        .object = body};
    return session_request(ctx, &r, ret_object, err);
}

static int delete_restore(struct session *s, const struct target *t, struct err *err)
{
    return send_request(s, "DELETE", volume_restore_path(s->arena, t->ns, t->name), NULL, NULL,
                        err);
}

static bool is_left_out(const struct target *t)
{
    return t->state == TARGET_FAILED || t->state == TARGET_NO_BACKUP;
}

static void list_neighbors(const struct restore *r, const struct target *of, struct buf *out)
{
    size_t position = 0, i = 0;
    for (const struct target *t = r->targets; t != of; t = t->next)
        position += !is_left_out(t);
    for (const struct target *t = r->targets; t && i <= position + NEIGHBORS_EACH_WAY;
         t = t->next) {
        if (is_left_out(t))
            continue;
        if (t != of && i + NEIGHBORS_EACH_WAY >= position)
            buf_printf(out, "%s%s/%s", buf_len(out) ? " " : "", t->ns, t->name);
        i++;
    }
}

static void list_group(const struct restore *r, const struct target *of, struct buf *out)
{
    size_t position = 0;
    for (const struct target *t = r->targets; t != of; t = t->next)
        position += t->group == of->group && t->state == TARGET_RESOLVED;
    if (!r->all || position >= GROUP_COPIES)
        return;
    for (const struct target *t = r->targets; t && buf_len(out) < GROUP_BYTES; t = t->next) {
        const char *id = json_path_cstr(t->query.job, "status.point.snapshot");
        const char *reason = json_path_cstr(t->query.job, "status.reason");
        if (t->group == of->group && t->state == TARGET_RESOLVED && id[0])
            buf_printf(out, "%s%s=%.*s%s%s", buf_len(out) ? " " : "", t->name, GROUP_ID_DIGITS, id,
                       reason[0] ? ":" : "", reason);
    }
}

static void list_left_out(const struct restore *r, struct buf *out)
{
    size_t count = 0;
    for (const struct target *t = r->targets; t && !r->undo; t = t->next)
        if (t->state == TARGET_FAILED && count++ < LEFT_OUT_MAX)
            buf_printf(out, "%s%s/%s", buf_len(out) ? " " : "", t->ns, t->name);
}

/* It names the point that was shown, so no later backup takes its place. An ID alone would pass for
 * the owner's choice, so it has the point's reason too. */
static int create_restore(struct session *s, const struct restore *r, const struct target *t,
                          struct err *err)
{
    struct arena *a = s->arena;
    const struct volume_restore_api api = {a, send_request, s};
    const struct json *point = json_path(t->query.job, "status.point");
    struct json *spec = json_clone(a, r->spec), *annotations = json_new(a, JSON_OBJECT);
    CLEANUP_BUF struct buf requested = {0};
    CLEANUP_BUF struct buf neighbors = {0};
    CLEANUP_BUF struct buf group = {0};
    CLEANUP_BUF struct buf left_out = {0};
    buf_init(&left_out, LIMIT_BODY_BYTES);
    buf_init(&requested, LIMIT_BODY_BYTES);
    buf_init(&neighbors, LIMIT_BODY_BYTES);
    buf_init(&group, LIMIT_BODY_BYTES);
    list_neighbors(r, t, &neighbors);
    list_group(r, t, &group);
    list_left_out(r, &left_out);
    json_write(&requested, r->spec);
    if (requested.failed || neighbors.failed || group.failed || left_out.failed)
        return err_set(err, E_NOMEM, "out of memory");
    if (point) {
        json_remove(spec, "time");
        json_set_str(a, spec, "snapshot", json_path_str(point, "snapshot"));
        json_set_path(a, spec, "source.node", json_new_str(a, json_path_str(point, "node")));
    }
    if (json_path_str(t->query.job, "status.reason").n)
        json_set_str(a, spec, "reason", json_path_str(t->query.job, "status.reason"));
    json_set_str(a, annotations, RESTORE_REQUESTED_SPEC, buf_str(&requested));
    if (r->set)
        json_set_cstr(a, annotations, RESTORE_SET, r->set);
    if (r->set && r->claim.ns)
        json_set_cstr(a, annotations, RESTORE_SET_NAMESPACE, r->claim.ns);
    if (buf_len(&neighbors))
        json_set_str(a, annotations, RESTORE_NEIGHBORS, buf_str(&neighbors));
    if (buf_len(&group))
        json_set_str(a, annotations, RESTORE_GROUP_SNAPSHOTS, buf_str(&group));
    if (buf_len(&left_out))
        json_set_str(a, annotations, RESTORE_LEFT_OUT, buf_str(&left_out));
    return volume_restore_create(&api, t->ns, t->name, spec, annotations, err);
}

struct waiting {
    const struct restore *restore;
    const struct target *target;
    bool told; /* how to cancel */
};

static int check_restored(struct session *s, void *ctx, struct err *err)
{
    struct waiting *w = ctx;
    const struct target *t = w->target;
    struct json *restore;
    const int rc = session_get(s, volume_restore_path(s->arena, t->ns, t->name), &restore, err);
    if (rc < 0)
        return rc;
    const struct json *status = json_get(restore, "status");
    const char *message = json_path_cstr(status, "message");
    if (volume_backup_has_phase(status, "Failed"))
        return err_set(err, E_GONE, "%s/%s: %s", t->ns, t->name, message);
    if (!volume_backup_has_phase(status, "Succeeded")) {
        if (message[0] && volume_backup_has_phase(status, "Pending") && !w->told) {
            progress_clear(&s->progress);
            restore_show_cancel(w->restore, t);
            w->told = true;
        }
        progress_update(&s->progress, "%s/%s: %s", t->ns, t->name,
                        message[0] ? message : "pending");
        return 0;
    }
    progress_clear(&s->progress);
    const char *path = json_path_cstr(restore, "spec.path");
    if (json_path_bool(restore, "spec.undo", false))
        terminal_line(stdout, "Undid the last restore of %s/%s.", t->ns, t->name);
    else
        terminal_line(stdout, "Restored %s%s%s/%s as of %s.", path, path[0] ? " of " : "", t->ns,
                      t->name, json_path_cstr(status, "time"));
    if (message[0])
        terminal_line(stderr, "Warning: %s.", message);
    return 1;
}

/* After a failure, pods get an old volume back. A new one has no data, so it stays held. So does
 * one of --all: its pod may have others that are restored, and the next run must not repeat those.
 */
static int await(struct session *s, struct waiting *w, struct target *t, struct err *err)
{
    const struct restore *r = w->restore;
    w->target = t;
    const int rc = session_wait(s, 0, check_restored, w, err);
    struct err why = {0};
    if (rc == -E_GONE &&
        (r->all || !t->has_volume || t->state == TARGET_RESUMED || delete_restore(s, t, &why) < 0))
        terminal_line(stderr,
                      "The restore is retried, and no new pod gets the claim, until you run: "
                      "kubectl delete volumerestore %s --namespace %s",
                      t->name, t->ns);
    if (rc == -E_GONE)
        restore_show_damage(r, t, stderr);
    if (rc < 0)
        t->state = TARGET_FAILED;
    if (rc == -E_UNAVAILABLE)
        return err_wrap(err, rc, "the VolumeRestore %s/%s goes on when the API returns", t->ns,
                        t->name);
    return rc;
}

static size_t count_in(const struct restore *r, enum target_state state)
{
    size_t count = 0;
    for (const struct target *t = r->targets; t; t = t->next)
        count += t->state == state;
    return count;
}

static bool is_new(const struct target *t)
{
    return t->state == TARGET_RESOLVED || t->state == TARGET_UNKNOWN;
}

/* The summary is printed also with --yes and --dry-run, which ask nothing. */
static int confirm(const struct restore *r, const char *summary, struct err *err)
{
    if (!summary)
        return err_set(err, E_NOMEM, "out of memory");
    if (!r->yes && !r->dry_run)
        return terminal_confirm(false, NULL, err, "%s", summary);
    terminal_line(r->dry_run ? stdout : stderr, "%s", summary);
    return 0;
}

static int finish_dry_run(const struct restore *r, struct err *err)
{
    if (count_in(r, TARGET_UNKNOWN))
        return err_set(err, E_UNSUPPORTED, "cannot show what would be restored");
    terminal_line(stdout, "Nothing was changed (dry run).");
    return 0;
}

static const char *replaced_part(const struct restore *r, const struct target *t)
{
    const struct json *part = r->undo ? json_path(t->query.job, "status.replaced") : r->spec;
    if (r->undo && !part)
        return "the restored files";
    return json_path_str(part, "path").n ? json_path_cstr(part, "path") : "all files";
}

/* The VolumeRestore comes first, so that no pod gets a new claim while it is empty. */
static int restore_one(struct session *s, struct restore *r, struct err *err)
{
    struct target *t = r->targets;
    struct err ignored = {0};
    int rc = 0;
    if (!r->undo && json_path_bool(t->query.job, "status.missing", false))
        point_query_warn(&t->query, r->backup, restore_entry(s->arena, r, t), "", stderr);
    if (t->state == TARGET_FAILED)
        return err_set(err, E_GONE, "%s/%s: %s", t->ns, t->name, t->why);
    restore_show(s, r, r->dry_run ? stdout : stderr);
    if (t->has_volume)
        rc = confirm(r,
                     arena_printf(s->arena, "This replaces %s of %s/%s.", replaced_part(r, t),
                                  t->ns, t->name),
                     err);
    if (rc < 0 || r->dry_run)
        return rc < 0 ? rc : finish_dry_run(r, err);
    if (is_new(t) && (rc = create_restore(s, r, t, err)) < 0)
        return rc;
    r->claim.encrypted = json_path_bool(restore_entry(s->arena, r, t), "encrypted", false);
    if ((rc = volume_provision(s, t->name, &r->claim, err)) < 0) {
        if (is_new(t))
            (void)!delete_restore(s, t, &ignored);
        return rc;
    }
    if ((rc = await(s, &(struct waiting){.restore = r}, t, err)) == 0)
        restore_show_undo(s, r);
    return rc;
}

static int run_all(struct session *s, const struct restore *r, struct err *err)
{
    const bool is_partial = !r->undo && count_in(r, TARGET_FAILED);
    struct waiting waiting = {.restore = r};
    int rc = 0;
    for (const struct target *t = r->targets; t && rc == 0; t = t->next)
        if (is_new(t))
            rc = create_restore(s, r, t, err);
    if (rc < 0)
        return rc;
    for (struct target *t = r->targets; t; t = t->next) {
        struct err why = {0};
        if (!is_left_out(t) && t->state != TARGET_DONE && await(s, &waiting, t, &why) < 0)
            terminal_line(stderr, "%s", why.text);
    }
    restore_show_undo(s, r);
    if (is_partial)
        terminal_line(stderr,
                      "Until a day after %s, the same command restores only the claims that are "
                      "left, as of that time.",
                      r->set);
    return 0;
}

static int restore_all(struct session *s, const struct restore *r, struct err *err)
{
    const size_t count = r->count - count_in(r, TARGET_NO_BACKUP);
    const size_t due = count - count_in(r, TARGET_FAILED) - count_in(r, TARGET_DONE);
    int rc = 0;
    restore_show(s, r, r->dry_run ? stdout : stderr);
    if (!count)
        return err_set(err, E_NOT_FOUND, "none of that Backup's claims has a backup");
    if (r->undo && !due && count_in(r, TARGET_DONE))
        return err_set(err, E_CONFLICT,
                       "nothing was changed, because the last --all is already undone. To get a "
                       "claim's restored data back: keelson volume restore CLAIM --undo");
    if (due)
        rc = confirm(r,
                     arena_printf(s->arena, "This replaces %s of %zu claim%s.",
                                  r->undo ? "the restored files" : "all files", due,
                                  due == 1 ? "" : "s"),
                     err);
    if (rc == 0)
        rc = r->dry_run ? finish_dry_run(r, err) : run_all(s, r, err);
    if (rc < 0 || !count_in(r, TARGET_FAILED))
        return rc;
    return err_set(err, E_IO, "%zu of %zu claim%s %s %s", count_in(r, TARGET_FAILED), count,
                   count == 1 ? "" : "s",
                   r->dry_run   ? "would not be"
                   : count == 1 ? "was not"
                                : "were not",
                   r->undo ? "undone" : "restored");
}

static int describe(struct arena *a, struct restore *r, struct err *err)
{
    const char *slash = r->source ? strchr(r->source, '/') : NULL;
    char time[TIME_TEXT];
    int64_t time_us;
    r->spec = json_new(a, JSON_OBJECT);
    if (r->undo)
        json_set_bool(a, r->spec, "undo", true);
    else
        json_set_cstr(a, r->spec, "backupName", r->backup_name);
    struct str path = str_of(r->path ? r->path : "");
    while (path.n > 1 && str_ends(path, STR("/")))
        path.n--;
    if (r->path)
        json_set_str(a, r->spec, "path", path);
    if (r->snapshot)
        json_set_cstr(a, r->spec, "snapshot", r->snapshot);
    if (slash)
        json_set_path(a, r->spec, "source.namespace",
                      json_new_str(a, str_make(r->source, (size_t)(slash - r->source))));
    if (r->source)
        json_set_path(a, r->spec, "source.name", json_new_cstr(a, slash ? slash + 1 : r->source));
    if (r->source_node)
        json_set_path(a, r->spec, "source.node", json_new_cstr(a, r->source_node));
    if (!r->time)
        return 0;
    if (time_parse(str_of(r->time), &time_us, NULL) < 0)
        return err_set(err, E_INVALID, "--time must be like 2027-01-31T03:00:00Z");
    time_format(time_us, time);
    json_set_cstr(a, r->spec, "time", time);
    return 0;
}

/* Nonzero after a message. */
static int check_flags(const struct args *a, const struct restore *r)
{
    const bool creates = r->claim.node || r->claim.size || r->claim.class_name;
    const bool selects = r->backup_name || r->time || r->snapshot || r->source || r->source_node;
    if (r->undo && (selects || creates || r->path || !r->words[0] == !r->all))
        return args_error(a, "--undo takes either a CLAIM or --all, and no flag that selects a "
                             "backup or creates a claim");
    if (!r->undo && (!r->backup_name || !r->words[0] == !r->all))
        return args_error(a, "volume restore requires --from BACKUP, and either a CLAIM or --all");
    if (r->all && (r->path || r->source || creates))
        return args_error(a, "--all restores whole volumes into their existing claims");
    if (r->snapshot && (r->all || r->time))
        return args_error(a,
                          "--snapshot names one claim's backup, so it excludes --all and --time");
    if (r->snapshot && strlen(r->snapshot) < POINT_SHORT_ID_DIGITS)
        return args_error(a,
                          "--snapshot requires at least %d digits, as keelson volume points prints",
                          POINT_SHORT_ID_DIGITS);
    return 0;
}

int volume_restore_main(const struct args *a)
{
    static const enum flag not_empty[] = {FLAG_FROM,      FLAG_TIME, FLAG_SNAPSHOT, FLAG_PATH,
                                          FLAG_NAMESPACE, FLAG_SIZE, FLAG_NONE};
    struct restore r = {.words = {a->words[0]},
                        .backup_name = a->flags[FLAG_FROM],
                        .time = a->flags[FLAG_TIME],
                        .snapshot = a->flags[FLAG_SNAPSHOT],
                        .path = a->flags[FLAG_PATH],
                        .source = a->flags[FLAG_SOURCE],
                        .source_node = a->flags[FLAG_SOURCE_NODE],
                        .claim = {.ns = a->flags[FLAG_NAMESPACE],
                                  .node = a->flags[FLAG_NODE],
                                  .size = a->flags[FLAG_SIZE],
                                  .class_name = a->flags[FLAG_STORAGE_CLASS]},
                        .all = a->flags[FLAG_ALL],
                        .undo = a->flags[FLAG_UNDO],
                        .dry_run = a->flags[FLAG_DRY_RUN],
                        .yes = a->flags[FLAG_YES]};
    /* Scripts for 0.4.0 omit these by an empty value. */
    const char **const optional[] = {&r.source, &r.source_node, &r.claim.node, &r.claim.class_name};
    struct session s;
    struct err err = {0};
    session_init(&s, a);
    if (!args_refuse_empty(a, not_empty) || check_flags(a, &r))
        return 2;
    for (size_t i = 0; i < sizeof optional / sizeof optional[0]; i++)
        if (cstr_eq(*optional[i], ""))
            *optional[i] = NULL;
    int rc = session_open(&s, &err);
    if (rc == 0 && (rc = describe(s.arena, &r, &err)) < 0)
        rc = args_point_to_help(a->command, rc, &err);
    if (rc == 0)
        rc = restore_find_targets(&s, &r, &err);
    if (rc == 0 && (rc = restore_resolve(&s, &r, &err)) == 0)
        rc = r.all ? restore_all(&s, &r, &err) : restore_one(&s, &r, &err);
    map_done(&r.entries, NULL);
    return session_finish(&s, rc, &err);
}
