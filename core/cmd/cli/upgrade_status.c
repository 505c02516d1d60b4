/* `keelson upgrade status`, `pause`, `resume` and `cancel`, and following an upgrade. */
#include "cmd/cli/commands.h"
#include "cmd/cli/node.h"
#include "cmd/cli/upgrade.h"

static const char *phase_of(const struct json *upgrade)
{
    const char *phase = json_path_cstr(upgrade, "status.phase");
    return phase[0] ? phase : "Pending";
}

static int explain_failure(const struct json *upgrade, struct err *err)
{
    return err_set(err, E_INVALID, "the upgrade %s to %s failed: %s", object_name(upgrade),
                   json_path_cstr(upgrade, "spec.version"),
                   json_path_cstr(upgrade, "status.message"));
}

static int print_status(struct session *s, const struct json *upgrade, struct err *err);

/* ---- following ---- */

struct follower {
    const char *path;
    struct json *shown; /* the phase of each node, in the session's memory */
};

static void show_nodes(struct session *s, struct follower *f, const struct json *upgrade)
{
    for (const struct json *n = json_first(json_path(upgrade, "status.nodes")); n; n = n->next) {
        const char *name = json_path_cstr(n, "name"), *phase = json_path_cstr(n, "phase");
        const char *message = json_path_cstr(n, "message");
        if (cstr_eq(phase, "Pending") || cstr_eq(phase, json_cstr(json_get(f->shown, name))))
            continue;
        json_set_cstr(&s->memory, f->shown, name, phase);
        progress_note(&s->progress, "%s: %s%s%s", name, phase, message[0] ? ": " : "", message);
    }
}

static int check_finished(struct session *s, void *ctx, struct err *err)
{
    struct follower *f = ctx;
    struct json *upgrade;
    const int rc = session_get(s, f->path, &upgrade, err);
    if (rc < 0)
        return rc;
    const char *message = json_path_cstr(upgrade, "status.message");
    const long long done = json_path_i64(upgrade, "status.upgradedNodes", 0);
    const long long total = json_path_i64(upgrade, "status.totalNodes", 0);
    show_nodes(s, f, upgrade);
    if (s->output && upgrade_is_finished(upgrade))
        return print_status(s, upgrade, err) ?: 1;
    if (cstr_eq(phase_of(upgrade), "Failed"))
        return explain_failure(upgrade, err);
    if (!upgrade_is_finished(upgrade)) {
        progress_update(&s->progress, "%s, %lld of %lld nodes%s%s", phase_of(upgrade), done, total,
                        message[0] ? ": " : "", message);
        return 0;
    }
    progress_clear(&s->progress);
    terminal_line(stdout, "%s succeeded: %lld of %lld nodes run %s.", object_name(upgrade), done,
                  total, json_path_cstr(upgrade, "spec.version"));
    return 1;
}

int upgrade_follow(struct session *s, const char *name, int64_t timeout_ms, struct err *err)
{
    struct follower f = {.path = session_path(s, UPGRADES "/", name, ""),
                         .shown = json_new(&s->memory, JSON_OBJECT)};
    const int rc = session_wait(s, timeout_ms, check_finished, &f, err);
    return rc == -E_TIMEOUT ? err_wrap(err, rc, "the upgrade %s continues", name) : rc;
}

/* ---- the commands ---- */

struct selection {
    const char *name;           /* NULL: the current one */
    const struct json *upgrade; /* in the session's memory */
};

/* As the function of session_wait. */
static int select_upgrade(struct session *s, void *ctx, struct err *err)
{
    struct selection *wanted = ctx;
    struct json *list;
    const int rc = session_get(s, UPGRADES, &list, err);
    if (rc < 0)
        return rc;
    const struct json *found = wanted->name ? list_find(list, wanted->name) : upgrade_current(list);
    if (!found)
        return err_set(err, E_NOT_FOUND, "the cluster has no upgrade%s%s", wanted->name ? " " : "",
                       wanted->name ? wanted->name : "");
    wanted->upgrade = json_clone(&s->memory, found);
    return wanted->upgrade ? 1 : err_set(err, E_NOMEM, "out of memory");
}

static const char *text_or(const struct json *object, const char *path, const char *absent)
{
    return json_path_str(object, path).n ? json_path_cstr(object, path) : absent;
}

static void print_window(struct session *s, const struct json *upgrade)
{
    const struct json *window = json_path(upgrade, "spec.window");
    const char *days = "", *next = json_path_cstr(upgrade, "status.nextWindowTime");
    for (const struct json *d = json_first(json_get(window, "days")); d; d = d->next)
        days = arena_printf(s->arena, "%s%s%s", days, days[0] ? ", " : "", json_cstr(d)) ?: "";
    if (window)
        terminal_line(stdout, "Window: %s from %s to %s %s%s%s", days[0] ? days : "daily",
                      text_or(window, "start", "00:00"), text_or(window, "end", "00:00"),
                      text_or(window, "timeZone", "UTC"), next[0] ? "; opens at " : "", next);
}

static int print_table(struct session *s, const struct json *upgrade, struct err *err)
{
    const char *message = json_path_cstr(upgrade, "status.message");
    const char *backup = json_path_cstr(upgrade, "status.backup");
    struct terminal_table table;
    terminal_line(stdout, "%s to %s: %s%s%s", object_name(upgrade),
                  json_path_cstr(upgrade, "spec.version"), phase_of(upgrade),
                  message[0] ? ": " : "", message);
    print_window(s, upgrade);
    if (backup[0])
        terminal_line(stdout, "Backup: %s", backup);
    terminal_table_init(&table, s->arena, "NODE", "PHASE", "FROM", "MESSAGE", NULL);
    for (const struct json *n = json_first(json_path(upgrade, "status.nodes")); n; n = n->next)
        terminal_table_add(&table, json_path_cstr(n, "name"), json_path_cstr(n, "phase"),
                           json_path_cstr(n, "previousVersion"), json_path_cstr(n, "message"),
                           NULL);
    return terminal_table_print(&table, err);
}

static int print_status(struct session *s, const struct json *upgrade, struct err *err)
{
    progress_clear(&s->progress);
    const int rc = s->output ? terminal_print_document(s->output, s->arena, upgrade, err)
                             : print_table(s, upgrade, err);
    return rc == 0 && cstr_eq(phase_of(upgrade), "Failed") ? explain_failure(upgrade, err) : rc;
}

int upgrade_status_main(const struct args *a)
{
    struct selection wanted = {.name = a->words[0]};
    const int64_t timeout_ms = args_duration_ms(a, FLAG_TIMEOUT, 0);
    const bool wait = a->flags[FLAG_WAIT];
    struct session s;
    struct err err = {0};
    session_init(&s, a);
    if (a->flags[FLAG_TIMEOUT] && !wait)
        return args_error(a, "--timeout requires --wait");
    int rc = session_open(&s, &err);
    if (rc == 0)
        rc = wait ? session_wait(&s, timeout_ms, select_upgrade, &wanted, &err)
                  : select_upgrade(&s, &wanted, &err);
    if (rc >= 0)
        rc = wait ? upgrade_follow(&s, object_name(wanted.upgrade), timeout_ms, &err)
                  : print_status(&s, wanted.upgrade, &err);
    return session_finish(&s, rc, &err);
}

static int select_unfinished(struct session *s, struct selection *wanted, struct err *err)
{
    int rc = session_open(s, err);
    if (rc < 0 || (rc = select_upgrade(s, wanted, err)) < 0)
        return rc;
    if (upgrade_is_finished(wanted->upgrade))
        return err_set(err, E_INVALID, "the upgrade %s has ended: %s", object_name(wanted->upgrade),
                       phase_of(wanted->upgrade));
    return 0;
}

static int set_paused(struct session *s, struct selection *wanted, bool paused, struct err *err)
{
    int rc = select_unfinished(s, wanted, err);
    if (rc < 0)
        return rc;
    const char *name = object_name(wanted->upgrade);
    struct json *patch = json_new(s->arena, JSON_OBJECT);
    json_set_path(s->arena, patch, "spec.paused", json_new_bool(s->arena, paused));
    const struct session_request r = {
        .method = "PATCH", .path = session_path(s, UPGRADES "/", name, ""), .object = patch};
    if ((rc = session_request(s, &r, NULL, err)) == 0)
        terminal_line(stdout, "%s %s", name,
                      paused ? "is paused. A node that is rebooting finishes."
                             : "continues. Follow it with keelson upgrade status --wait.");
    return rc;
}

static int paused_main(bool paused, const struct args *a)
{
    struct selection wanted = {.name = a->words[0]};
    struct session s;
    struct err err = {0};
    session_init(&s, a);
    return session_finish(&s, set_paused(&s, &wanted, paused, &err), &err);
}

int upgrade_pause_main(const struct args *a)
{
    return paused_main(true, a);
}

int upgrade_resume_main(const struct args *a)
{
    return paused_main(false, a);
}

static int cancel(struct session *s, struct selection *wanted, bool yes, struct err *err)
{
    int rc = select_unfinished(s, wanted, err);
    if (rc < 0)
        return rc;
    const struct json *upgrade = wanted->upgrade;
    const struct session_request r = {
        .method = "DELETE", .path = session_path(s, UPGRADES "/", object_name(upgrade), "")};
    rc = terminal_confirm(
        yes, NULL, err, "The upgrade %s to %s will be cancelled, with %lld of %lld nodes upgraded.",
        object_name(upgrade), json_path_cstr(upgrade, "spec.version"),
        (long long)json_path_i64(upgrade, "status.upgradedNodes", 0),
        (long long)json_path_i64(upgrade, "status.totalNodes", 0));
    if (rc < 0 || (rc = session_request(s, &r, NULL, err)) < 0)
        return rc;
    terminal_line(stdout,
                  "%s is cancelled. A node that is rebooting finishes, and upgraded nodes keep the "
                  "release: keelson upgrade rollback returns them.",
                  object_name(upgrade));
    return 0;
}

int upgrade_cancel_main(const struct args *a)
{
    struct selection wanted = {.name = a->words[0]};
    struct session s;
    struct err err = {0};
    session_init(&s, a);
    return session_finish(&s, cancel(&s, &wanted, a->flags[FLAG_YES], &err), &err);
}
