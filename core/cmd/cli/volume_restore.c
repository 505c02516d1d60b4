/* `keelson volume restore`: creates VolumeRestores, and waits for them. */
#include "kube/object_restore/volume_restore.h"
#include "cmd/cli/commands.h"
#include "cmd/cli/repair.h"
#include "kube/volume/volume_backup.h"
#include "lib/codec/time.h"

struct restore {
    const char *words[1]; /* the claim */
    const char *backup, *time, *path, *source, *source_node;
    struct volume_claim_options claim;
    bool all, yes;
    struct json *spec;
};

struct target {
    const char *ns, *name;
    bool has_volume; /* from before the command */
    bool resumed;    /* so is its unfinished VolumeRestore, which the command must not delete */
    bool told;       /* how to cancel it */
};

static int send_request(void *ctx, const char *method, const char *path, const struct json *body,
                        struct json **ret_object, struct err *err)
{
    const struct session_request r = {.method = method, .path = path, .object = body};
    return session_request(ctx, &r, ret_object, err);
}

static int delete_restore(struct session *s, const char *ns, const char *name, struct err *err)
{
    return send_request(s, "DELETE", volume_restore_path(s->arena, ns, name), NULL, NULL, err);
}

static int get_restore(struct session *s, const char *ns, const char *claim,
                       struct json **ret_restore, struct err *err)
{
    return session_get(s, volume_restore_path(s->arena, ns, claim), ret_restore, err);
}

static int create_restore(struct session *s, const char *ns, const char *claim,
                          const struct json *spec, struct err *err)
{
    const struct volume_restore_api api = {s->arena, send_request, s};
    return volume_restore_create(&api, ns, claim, spec, err);
}

static int check_restored(struct session *s, void *ctx, struct err *err)
{
    struct target *t = ctx;
    struct json *restore;
    const int rc = get_restore(s, t->ns, t->name, &restore, err);
    if (rc < 0)
        return rc;
    const struct json *status = json_get(restore, "status");
    const char *message = json_path_cstr(status, "message");
    if (volume_backup_has_phase(status, "Failed"))
        return err_set(err, E_GONE, "%s/%s: %s", t->ns, t->name, message);
    if (!volume_backup_has_phase(status, "Succeeded")) {
        if (message[0] && volume_backup_has_phase(status, "Pending") && !t->told)
            terminal_line(stderr,
                          "The restore goes on if you interrupt this. To cancel it: kubectl delete "
                          "volumerestore %s --namespace %s",
                          t->name, t->ns);
        t->told |= message[0] != 0;
        progress_update(&s->progress, "%s/%s: %s", t->ns, t->name,
                        message[0] ? message : "pending");
        return 0;
    }
    progress_clear(&s->progress);
    terminal_line(stdout, "Restored %s/%s as of %s.", t->ns, t->name,
                  json_path_cstr(status, "time"));
    if (message[0])
        terminal_line(stderr, "Warning: %s.", message);
    return 1;
}

/* After a failure, pods get an old volume back. A new one has no data, so it stays held. */
static int await(struct session *s, struct target *t, struct err *err)
{
    const int rc = session_wait(s, 0, check_restored, t, err);
    struct err why = {0};
    if (rc == -E_GONE &&
        (!t->has_volume || t->resumed || delete_restore(s, t->ns, t->name, &why) < 0))
        terminal_line(stderr,
                      "The restore is retried, and no new pod gets the claim, until you run: "
                      "kubectl delete volumerestore %s --namespace %s",
                      t->name, t->ns);
    return rc;
}

static int find_claim(struct session *s, struct target *t, struct err *err)
{
    struct json *claim = NULL, *restore = NULL;
    int rc = get_restore(s, t->ns, t->name, &restore, err);
    if (rc < 0 && rc != -E_NOT_FOUND)
        return rc;
    t->resumed = rc == 0 && !volume_backup_has_phase(json_get(restore, "status"), "Succeeded");
    const char *claims = session_path(s, "/api/v1/namespaces/", t->ns, "/persistentvolumeclaims/");
    rc = session_get(s, session_path(s, claims, t->name, ""), &claim, err);
    t->has_volume = json_path_str(claim, "spec.volumeName").n > 0;
    return rc;
}

/* The source's entry in the Backup's status, or NULL. A repository can have more than it lists. */
static const struct json *find_entry(const struct restore *r, const struct target *t,
                                     const struct json *backup)
{
    const char *ns = json_path_cstr(r->spec, "source.namespace");
    const char *name = json_path_cstr(r->spec, "source.name");
    const struct json *c = json_first(json_path(backup, "status.volumes.claims"));
    while (c && !(str_is(json_path_str(c, "namespace"), ns[0] ? ns : t->ns) &&
                  str_is(json_path_str(c, "name"), name[0] ? name : t->name)))
        c = c->next;
    return c;
}

/* The VolumeRestore comes first, so that no pod gets a new claim while it is empty. */
static int restore_one(struct session *s, struct restore *r, const struct json *backup,
                       struct err *err)
{
    const char *usual = s->config.ns[0] ? s->config.ns : "default";
    struct target t = {.ns = r->claim.ns ? r->claim.ns : usual, .name = r->words[0]};
    struct err ignored = {0};
    int rc = find_claim(s, &t, err);
    if (rc == -E_NOT_FOUND && !r->claim.size)
        return err_set(
            err, E_NOT_FOUND,
            "the namespace %s has no claim %s: check --namespace, or give --size to create it",
            t.ns, t.name);
    if (rc < 0 && rc != -E_NOT_FOUND)
        return rc;
    const struct json *entry = find_entry(r, &t, backup);
    r->claim.encrypted = json_path_bool(entry, "encrypted", false);
    if (!json_get(entry, "time"))
        terminal_line(
            stderr,
            "Warning: the Backup %s lists no backup of that claim, so the restore may fail.",
            r->backup);
    rc = t.has_volume ? terminal_confirm(r->yes, NULL, err, "This replaces %s of %s/%s.",
                                         r->path ? r->path : "all files", t.ns, t.name)
                      : 0;
    if (rc < 0 || (rc = create_restore(s, t.ns, t.name, r->spec, err)) < 0)
        return rc;
    if ((rc = volume_provision(s, t.name, &r->claim, err)) < 0) {
        if (!t.resumed)
            (void)!delete_restore(s, t.ns, t.name, &ignored);
        return rc;
    }
    return await(s, &t, err);
}

static int find_targets(struct session *s, const struct restore *r, const struct json *claims,
                        struct target *targets, size_t *ret_count, struct err *err)
{
    size_t count = 0;
    for (const struct json *c = json_first(claims); c; c = c->next) {
        struct target t = {.ns = json_path_cstr(c, "namespace"), .name = json_path_cstr(c, "name")};
        if (!json_get(c, "node") || (r->claim.ns && !cstr_eq(t.ns, r->claim.ns)))
            continue;
        const int rc = find_claim(s, &t, err);
        if (rc < 0 && rc != -E_NOT_FOUND)
            return rc;
        if (rc == 0)
            targets[count++] = t;
    }
    *ret_count = count;
    return count ? 0 : err_set(err, E_NOT_FOUND, "none of that Backup's claims exists");
}

static int restore_all(struct session *s, const struct restore *r, const struct json *backup,
                       struct err *err)
{
    const struct json *claims = json_path(backup, "status.volumes.claims");
    struct target *targets = arena_alloc(s->arena, (json_count(claims) + 1) * sizeof *targets);
    size_t count = 0, failed = 0;
    int rc = targets ? find_targets(s, r, claims, targets, &count, err)
                     : err_set(err, E_NOMEM, "out of memory");
    if (rc == 0)
        rc = terminal_confirm(r->yes, NULL, err, "This replaces all files of %zu claims.", count);
    for (size_t i = 0; i < count && rc == 0; i++)
        rc = create_restore(s, targets[i].ns, targets[i].name, r->spec, err);
    for (size_t i = 0; i < count && rc == 0; i++) {
        struct err why = {0};
        if (await(s, &targets[i], &why) < 0) {
            terminal_line(stderr, "%s", why.text);
            failed++;
        }
    }
    return failed ? err_set(err, E_IO, "%zu of %zu claims were not restored", failed, count) : rc;
}

static int describe(struct arena *a, struct restore *r, struct err *err)
{
    const char *slash = r->source ? strchr(r->source, '/') : NULL;
    char time[TIME_TEXT];
    int64_t time_us;
    r->spec = json_new(a, JSON_OBJECT);
    json_set_cstr(a, r->spec, "backupName", r->backup);
    struct str path = str_of(r->path ? r->path : "");
    while (path.n > 1 && str_ends(path, STR("/")))
        path.n--;
    if (r->path)
        json_set_str(a, r->spec, "path", path);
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

int volume_restore_main(int argc, char **argv)
{
    struct restore r = {0};
    const struct args_option options[] = {{"--from", &r.backup},
                                          {"--time", &r.time},
                                          {"--path", &r.path},
                                          {"--source", &r.source},
                                          {"--source-node", &r.source_node},
                                          {"--namespace", &r.claim.ns},
                                          {"-n", &r.claim.ns},
                                          {"--node", &r.claim.node},
                                          {"--size", &r.claim.size},
                                          {"--storage-class", &r.claim.class_name},
                                          {0}};
    const struct args_switch switches[] = {
        {"--all", &r.all}, {"--yes", &r.yes}, {"-y", &r.yes}, {0}};
    struct args args = {
        .options = options, .switches = switches, .ret_words = r.words, .max_words = 1};
    struct session s;
    struct json *backup = NULL;
    struct err err = {0};
    if (!session_parse(&s, argc, argv, &args))
        return 2;
    if (!r.backup || !r.words[0] == !r.all)
        return args_error("volume restore requires --from BACKUP, and either a CLAIM or --all");
    if (r.all && (r.path || r.source || r.claim.node || r.claim.size || r.claim.class_name))
        return args_error("--all restores whole volumes into their existing claims");
    int rc = session_open(&s, &err);
    if (rc == 0 && (rc = describe(s.arena, &r, &err)) == 0)
        rc =
            session_get(&s, session_path(&s, MACHINE_API "/backups/", r.backup, ""), &backup, &err);
    if (rc == 0)
        rc = r.all ? restore_all(&s, &r, backup, &err) : restore_one(&s, &r, backup, &err);
    return session_finish(&s, rc, &err);
}
