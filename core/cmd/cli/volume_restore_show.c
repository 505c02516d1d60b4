/* What `keelson volume restore` says before and after it acts. See volume_restore_int.h. */
#include "cmd/cli/volume_restore_int.h"
#include "kube/volume/volume_backup.h"
#include "lib/base/limits.h"

static const char *part_of(const struct json *object)
{
    return json_path_str(object, "path").n ? json_path_cstr(object, "path") : "all files";
}

static void show_point(const struct restore *r, const struct target *t, const struct json *point,
                       FILE *to)
{
    const char *snapshot = json_path_cstr(point, "snapshot");
    const char *of = r->source ? " of " : "", *source = r->source ? r->source : "";
    if (t->has_volume)
        terminal_line(to, "%s/%s: snapshot %.*s%s%s replaces %s.", t->ns, t->name,
                      POINT_SHORT_ID_DIGITS, snapshot, of, source, part_of(r->spec));
    else
        terminal_line(to, "%s/%s: a new volume gets %s from snapshot %.*s%s%s.", t->ns, t->name,
                      part_of(r->spec), POINT_SHORT_ID_DIGITS, snapshot, of, source);
    terminal_line(to, "  It is from the run %s of the Backup %s, and was read at %s on %s.",
                  json_path_cstr(point, "time"), json_path_cstr(point, "backupName"),
                  json_path_cstr(point, "readTime"), json_path_cstr(point, "node"));
    if (json_path_bool(point, "incomplete", false))
        terminal_line(to, "  Warning: it is incomplete, because some files were unreadable.");
}

void restore_show_damage(const struct restore *r, const struct target *t, FILE *to)
{
    const char *node = json_path_cstr(t->query.job, "status.point.node");
    for (const struct json *e = json_first(json_path(r->backup, "status.volumes.repositories")); e;
         e = e->next)
        if (json_path_bool(e, "damaged", false) && str_is(json_path_str(e, "node"), node))
            terminal_line(to,
                          "  Warning: the repository of %s is damaged. If this point lacks data, "
                          "choose another with --snapshot: keelson volume points lists them.",
                          node);
}

/* The time of a resumed --all may come from another namespace, whose users can write it. */
static void warn_if_passed_over(const struct restore *r, const struct target *t, FILE *to)
{
    const struct str run = json_path_str(t->query.job, "status.point.time");
    if (r->set_from && !r->time && str_cmp(t->query.last_run, run) > 0)
        terminal_line(to,
                      "  Warning: its newer run " STR_FMT
                      " is passed over, because this resumes an earlier --all. To get that run, "
                      "name the claim.",
                      STR_ARG(t->query.last_run));
}

static void show_restore(struct arena *a, const struct restore *r, const struct target *t, FILE *to)
{
    const struct json *status = json_get(t->query.job, "status");
    const struct json *point = json_get(status, "point");
    const enum point_origin origin = point_query_origin(&t->query, r->backup, point);
    show_point(r, t, point, to);
    point_query_warn(&t->query, r->backup, restore_entry(a, r, t), "  ", to);
    warn_if_passed_over(r, t, to);
    restore_show_damage(r, t, to);
    if (origin == POINT_OF_PREDECESSOR)
        terminal_line(to, "  It was made by a cluster that this one was restored from.");
    if (origin == POINT_OF_OTHER_CLUSTER)
        terminal_line(to, "  Warning: it was made by another cluster, with the ID %s.",
                      json_path_cstr(point, "cluster"));
    if (str_cmp(json_path_str(point, "time"), t->newest_run) < 0)
        terminal_line(to,
                      "  Warning: a claim that may share a pod with it has the later run " STR_FMT
                      ". For one run of both, if they have it: --time " STR_FMT,
                      STR_ARG(t->newest_run), STR_ARG(t->oldest_run));
    if (!t->has_volume)
        return;
    if (!r->source && json_path_str(point, "volumeName").n &&
        !json_equal(json_get(point, "volumeName"), json_path(t->query.job, "spec.volumeName")))
        terminal_line(to, "  It is of an earlier volume of this claim, %s.",
                      json_path_cstr(point, "volumeName"));
    if (json_get(status, "replaced"))
        terminal_line(to,
                      "  The restore of %s can no longer be undone once this one has needed its "
                      "space, or has succeeded.",
                      json_path_cstr(status, "replaced.time"));
    if (json_get(status, "undoLimitBytes"))
        terminal_line(to,
                      "  This can be undone for a day, but only if the backup has at most %lldMi.",
                      (long long)(json_path_i64(status, "undoLimitBytes", 0) >> 20));
    else if (json_path_bool(status, "undoable", false))
        terminal_line(to, "  This can be undone for a day.");
    else
        terminal_line(to, "  Warning: this cannot be undone, because the node lacks the space to "
                          "keep the present data.");
}

static void show_undo(const struct target *t, FILE *to)
{
    const struct json *replaced = json_path(t->query.job, "status.replaced");
    terminal_line(to, "%s/%s: the data from before the restore of %s replaces %s.", t->ns, t->name,
                  json_path_cstr(replaced, "time"), part_of(replaced));
    terminal_line(to, "  The present data is kept for a day in turn.");
}

static void show_resumed(const struct restore *r, const struct target *t, FILE *to)
{
    const struct json *point = json_path(t->restore, "status.point");
    const char *snapshot = json_path_cstr(t->restore, "spec.snapshot");
    terminal_line(to, "%s/%s: this resumes the %s that began at %s.", t->ns, t->name,
                  r->undo ? "undo" : "restore",
                  json_path_cstr(t->restore, "metadata.creationTimestamp"));
    if (point)
        show_point(r, t, point, to);
    else if (snapshot[0])
        terminal_line(to, "  It restores snapshot %.*s.", POINT_SHORT_ID_DIGITS, snapshot);
}

static void show_unknown(struct arena *a, const struct restore *r, const struct target *t, FILE *to)
{
    terminal_line(to, "%s/%s: cannot show the point: %s", t->ns, t->name, t->why);
    if (!r->undo && !r->all && !json_get(restore_entry(a, r, t), "time"))
        terminal_line(
            to, "Warning: the Backup %s lists no backup of that claim, so the restore may fail.",
            r->backup_name);
}

/* The command creates a claim without labels. */
static void warn_if_unselected(struct arena *a, const struct restore *r, const struct target *t,
                               FILE *to)
{
    struct json *claim = json_new(a, JSON_OBJECT);
    json_set_path(a, claim, "metadata.namespace", json_new_cstr(a, t->ns));
    if (!volume_backup_has_namespace(r->backup, str_of(t->ns)))
        terminal_line(to,
                      "  Warning: the Backup %s will not back up the new claim until you add %s "
                      "to its spec.volumes.namespaces.",
                      r->backup_name, t->ns);
    else if (!volume_backup_selects(a, r->backup, claim))
        terminal_line(to,
                      "  Warning: the Backup %s will not back up the new claim until it has the "
                      "labels of spec.volumes.selector: kubectl label pvc %s --namespace %s "
                      "KEY=VALUE",
                      r->backup_name, t->name, t->ns);
}

static void show_target(struct arena *a, const struct restore *r, const struct target *t, FILE *to)
{
    if (t->state == TARGET_RESOLVED && r->undo)
        show_undo(t, to);
    else if (t->state == TARGET_RESOLVED)
        show_restore(a, r, t, to);
    else if (t->state == TARGET_RESUMED)
        show_resumed(r, t, to);
    else if (t->state == TARGET_UNKNOWN)
        show_unknown(a, r, t, to);
    else if (t->state == TARGET_DONE && t->why)
        terminal_line(to, "Warning: %s/%s is left as it is: %s. To restore it again, name it.",
                      t->ns, t->name, t->why);
    else if (t->state == TARGET_DONE)
        terminal_line(to, "%s/%s: an earlier run of this command has finished it.%s", t->ns,
                      t->name, r->undo ? "" : " To restore it again, name it.");
    if (!t->exists)
        warn_if_unselected(a, r, t, to);
    if (!t->exists && !restore_entry(a, r, t))
        terminal_line(to, "  Warning: the Backup's status does not tell whether the volume "
                          "was encrypted. The new one is encrypted only if its class says so.");
}

/* The claims that are left out come last, next to the question. */
void restore_show(struct session *s, const struct restore *r, FILE *to)
{
    if (r->set_from)
        terminal_line(
            to, "Warning: this resumes the --all of %s, which the VolumeRestore %s/%s records.",
            r->set, r->set_from->ns, r->set_from->name);
    for (const struct target *t = r->targets; t; t = t->next)
        show_target(s->arena, r, t, to);
    for (const struct target *t = r->targets; t; t = t->next)
        if (t->state == TARGET_FAILED || t->state == TARGET_NO_BACKUP)
            terminal_line(to, "%s/%s is left as it is: %s", t->ns, t->name, t->why);
}

/* ---- the commands that cancel and undo it ---- */

/* By phase, because a claim may finish before the owner cancels, and --all --undo then needs its
 * VolumeRestore. */
void restore_show_cancel(const struct restore *r, const struct target *t)
{
    if (r->all && t->query.state == POINT_QUERY_UNSUPPORTED) { /* 0.4.0 has no such selector */
        terminal_line(stderr,
                      "The restores go on if you interrupt this. To cancel them, delete each "
                      "unfinished one of: kubectl get volumerestores --all-namespaces");
        return;
    }
    if (!r->all) {
        terminal_line(stderr,
                      "The restore goes on if you interrupt this. To cancel it: kubectl delete "
                      "volumerestore %s --namespace %s",
                      t->name, t->ns);
        return;
    }
    terminal_line(
        stderr,
        "The restores go on if you interrupt this. To cancel all unfinished %s%s: kubectl "
        "delete volumerestores --field-selector spec.backupName=%s,status.phase!=Succeeded %s%s",
        r->undo ? "undos" : "restores from ", r->undo ? "" : r->backup_name,
        r->undo ? "" : r->backup_name, r->claim.ns ? "--namespace " : "--all-namespaces",
        r->claim.ns ? r->claim.ns : "");
    if (!r->undo)
        terminal_line(stderr,
                      "Claims that have finished by then stay replaced until you run: keelson "
                      "volume restore --all --undo%s%s",
                      r->claim.ns ? " --namespace " : "", r->claim.ns ? r->claim.ns : "");
}

/* Quoted for a shell. */
static void add_flag(struct buf *out, const char *name, const char *value)
{
    static const char plain[] =
        "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789@%+=:,./_-";
    if (!value || !value[0])
        return;
    const char *quote = value[strspn(value, plain)] ? "'" : "";
    buf_printf(out, " %s %s", name, quote);
    for (const char *c = value; *c; c++)
        if (*c == '\'')
            buf_puts(out, "'\\''");
        else
            buf_append(out, c, 1);
    buf_puts(out, quote);
}

static bool can_be_undone(const struct restore *r, const struct target *t)
{
    if (t->state == TARGET_RESUMED || t->state == TARGET_DONE)
        return r->undo || json_path(t->restore, "spec.snapshot");
    return t->state == TARGET_RESOLVED && t->has_volume &&
           (r->undo || json_path_bool(t->query.job, "status.undoable", false));
}

void restore_show_undo(struct session *s, const struct restore *r)
{
    const struct target *t = r->targets;
    while (t && !can_be_undone(r, t))
        t = t->next;
    if (!t || (r->all && r->undo))
        return;
    CLEANUP_BUF struct buf flags = {0};
    buf_init(&flags, LIMIT_BODY_BYTES);
    add_flag(&flags, "--namespace", r->all ? r->claim.ns : t->ns);
    add_flag(&flags, "--kubeconfig", s->flags.kubeconfig);
    add_flag(&flags, "--context", s->flags.context);
    add_flag(&flags, "--cluster", s->flags.cluster);
    add_flag(&flags, "--user", s->flags.user);
    add_flag(&flags, "--server", s->flags.server);
    if (!flags.failed)
        terminal_line(stderr, "To undo this within a day: keelson volume restore %s --undo%s",
                      r->all ? "--all" : t->name, buf_cstr(&flags));
}
