/*
 * `keelson upgrade start` and `rollback`. Both create an Upgrade. Whatever can be refused is
 * refused before the confirmation, and each node has its release file before the object exists.
 */
#include <unistd.h>

#include "cmd/cli/commands.h"
#include "cmd/cli/input.h"
#include "cmd/cli/node.h"
#include "cmd/cli/upgrade.h"
#include "lib/codec/selector.h"
#include "lib/port/crypto.h"
#include "lib/port/file.h"
#include "lib/release/manifest.h"
#include "machine/config/config.h"

enum { CREATE_TIMEOUT_MS = 2 * 60 * 1000 };

struct file {
    const char *path;
    struct session_upload upload;
    struct release_claims claims;
};

struct upgrade {
    bool rollback;
    const char
        *words[RELEASE_FILES_MAX]; /* an image or files; of a rollback: the version, if any */
    const char *version, *selector, *max_unavailable, *backup;
    int64_t trial_ms, drain_ms, timeout_ms;
    bool skip_drain, allow_quorum_loss, allow_module_loss, no_wait, yes;
    const char *image; /* or NULL */
    struct file files[RELEASE_FILES_MAX];
    size_t file_count;
    struct json *nodes;    /* the list of the selected ones */
    struct json *machines; /* of the selected appliances */
    struct json *object;
    bool maybe_created;
};

/* ---- the release ---- */

static struct file *file_for(struct upgrade *u, const char *architecture)
{
    for (struct file *f = u->files; f < u->files + u->file_count; f++)
        for (size_t i = 0; i < f->claims.architecture_count; i++)
            if (cstr_eq(f->claims.architectures[i], architecture))
                return f;
    return NULL;
}

static int take_file(struct arena *a, struct upgrade *u, const char *path, struct err *err)
{
    struct file *f = &u->files[u->file_count];
    int rc = input_open(path, &f->upload.fd, &f->upload.size_bytes, err);
    if (rc < 0)
        return rc;
    f->path = path;
    u->file_count++;
    if (f->upload.size_bytes < 0 || f->upload.size_bytes > RELEASE_MAX_BYTES)
        return err_set(err, E_INVALID, "%s: a release is a regular file of at most %d MiB", path,
                       RELEASE_MAX_BYTES >> 20);
    if ((rc = release_file_read(a, f->upload.fd, &f->claims, err)) < 0)
        return err_wrap(err, rc, "%s", path);
    if (u->version && !cstr_eq(u->version, f->claims.version))
        return err_set(err, E_INVALID, "%s is release %s, not %s", path, f->claims.version,
                       u->version);
    u->version = f->claims.version;
    for (size_t i = 0; i < f->claims.architecture_count; i++) {
        const struct file *first = file_for(u, f->claims.architectures[i]);
        if (first && first != f)
            return err_set(err, E_INVALID, "%s and %s are both for %s: name one of them",
                           first->path, path, f->claims.architectures[i]);
    }
    return 0;
}

static int take_files(struct arena *a, struct upgrade *u, struct err *err)
{
    int rc = 0;
    for (size_t i = 0; rc == 0 && i < RELEASE_FILES_MAX && u->words[i]; i++)
        rc = take_file(a, u, u->words[i], err);
    return rc;
}

static int take_release(struct session *s, struct upgrade *u, struct err *err)
{
    const char *word = u->words[0], *slash = strrchr(word, '/');
    struct release_version parsed;
    if (u->words[1] || file_exists(FILE_HERE, word) || word[0] == '/' || word[0] == '.' || !slash ||
        str_ends(str_of(word), STR(".tar")))
        return take_files(s->arena, u, err);
    u->image = word;
    if (u->version)
        return 0;
    const char *colon = slash + strcspn(slash, ":@");
    const char *tag = *colon != ':' ? "" : colon + 1 + (colon[1] == 'v');
    u->version = arena_strndup(s->arena, tag, strcspn(tag, "@"));
    if (release_version_parse(str_of(u->version), &parsed, NULL) < 0)
        return err_set(err, E_INVALID,
                       "%s is not a file, and has no version as its tag: add --version VERSION",
                       word);
    return 0;
}

static const char *running_version(const struct json *machine)
{
    return json_path_cstr(machine, "status.version");
}

/* What is not a version compares as equal. */
static int compare_versions(const char *a, const char *b)
{
    struct release_version x, y;
    if (release_version_parse(str_of(a), &x, NULL) < 0 ||
        release_version_parse(str_of(b), &y, NULL) < 0)
        return 0;
    return release_version_compare(&x, &y);
}

/* An older release is Staged if it was uploaded again, or if its upgrade was cancelled. */
static const char *older_slot(const struct json *machine)
{
    for (const struct json *e = json_first(json_path(machine, "status.slots")); e; e = e->next)
        if (!json_path_bool(e, "booted", false) &&
            (cstr_eq(json_path_cstr(e, "state"), "Good") ||
             cstr_eq(json_path_cstr(e, "state"), "Staged")) &&
            compare_versions(json_path_cstr(e, "version"), running_version(machine)) < 0)
            return json_path_cstr(e, "version");
    return NULL;
}

/* What the nodes with the newest release ran before. */
static int find_previous_version(struct upgrade *u, struct err *err)
{
    const char *newest = running_version(json_first(u->machines));
    for (const struct json *m = json_first(u->machines); m; m = m->next)
        if (compare_versions(running_version(m), newest) > 0)
            newest = running_version(m);
    for (const struct json *m = json_first(u->machines); m; m = m->next) {
        const char *older = older_slot(m);
        if (!cstr_eq(running_version(m), newest))
            continue;
        if (!older)
            return err_set(err, E_NOT_FOUND,
                           "%s has no release older than %s in its other boot slot: install one "
                           "with keelson upgrade start",
                           object_name(m), newest);
        if (u->version && !cstr_eq(u->version, older))
            return err_set(err, E_CONFLICT,
                           "some nodes can return to %s and others to %s: name a VERSION, and the "
                           "nodes with --selector",
                           u->version, older);
        u->version = older;
    }
    return 0;
}

/* ---- the nodes ---- */

static int find_machines(struct session *s, struct upgrade *u, struct err *err)
{
    struct json *nodes, *machines;
    const char *host = NULL;
    const char *path =
        session_path(s, "/api/v1/nodes?labelSelector=", u->selector ? u->selector : "", "");
    int rc = session_get(s, path, &nodes, err);
    if (rc < 0 || (rc = session_get(s, MACHINE_API "/nodemachines", &machines, err)) < 0)
        return rc;
    u->nodes = nodes;
    u->machines = json_new(s->arena, JSON_ARRAY);
    for (const struct json *n = json_first(json_get(nodes, "items")); n; n = n->next) {
        const struct json *machine = list_find(machines, object_name(n));
        if (json_path_bool(machine, "status.appliance", false))
            json_append(s->arena, u->machines, json_clone(s->arena, machine));
        else if (json_path(machine, "status.appliance"))
            host = object_name(n);
    }
    if (json_count(u->machines))
        return 0;
    if (host)
        return err_set(err, E_UNSUPPORTED,
                       "upgrade does not apply to a Linux host, such as %s, and no appliance is "
                       "selected: install the new package on each host",
                       host);
    if (u->selector && !json_count(json_get(nodes, "items")))
        return err_set(err, E_NOT_FOUND, "no node matches the selector %s", u->selector);
    return err_set(err, E_NOT_FOUND, "no selected node reports a NodeMachine");
}

static const char *architecture_of(const struct upgrade *u, const struct json *machine)
{
    return json_path_cstr(list_find(u->nodes, object_name(machine)),
                          "status.nodeInfo.architecture");
}

static int check_files(struct upgrade *u, struct err *err)
{
    bool fits_any = false;
    for (const struct json *m = json_first(u->machines); m; m = m->next)
        fits_any |= file_for(u, architecture_of(u, m)) != NULL;
    for (const struct json *m = json_first(u->machines); m && u->file_count; m = m->next)
        if ((!fits_any || !cstr_eq(running_version(m), u->version)) &&
            !file_for(u, architecture_of(u, m)))
            return err_set(err, E_INVALID,
                           "%s needs the release for the architecture '%s': add that file, or "
                           "leave the node out with --selector",
                           object_name(m), architecture_of(u, m));
    return 0;
}

static int check_node(struct upgrade *u, const struct json *machine, struct err *err)
{
    const char *architecture = architecture_of(u, machine);
    const struct file *f = file_for(u, architecture);
    if (!f || cstr_eq(running_version(machine), u->version))
        return 0;
    for (size_t i = 0; i < f->claims.manifest_count; i++) {
        const struct release_signed *r = &f->claims.manifests[i];
        if (cstr_eq(r->manifest.architecture, architecture) &&
            cstr_eq(r->manifest.version, u->version))
            return release_check_node(r, machine, err);
    }
    if (f->claims.manifest_count >= f->claims.architecture_count)
        return err_set(err, E_INVALID, "%s has no manifest of release %s for the architecture %s",
                       f->path, u->version, architecture);
    terminal_line(
        stderr, "Warning: %s has no uncompressed manifest, so %s checks it only after the upload.",
        f->path, object_name(machine));
    return 0;
}

static int upload(struct session *s, struct upgrade *u, struct err *err)
{
    for (const struct json *m = json_first(u->machines); m; m = m->next) {
        const char *node = object_name(m);
        const struct file *f = file_for(u, architecture_of(u, m));
        if (!f || cstr_eq(running_version(m), u->version))
            continue;
        const struct session_request r = {
            .method = "POST",
            .path = session_path(s, "/api/v1/nodes/", node, "/proxy/releases"),
            .upload = &f->upload,
            .progress = arena_printf(s->arena, "uploading to %s", node)};
        const int rc = lseek(f->upload.fd, 0, SEEK_SET) < 0 ? err_set_errno(err, "%s", f->path)
                                                            : session_request(s, &r, NULL, err);
        if (rc < 0)
            return err_wrap(err, rc, "the upgrade was not started: cannot upload to %s", node);
        progress_note(&s->progress, "%s: uploaded %s", node, u->version);
    }
    return 0;
}

/* ---- the object ---- */

static int put_selector(struct arena *a, struct json *spec, const char *text, struct err *err)
{
    static const char *const operators[] = {[SELECTOR_IN] = "In",
                                            [SELECTOR_NOT_IN] = "NotIn",
                                            [SELECTOR_EXISTS] = "Exists",
                                            [SELECTOR_NOT_EXISTS] = "DoesNotExist"};
    struct selector selector;
    const int rc = selector_parse(a, str_of(text), &selector, err);
    if (rc < 0)
        return err_wrap(err, rc, "--selector");
    struct json *list =
        json_array_at(a, json_object_at(a, spec, "nodeSelector"), "matchExpressions");
    for (uint32_t i = 0; i < selector.term_count; i++) {
        const struct selector_term *t = &selector.terms[i];
        struct json *term = json_append(a, list, json_new(a, JSON_OBJECT));
        if (t->op > SELECTOR_NOT_EXISTS)
            return err_set(err, E_INVALID, "--selector: < and > are not supported");
        json_set_str(a, term, "key", t->key);
        json_set_cstr(a, term, "operator", operators[t->op]);
        for (uint32_t v = 0; v < t->value_count; v++)
            json_append(a, json_array_at(a, term, "values"), json_new_str(a, t->values[v]));
    }
    return 0;
}

/* It is named here, so that its creation can be repeated if the response is lost. */
static int make_object(struct arena *a, struct upgrade *u, struct err *err)
{
    uint32_t suffix;
    int64_t count;
    crypto_random(&suffix, sizeof suffix);
    const char *name = arena_printf(a, "%s-%08x", u->rollback ? "rollback" : "upgrade", suffix);
    u->object = json_new(a, JSON_OBJECT);
    json_set_cstr(a, u->object, "apiVersion", MACHINE_API_VERSION);
    json_set_cstr(a, u->object, "kind", "Upgrade");
    json_set_path(a, u->object, "metadata.name", json_new_str(a, str_of(name)));
    struct json *spec = json_object_at(a, u->object, "spec");
    json_set_cstr(a, spec, "version", u->version);
    if (u->image)
        json_set_cstr(a, spec, "image", u->image);
    if (u->max_unavailable && str_to_i64(str_of(u->max_unavailable), &count) == 0)
        json_set_i64(a, spec, "maxUnavailable", count);
    else if (u->max_unavailable)
        json_set_cstr(a, spec, "maxUnavailable", u->max_unavailable);
    if (u->backup) {
        const char *mode =
            config_choice(CONFIG_CHOICES("Auto", "Encrypted", "None"), str_of(u->backup));
        json_set_cstr(a, spec, "backup", mode ? mode : u->backup);
    }
    if (u->trial_ms >= 0)
        json_set_i64(a, spec, "trialSeconds", (u->trial_ms + 999) / 1000);
    if (u->drain_ms >= 0)
        json_set_path(a, spec, "drain.timeoutSeconds", json_new_i64(a, (u->drain_ms + 999) / 1000));
    if (u->skip_drain)
        json_set_path(a, spec, "drain.skip", json_new_bool(a, true));
    if (u->allow_module_loss)
        json_set_bool(a, spec, "allowModuleLoss", true);
    if (u->allow_quorum_loss)
        json_set_bool(a, spec, "allowQuorumLoss", true);
    return u->selector ? put_selector(a, spec, u->selector, err) : 0;
}

/* As the function of session_wait. */
static int create(struct session *s, void *ctx, struct err *err)
{
    struct upgrade *u = ctx;
    const struct session_request r = {.method = "POST", .path = UPGRADES, .object = u->object};
    const int rc = session_request(s, &r, NULL, err);
    if (rc == 0 || (s->status == 409 && u->maybe_created))
        return 1;
    u->maybe_created |= s->sent;
    return rc;
}

/* A rollback ends an upgrade that was paused; *ret_name is then its name. */
static int check_others(struct session *s, const struct upgrade *u, const char **ret_name,
                        struct err *err)
{
    struct json *list;
    const int rc = session_get(s, UPGRADES, &list, err);
    const struct json *other = rc < 0 ? NULL : upgrade_current(list);
    if (!other || upgrade_is_finished(other))
        return rc;
    if (!u->rollback || !json_path_bool(other, "spec.paused", false))
        return err_set(err, E_BUSY, "the upgrade %s has not ended: wait for it, or %s%s",
                       object_name(other),
                       u->rollback ? "pause it first" : "cancel it with keelson upgrade cancel ",
                       u->rollback ? "" : object_name(other));
    *ret_name = object_name(other);
    return 0;
}

static int prepare(struct session *s, struct upgrade *u, const char **ret_replaced, struct err *err)
{
    int rc = u->rollback ? 0 : take_release(s, u, err);
    if (rc < 0 || (rc = session_open(s, err)) < 0 || (rc = find_machines(s, u, err)) < 0 ||
        (rc = check_others(s, u, ret_replaced, err)) < 0 ||
        (!u->version && (rc = find_previous_version(u, err)) < 0) ||
        (rc = check_files(u, err)) < 0 || (rc = make_object(s->arena, u, err)) < 0)
        return rc;
    for (const struct json *m = json_first(u->machines); m; m = m->next)
        if ((rc = check_node(u, m, err)) < 0)
            return rc;
    const struct session_request dry_run = {
        .method = "POST", .path = UPGRADES "?dryRun=All", .object = u->object};
    return session_request(s, &dry_run, NULL, err);
}

static int run(struct session *s, struct upgrade *u, struct err *err)
{
    const char *replaced = NULL;
    unsigned count = 0;
    int rc = prepare(s, u, &replaced, err);
    if (rc < 0)
        return rc;
    for (const struct json *m = json_first(u->machines); m; m = m->next)
        count += !cstr_eq(running_version(m), u->version);
    if (!count)
        terminal_line(stderr,
                      "Warning: the selected nodes already run %s, so nothing is installed. "
                      "Another build needs another version.",
                      u->version);
    upgrade_report_changes(s, u->machines, u->version);
    rc = terminal_confirm(u->yes, NULL, err, "%u node%s of %s will reboot into %s%s%s.", count,
                          count == 1 ? "" : "s", s->config.server, u->version,
                          replaced ? ", in place of the paused " : "", replaced ? replaced : "");
    if (rc < 0 || (rc = upload(s, u, err)) < 0)
        return rc;
    if (replaced) {
        const struct session_request end = {.method = "DELETE",
                                            .path = session_path(s, UPGRADES "/", replaced, "")};
        if ((rc = session_request(s, &end, NULL, err)) < 0)
            return rc;
    }
    if ((rc = session_wait(s, CREATE_TIMEOUT_MS, create, u, err)) < 0)
        return rc;
    terminal_line(stdout, "Created %s. The cluster carries it out, also if this command ends.",
                  object_name(u->object));
    return u->no_wait ? 0 : upgrade_follow(s, object_name(u->object), u->timeout_ms, err);
}

static int check_selector(struct session *s, const char *text, struct err *err)
{
    struct selector selector;
    const int rc = text ? selector_parse(s->arena, str_of(text), &selector, err) : 0;
    return rc < 0 ? args_point_to_help(s->command, err_wrap(err, rc, "--selector"), err) : 0;
}

static int upgrade_main(bool rollback, const struct args *a)
{
    struct upgrade u = {.rollback = rollback,
                        .version = a->flags[FLAG_VERSION],
                        .selector = a->flags[FLAG_SELECTOR],
                        .max_unavailable = a->flags[FLAG_MAX_UNAVAILABLE],
                        .backup = a->flags[FLAG_BACKUP],
                        .trial_ms = args_duration_ms(a, FLAG_TRIAL, -1),
                        .drain_ms = args_duration_ms(a, FLAG_DRAIN_TIMEOUT, -1),
                        .timeout_ms = args_duration_ms(a, FLAG_TIMEOUT, 0),
                        .skip_drain = a->flags[FLAG_SKIP_DRAIN],
                        .allow_quorum_loss = a->flags[FLAG_ALLOW_QUORUM_LOSS],
                        .allow_module_loss = a->flags[FLAG_ALLOW_MODULE_LOSS],
                        .no_wait = a->flags[FLAG_NO_WAIT],
                        .yes = a->flags[FLAG_YES]};
    struct session s;
    struct err err = {0};
    session_init(&s, a);
    if (!args_copy_words(a, RELEASE_FILES_MAX, u.words))
        return 2;
    if (rollback)
        u.version = u.words[0];
    int rc = check_selector(&s, u.selector, &err);
    if (rc == 0)
        rc = run(&s, &u, &err);
    for (size_t i = 0; i < u.file_count; i++)
        close(u.files[i].upload.fd);
    return session_finish(&s, rc, &err);
}

int upgrade_start_main(const struct args *a)
{
    return upgrade_main(false, a);
}

int upgrade_rollback_main(const struct args *a)
{
    return upgrade_main(true, a);
}
