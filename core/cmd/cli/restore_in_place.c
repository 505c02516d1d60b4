/*
 * Verifies a backup, sends its values to the API or a rescue port, and commits them. The steps are
 * those of controlplane/api/machine/backup_restore.c. Each can be repeated, so a leader change only
 * delays.
 */
#include "cmd/cli/restore_in_place.h"

#include <time.h>

#include "cmd/cli/objects_backup.h"
#include "controlplane/store/backup/in_place.h"
#include "controlplane/store/backup/restore.h"
#include "lib/base/limits.h"
#include "lib/codec/time.h"
#include "lib/net/url.h"

enum { STEP_MS = 2 * 60 * 1000, RESTORE_MS = 20 * 60 * 1000, READY_MS = 30 * 1000 };

struct in_place {
    struct session session;
    struct objects_backup backup;
    const char *rescue, *pin;
    bool dry_run, yes, old_ca, only_member;
    const char *name; /* of this restore, and of the Backup with the replaced state */
    struct backup_info info;
    bool has_ca, staging;
    struct str passphrase; /* for the step load */
    struct buf batch;
    size_t batch_values;
    const char *step;            /* for `repeat` */
    struct json *reply, *result; /* of the last such step, and of the commit */
};

static int send_step(struct in_place *x, const char *step, struct json **ret_reply, struct err *err)
{
    struct session *s = &x->session;
    CLEANUP_BUF struct buf path;
    buf_init(&path, LIMIT_HEADER_BYTES);
    buf_printf(&path, x->rescue ? "/restore?name=%s&" : MACHINE_API "/backups/%s/restore?",
               x->name);
    if (x->only_member)
        buf_append_str(&path, STR("onlyMember=true&"));
    buf_printf(&path, "step=%s&revision=%lld&cluster=", step, (long long)x->info.revision);
    url_encode(&path, str_of(x->info.cluster));
    char run[BACKUP_RUN_TEXT];
    backup_info_format_run(&x->info, run);
    if (x->rescue && x->info.time_s)
        url_query_append(&path, "run", str_of(run));
    const bool loads = cstr_eq(step, "load");
    if (loads)
        url_query_append(&path, "from", str_of(x->backup.from));
    const struct session_request request = {.method = "POST",
                                            .path = path.failed ? NULL : buf_cstr(&path),
                                            .text = loads ? x->passphrase : buf_str(&x->batch)};
    const int rc = session_request(s, &request, ret_reply, err);
    if (s->status == 404)
        return err_set(err, E_INVALID, "this node's release cannot restore in place: upgrade it");
    return rc;
}

static int try_step(struct session *s, void *ctx, struct err *err)
{
    struct in_place *x = ctx;
    struct json *reply;
    const int rc = send_step(x, x->step, &reply, err);
    if (rc == 0)
        x->reply = json_clone(&s->memory, reply);
    return rc < 0 ? rc : 1;
}

static int repeat(struct in_place *x, const char *step, struct err *err)
{
    x->step = step;
    return session_wait(&x->session, STEP_MS, try_step, x, err);
}

/* ---- reading the backup ---- */

/* A corrupt store cannot tell which cluster it was, so the kubeconfig does. */
static int find_ca(void *ctx, struct store_value *v, struct err *err)
{
    struct in_place *x = ctx;
    struct json *object;
    if (!str_is(store_value_key(v), "/core/configmaps/kube-system/kube-root-ca.crt"))
        return 0;
    const int rc = json_parse(x->session.arena, store_value_bytes(v), NULL, &object, err);
    if (rc < 0)
        return rc;
    const struct str stored = str_trim(json_str(json_get(json_get(object, "data"), "ca.crt")));
    const struct str trusted = str_trim(x->session.config.ca_pem);
    x->has_ca =
        stored.n && trusted.n && (str_find(stored, trusted) >= 0 || str_find(trusted, stored) >= 0);
    return 0;
}

static int begin_staging(struct in_place *x, struct err *err)
{
    int rc = x->rescue ? terminal_confirm(x->yes, NULL, err,
                                          "The backup will replace the state of %s, which must be "
                                          "its cluster's only control plane node.",
                                          x->rescue)
                       : 0;
    if (rc == 0)
        rc = repeat(x, "begin", err);
    x->staging = rc == 0;
    return rc;
}

static int begin(void *ctx, const struct backup_info *header, struct err *err)
{
    struct in_place *x = ctx;
    char time[TIME_TEXT];
    time_format(header->time_s * 1000000, time);
    terminal_line(stdout, "The backup is intact: %llu objects, backed up at %s by %s.",
                  (unsigned long long)x->info.values, time, x->info.program);
    if (x->rescue && !x->has_ca && !x->old_ca)
        return err_set(err, E_INVALID,
                       "the backup does not have your kubeconfig's CA, so it is of another "
                       "cluster. If the CA was rotated since, add --old-ca");
    return begin_staging(x, err);
}

static int send_batch(struct in_place *x, struct err *err)
{
    const int rc =
        x->batch.failed ? err_set(err, E_NOMEM, "out of memory") : repeat(x, "values", err);
    buf_clear(&x->batch);
    x->batch_values = 0;
    return rc;
}

static int add_value(void *ctx, struct store_value *v, struct err *err)
{
    struct in_place *x = ctx;
    in_place_batch_append(&x->batch, store_value_key(v), store_value_bytes(v));
    const bool full =
        ++x->batch_values == IN_PLACE_BATCH_VALUES || buf_len(&x->batch) >= IN_PLACE_BATCH_BYTES;
    return full ? send_batch(x, err) : 0;
}

static int send_backup(struct in_place *x, struct err *err)
{
    const struct backup_visitor check = {.value = find_ca, .ctx = x};
    const struct backup_visitor send = {.header = begin, .value = add_value, .ctx = x};
    x->backup.first = &check;
    const int rc = objects_backup_read(&x->session, &x->backup, &send, &x->info, err);
    x->backup.first = NULL;
    return rc < 0 ? rc : send_batch(x, err);
}

/* The node reads a backup from its own disk. */
static int load_backup(struct in_place *x, struct err *err)
{
    struct session *s = &x->session;
    int rc = objects_backup_passphrase(&s->memory, &x->backup, &x->passphrase, err);
    if (rc < 0 || (rc = begin_staging(x, err)) < 0)
        return rc;
    rc = repeat(x, "load", err);
    if (rc < 0 && s->status == 403 && !x->passphrase.n &&
        (rc = objects_backup_ask(&s->memory, x->backup.from, &x->passphrase, err)) == 0)
        rc = repeat(x, "load", err);
    if (rc < 0)
        return rc;
    progress_clear(&s->progress);
    terminal_line(
        stdout, "%s is intact: %lld objects, backed up at %s.", json_path_cstr(x->reply, "file"),
        (long long)json_path_i64(x->reply, "objects", 0), json_path_cstr(x->reply, "time"));
    x->info.revision = json_path_i64(x->reply, "revision", 0);
    return 0;
}

/* ---- the commit ---- */

static const char *describe(struct str outcome)
{
    static const char *const texts[][2] = {
        {"Unknown", "not in the backup; kept, with the policy Retain"},
        {"Deleted", "deleted since the backup; its data may be gone"},
        {"Recovered", "deleted since the backup; its node has kept the data, which comes back"},
        {"Undeleted", "was about to be deleted; kept, with the policy Retain"},
        {"Claimed", "bound since the backup; kept for that claim, with the policy Retain"},
        {"Rebound", "bound to this claim again, and may hold another's data; set to Retain"},
        {"Retained", "its claim may be deleted; set to Retain"},
        {"Stops", "stops"},
        {"Restarts", "has another template or volume in the backup; its pods are replaced"},
        {"ScalesDown", "has fewer replicas in the backup; some pods stop"},
        {"RunsAgain", "had not finished in the backup; runs again"},
        {"MayRunAgain", "deleted since the backup; may repeat its last run"},
        {"NameInUse", "not restored, because a current pod has its name; use `keelson objects "
                      "restore` once that is gone"},
        {"NewUID", "deleted since the backup; its former tokens stay revoked"},
        {"NewToken", "deleted since the backup, which revoked its token; gets a new one"},
    };
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++)
        if (str_is(outcome, texts[i][0]))
            return texts[i][1];
    return outcome.p;
}

static void print_report(const struct json *reply)
{
    for (const struct json *v = json_first(json_get(reply, "volumes")); v; v = v->next) {
        const char *claim = json_path_cstr(v, "claim");
        terminal_line(stdout, "volume %s (%s): %s", json_path_cstr(v, "name"),
                      claim[0] ? claim : "no claim", describe(json_path_str(v, "outcome")));
    }
    for (const struct json *o = json_first(json_get(reply, "objects")); o; o = o->next)
        terminal_line(stdout, "%s %s: %s", json_path_cstr(o, "kind"), json_path_cstr(o, "name"),
                      describe(json_path_str(o, "outcome")));
}

static int has_kept_state(struct session *s, void *ctx, struct err *err)
{
    struct in_place *x = ctx;
    struct json *backup;
    int rc = session_get(s, session_path(s, MACHINE_API "/backups/", x->name, ""), &backup, err);
    if (rc == -E_NOT_FOUND) {
        backup = json_new(s->arena, JSON_OBJECT);
        json_set_cstr(s->arena, backup, "apiVersion", MACHINE_API_VERSION);
        json_set_cstr(s->arena, backup, "kind", "Backup");
        json_set_path(s->arena, backup, "metadata.name", json_new_cstr(s->arena, x->name));
        json_set_path(s->arena, backup, "spec.encryptAtRest", json_new_bool(s->arena, true));
        const struct session_request create = {
            .method = "POST", .path = MACHINE_API "/backups", .object = backup};
        rc = session_request(s, &create, NULL, err);
    }
    if (rc == 0 && str_is(json_path_str(backup, "status.phase"), "Failed"))
        return err_set(err, E_INVALID, "cannot keep the current state in the Backup %s: %s",
                       x->name, json_path_cstr(backup, "status.message"));
    progress_update(&s->progress, "backing up the current state");
    return rc < 0 ? rc : str_is(json_path_str(backup, "status.phase"), "Ready");
}

/* A commit whose response is lost may have happened: only the status tells. */
static int is_restored(struct session *s, void *ctx, struct err *err)
{
    struct in_place *x = ctx;
    struct json *reply;
    int rc = send_step(x, "status", &reply, err);
    if (rc < 0)
        return rc;
    const struct str phase = json_path_str(reply, "phase");
    if (str_is(phase, "Restored")) {
        if (x->rescue)
            x->result = json_clone(&s->memory, reply);
        return 1;
    }
    if (str_is(phase, "Failed"))
        return err_set(err, E_INVALID, "%s", json_path_cstr(reply, "message"));
    if (str_is(phase, "Unknown"))
        return err_set(err, E_GONE, "another restore has begun, or this one was idle for too long");
    progress_update(&s->progress, "replacing the state");
    if (!str_is(phase, "Staging"))
        return 0;
    if ((rc = send_step(x, "commit", &reply, err)) == 0)
        x->result = json_clone(&s->memory, reply);
    return rc == -E_GONE || s->status == 409 ? 0 : rc;
}

static int is_ready(struct session *s, void *ctx, struct err *err)
{
    (void)ctx;
    return session_get(s, "/readyz", NULL, err) == 0;
}

static int prepare(struct in_place *x, struct err *err)
{
    int rc = repeat(x, "plan", err);
    if (rc < 0)
        return rc;
    progress_clear(&x->session.progress);
    print_report(x->reply);
    if (x->dry_run) {
        terminal_line(stdout, "The backup can be restored; nothing was changed.");
        return 0;
    }
    rc = terminal_confirm(x->yes, NULL, err,
                          "The backup will replace the objects of the running cluster. Workloads "
                          "that it does not have will stop.");
    return rc < 0 ? rc : session_wait(&x->session, RESTORE_MS, has_kept_state, x, err);
}

static int commit(struct in_place *x, struct err *err)
{
    if (!x->rescue)
        terminal_line(stdout, "The current state is saved as the Backup %s.", x->name);
    const int rc = session_wait(&x->session, RESTORE_MS, is_restored, x, err);
    const bool locked_out =
        rc < 0 && !x->rescue && x->result && (x->session.status == 401 || x->session.status == 403);
    if (rc < 0 && session_is_unserved(&x->session))
        return err_wrap(err, rc, "it is unknown whether the state was replaced");
    if (rc < 0 && !locked_out)
        return rc;
    x->staging = false;
    progress_clear(&x->session.progress);
    if (x->rescue || !json_equal(json_get(x->result, "volumes"), json_get(x->reply, "volumes")) ||
        !json_equal(json_get(x->result, "objects"), json_get(x->reply, "objects")))
        print_report(x->result);
    const bool ready =
        x->rescue || locked_out || session_wait(&x->session, READY_MS, is_ready, NULL, err) == 0;
    terminal_line(stdout, "Restored.");
    if (!ready)
        terminal_line(stdout, "The API is not ready yet: see keelson health.");
    if (locked_out)
        terminal_line(stdout, "The restored state does not give you the access that you had.");
    if (x->rescue && !json_path_bool(x->result, "undo", false)) {
        terminal_line(stdout, "The former store was lost, so " RESTORE_REVOCATIONS_WARNING ".");
        return 0;
    }
    const char *file = x->backup.passphrase_file ? x->backup.passphrase_file : x->backup.config;
    const char *flag = x->backup.passphrase_file ? " --passphrase-file " : " --config ";
    terminal_line(stdout, "To undo it: keelson restore --in-place --from %s%s%s", x->name,
                  file ? flag : "", file ? file : "");
    if (json_path_i64(x->result, "unsaved", 0))
        terminal_line(stdout,
                      "That lacks the last changes of %lld objects, made while it was written.",
                      (long long)json_path_i64(x->result, "unsaved", 0));
    return 0;
}

static int choose_name(struct in_place *x, struct err *err)
{
    const time_t now = time(NULL);
    char text[32];
    struct tm fields;
    uint16_t suffix;
    crypto_random(&suffix, sizeof suffix);
    strftime(text, sizeof text, "%Y%m%d-%H%M%S", gmtime_r(&now, &fields));
    x->name = arena_printf(x->session.arena, "before-restore-%s-%04x", text, suffix);
    return x->name ? 0 : err_set(err, E_NOMEM, "out of memory");
}

static int run(struct in_place *x, struct err *err)
{
    struct session *s = &x->session;
    struct err ignored = {0};
    int rc = x->rescue ? session_open_rescue(s, x->rescue, x->pin, err) : session_open(s, err);
    if (rc == 0 && s->config.insecure && x->rescue)
        rc = terminal_confirm(x->yes, NULL, err,
                              "The node is not verified: whoever has its address receives all "
                              "Secrets of the backup, or its passphrase.");
    if (rc == 0 && (rc = choose_name(x, err)) == 0)
        rc = x->rescue && x->backup.from ? load_backup(x, err) : send_backup(x, err);
    if (rc == 0 && !x->rescue)
        rc = prepare(x, err);
    if (rc == 0 && !x->dry_run)
        rc = commit(x, err);
    if (x->staging && !x->rescue && send_step(x, "abort", NULL, &ignored) < 0 &&
        ignored.code != E_GONE)
        terminal_line(stderr, "The cluster discards the uploaded objects in ten minutes.");
    return rc;
}

int restore_in_place_main(const struct args *a)
{
    struct in_place x = {.backup = objects_backup_of_flags(a),
                         .rescue = a->flags[FLAG_RESCUE],
                         .pin = a->flags[FLAG_PIN],
                         .dry_run = a->flags[FLAG_DRY_RUN],
                         .yes = a->flags[FLAG_YES],
                         .old_ca = a->flags[FLAG_OLD_CA],
                         .only_member = a->flags[FLAG_ONLY_MEMBER]};
    struct err err = {0};
    x.backup.file = a->words[0];
    session_init(&x.session, a);
    if (!x.backup.file == !x.backup.from)
        return args_error(a, "restore --in-place requires either a FILE or --from");
    if (x.rescue && x.dry_run)
        return args_error(a, "--dry-run needs the API, so it does not apply to --rescue");
    if (!x.rescue && (x.pin || x.old_ca || x.only_member))
        return args_error(a, "--pin, --old-ca and --only-member apply only to --rescue");
    buf_init(&x.batch, LIMIT_BODY_BYTES);
    const int rc = run(&x, &err);
    buf_done(&x.batch);
    return session_finish(&x.session, rc, &err);
}
