/* See backups.h. */
#include "tests/sim/cluster/backups.h"

#include "lib/base/assert.h"
#include "tests/sim/cluster/credentials.h"
#include "tests/sim/cluster/machines.h"
#include "tests/sim/cluster/pods.h"
#include "tests/sim/cluster/workloads.h"
#include "tests/sim/cluster/writes.h"

enum { MAX_BACKUPS = 64, BURST_PODS = 12 };

struct backup {
    const char *name; /* of its Backup; NULL: it is only a file */
    const char *file; /* on the workstation; NULL: not downloaded yet */
    struct write_set writes;
    unsigned wipes;     /* before it was begun */
    unsigned deletions; /* the same */
    unsigned restores;  /* the same, of those that had ended */
    bool taken;
    bool complete;   /* no workload was deleted while it was taken */
    bool replicated; /* the cluster has converged since */
    bool lost;
};

static struct backup backups[MAX_BACKUPS];
static size_t count;
static unsigned wipes, restores;
static unsigned deletions; /* counts the start and the end of each, so it is odd during one */
static bool restoring;     /* a lock: a second restore would cancel the first */

static struct backup begin(void)
{
    struct backup b = {.wipes = wipes, .deletions = deletions, .restores = restores};
    writes_backup_begin(&b.writes);
    return b;
}

static struct backup *add(const struct backup *b)
{
    ASSERT(count < MAX_BACKUPS);
    backups[count] = *b;
    backups[count].taken = true;
    backups[count].complete = deletions == b->deletions && deletions % 2 == 0;
    return &backups[count++];
}

void backups_lose_holder(void)
{
    wipes++;
}

static const char *path_of(const struct backup *b)
{
    return sim_text(MACHINE_API "/backups/%s", b->name);
}

static void check_writes(const struct backup *b)
{
    static const char prefix[] = "configmaps/";
    struct write_set found = {0};
    const struct command_result r = world_run(
        WORKSTATION, ARGV("keelson", "objects", "list", "--file", b->file, "--namespace", "writes"),
        NULL, 60);
    if (r.status)
        sim_fail("the backup %s cannot be read: %s", b->name ?: b->file, r.err);
    for (const char *at = r.out; (at = strstr(at, prefix)); at++)
        writes_add(&found, at + strlen(prefix));
    writes_check(sim_text("the backup %s", b->name ?: b->file), &b->writes, &found);
}

bool backups_is_lost(const struct json *backup)
{
    return str_is(json_path_str(backup, "status.phase"), "Failed") &&
           strstr(json_path_cstr(backup, "status.message"), "create a new Backup");
}

/* The loss of a Backup is excused only if the cluster admits it, and a wipe explains it, or a
 * restore before it had finished. */
static const char *unless_lost(struct backup *b, const char *reason)
{
    const struct json *object;
    const bool explained =
        b->wipes != wipes || (!b->taken && (restoring || b->restores != restores));
    if (!reason || b->replicated || !explained || owner_get(path_of(b), &object) ||
        !backups_is_lost(object))
        return reason;
    b->lost = true;
    UNTIL(owner_delete(path_of(b)));
    return NULL;
}

static const char *check_content(struct backup *b, int server)
{
    const char *file = owner_new_name("/tmp/copy");
    const char *reason =
        owner_run_at(server, sim_text("backup --plain --from %s %s", b->name, file), NULL);
    if (reason)
        return unless_lost(b, reason);
    if (!b->file) {
        b->file = file;
        check_writes(b);
    } else if (!str_eq(world_read(WORKSTATION, b->file), world_read(WORKSTATION, file))) {
        sim_fail("node%d serves other content for the Backup %s", server + 1, b->name);
    }
    return NULL;
}

static const char *all_hold_copy(const struct backup *b)
{
    const struct json *object;
    const char *reason = owner_get(path_of(b), &object);
    const unsigned holders =
        json_count(json_get(json_first(json_path(object, "status.files")), "holders"));
    if (reason || holders != machines_count(true))
        return reason ?: sim_text("the Backup %s has %u holders", b->name, holders);
    EACH_MEMBER (m) {
        bool found = false;
        for (const char *const *f = world_list(m->id, DATA_DIR "/store/backups"); *f; f++)
            found |= str_starts(str_of(*f), str_of(sim_text("%s-", b->name)));
        if (!found)
            return sim_text("%s is a holder of %s, but has no file", m->name, b->name);
    }
    return NULL;
}

const char *backups_have_holders(void)
{
    const char *reason = NULL;
    for (const struct backup *b = backups; b < backups + count && !reason; b++)
        if (b->name && !b->lost)
            reason = all_hold_copy(b);
    return reason;
}

const char *backups_converged(void)
{
    const char *reason = NULL;
    for (struct backup *b = backups; b < backups + count && !reason; b++) {
        EACH_MEMBER (m)
            if (b->name && !b->lost && !reason)
                reason = check_content(b, m->id);
        b->replicated |= !reason;
    }
    return reason;
}

static struct backup *download(void)
{
    struct backup b = begin();
    b.file = owner_new_name("/tmp/backup");
    UNTIL(owner_run(sim_text("backup --plain %s", b.file)));
    writes_backup_end(&b.writes);
    check_writes(&b);
    return add(&b);
}

void backups_download(void)
{
    download();
}

static const char *is_taken(const struct backup *b)
{
    const struct json *object = NULL;
    const char *yaml = sim_text("apiVersion: " MACHINE_VERSION
                                "\nkind: Backup\nmetadata: {name: %s}\nspec: {plain: true}",
                                b->name);
    const char *reason = owner_apply(path_of(b), yaml) ?: owner_get(path_of(b), &object);
    const char *phase = json_path_cstr(object, "status.phase");
    if (reason || cstr_eq(phase, "Ready"))
        return reason;
    return sim_text("the Backup %s is %s: %s", b->name, phase,
                    json_path_cstr(object, "status.message"));
}

void backups_create(void)
{
    struct backup b = begin();
    b.name = owner_new_name("backup");
    UNTIL(unless_lost(&b, is_taken(&b)));
    writes_backup_end(&b.writes);
    struct backup *added = add(&b);
    UNTIL(added->lost ? NULL : check_content(added, owner_server()));
}

static struct backup *draw_backup(void)
{
    for (;;) {
        struct backup *b = &backups[sim_below(count)];
        if (b->file && b->complete)
            return b;
    }
}

/* Other users do not know of the restore. */
static void start_pods(void *ctx)
{
    const int64_t pause_ns = (int64_t)(20 + sim_below(200)) * MS;
    (void)ctx;
    for (int i = 0; i < BURST_PODS && !workloads_start_pod(); i++)
        task_sleep(pause_ns);
}

static const char *try_restore(const struct backup *b, const char *source, struct backup **ret_undo)
{
    struct backup undo = begin();
    const char *output;
    writes_restore_begin(&b->writes, &undo.writes);
    const char *reason =
        owner_run_at(owner_server(), sim_text("restore --in-place --yes %s", source), &output);
    if (reason)
        return reason;
    sim_trace("%s", output);
    writes_restore_end(&b->writes, &undo.writes);
    const char *name = strstr(output, "--from ");
    if (!name)
        sim_fail("the restore does not say how to undo it: %s", output);
    name += strlen("--from ");
    undo.name = sim_text("%.*s", (int)strcspn(name, " \n"), name);
    *ret_undo = add(&undo);
    return NULL;
}

static const char *draw_source(const struct backup *b)
{
    return b->name && !b->lost && sim_below(2) ? sim_text("--from %s", b->name) : b->file;
}

/* Returns the Backup that undoes it. */
static struct backup *restore(const struct backup *b)
{
    struct backup *undo = NULL;
    struct task *users = sim_below(2) ? task_start(start_pods, NULL) : NULL;
    UNTIL(try_restore(b, draw_source(b), &undo));
    restores++;
    credentials_check_revoked();
    UNTIL(pods_check_objects());
    if (users)
        task_join(users);
    return undo;
}

void backups_restore(void)
{
    owner_lock(&restoring);
    const struct backup *b = draw_backup();
    if (sim_below(4) == 0)
        UNTIL(owner_run(sim_text("restore --in-place --dry-run %s", draw_source(b))));
    restore(b);
    restoring = false;
}

void backups_restore_scale_down(void)
{
    task_sleep((int64_t)sim_below(8 * SECOND));
    const struct backup *b = download();
    owner_pause(8000);
    UNTIL(workloads_scale_cache_up());
    task_sleep((int64_t)sim_below(15 * SECOND));
    owner_lock(&restoring);
    if (b->complete)
        restore(b);
    restoring = false;
}

static const char *restore_objects(const char *selection)
{
    /* The claims exist, or else the owner has given up their data. */
    return owner_run(sim_text("objects restore --empty-volumes --file %s --namespace %s",
                              draw_backup()->file, selection));
}

static const struct deletion {
    const char *path, *selection;
} mistakes[] = {
    {APPS_API "/statefulsets/db", "default statefulset/db"},
    {CORE_API "/services/web", "default service/web"},
    {"/api/v1/namespaces/tools", "tools"},
};

static const char *bring_back(const struct deletion *d)
{
    const struct response r = owner_request("GET", d->path, NULL);
    if (r.status != 404 && (r.status != 200 || is_deleting(r.body)))
        return owner_failure(d->path, r) ?: sim_text("%s is still being deleted", d->path);
    return restore_objects(d->selection);
}

void backups_restore_and_undo(void)
{
    owner_lock(&restoring);
    struct backup *undo = restore(draw_backup());
    task_sleep((int64_t)sim_below(12 * SECOND));
    UNTIL(check_content(undo, owner_server()));
    if (!undo->lost)
        restore(undo);
    for (size_t i = 0; i < COUNT(mistakes) && !undo->complete; i++)
        UNTIL(bring_back(&mistakes[i]));
    restoring = false;
}

void backups_restore_objects(void)
{
    const struct deletion *d = &DRAW(mistakes);
    deletions++;
    UNTIL(owner_delete(d->path));
    owner_pause(10000);
    UNTIL(bring_back(d));
    deletions++;
}
