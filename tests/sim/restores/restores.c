/* See restores.h. */
#include "tests/sim/restores/restores.h"

#include <signal.h>

#include "tests/sim/restores/apps.h"
#include "tests/sim/restores/faults.h"
#include "tests/sim/restores/ledger.h"

enum {
    QUIET_S = 12,     /* a node has then finished what it had begun */
    HOLD_WAIT_S = 90, /* for a commit of several volumes, which need not come */
};

/* The claims that one command or one file restores. */
struct restore {
    struct cluster *cluster;
    struct choice choice;
    bool included[CLAIMS];
    const struct restic_record *records[CLAIMS];
    unsigned misses;  /* of restic, before it began */
    bool interrupted; /* the command is killed once, and then run again */
};

#define INDEX(r, claim) ((claim) - (r)->cluster->objects.claims)
#define EACH_INCLUDED(claim, r)      \
    EACH_CLAIM (claim, (r)->cluster) \
        if ((r)->included[INDEX(r, claim)])

static unsigned checked;

unsigned restores_count(void)
{
    return checked;
}

static void include(struct restore *r, struct claim *claim)
{
    r->included[INDEX(r, claim)] = true;
    r->misses = restic_misses();
    claim->rows = claim->seen = NULL;
}

/* ---- results ---- */

static const char *health_of(const struct cluster *c, const char **ret_output)
{
    const char *reason = owner_run_at(c->control, "health", ret_output);
    return **ret_output ? NULL : reason;
}

static bool has_problem_with(const char *output, const struct claim *claim)
{
    struct str line, rest = str_of(output);
    while (str_split(&rest, '\n', &line))
        if (str_find(line, STR("estore")) >= 0 &&
            str_find(line, str_of(sim_text("default/%s", claim->name))) >= 0)
            return true;
    return false;
}

static const char *reports_problem(const struct cluster *c, const struct claim *claim)
{
    const char *output;
    const char *reason = health_of(c, &output);
    if (reason || has_problem_with(output, claim))
        return reason;
    return sim_text("health has no problem with the restore of %s", claim->name);
}

static const char *describe_choice(const struct choice *c)
{
    if (c->file)
        return sim_text("the file of cluster %d, %s, run %lld", c->file->cluster->number,
                        c->file->backup, (long long)(c->file->time_s - START_S));
    return sim_text("%s in cluster %d%s", c->backup, c->cluster->number,
                    c->time_s ? sim_text(" as of %lld", (long long)(c->time_s - START_S)) : "");
}

static void check_restored(struct restore *r, struct claim *claim)
{
    const char *rows = site_read(r->cluster, claim);
    const struct verdict v = ledger_judge(&r->choice, claim->name, rows);
    sim_trace("%s is restored from %s: %s", claim->name, describe_choice(&r->choice),
              ledger_describe(v.record));
    if (!v.record)
        sim_fail("a restore from %s gives %s instead of %s", describe_choice(&r->choice),
                 ledger_describe_rows(rows),
                 ledger_describe(ledger_promise(&r->choice, claim->name)));
    if (claim->seen && !cstr_eq(claim->seen, rows))
        sim_fail("a pod has started on \"%s\" before %s was restored", claim->seen, claim->name);
    if (v.needs_problem)
        UNTIL(reports_problem(r->cluster, claim));
    r->records[INDEX(r, claim)] = v.record;
    checked++;
}

static void check_moments(struct restore *r)
{
    EACH_INCLUDED (a, r)
        for (const struct claim *b = r->cluster->objects.claims; b < a; b++)
            if (a->app == b->app && r->records[INDEX(r, a)] && r->records[INDEX(r, b)])
                ledger_check_moment(&r->choice, r->records[INDEX(r, a)], r->records[INDEX(r, b)]);
}

/* NULL: it has succeeded, or has failed for want of a backup, which may be damaged, or have expired
 * since it was chosen. */
static const char *has_ended(struct restore *r, const struct claim *claim, bool *ret_succeeded)
{
    const struct response response = world_request(owner_api(r->cluster->control), "GET",
                                                   sim_text(RESTORES "%s", claim->name), NULL);
    const struct json *status = json_get(response.body, "status");
    const char *phase = json_path_cstr(status, "phase");
    const struct cluster *began_in = site_cluster_with_id(json_path_cstr(status, "cluster"));
    const bool promised = ledger_promise(&r->choice, claim->name) && restic_misses() == r->misses;
    *ret_succeeded = cstr_eq(phase, "Succeeded");
    if (began_in && began_in != r->cluster)
        return sim_text("%s still has the VolumeRestore of cluster %d", claim->name,
                        began_in->number);
    if (*ret_succeeded || (!promised && cstr_eq(phase, "Failed")))
        return NULL;
    return owner_failure(claim->name, response)
               ?: sim_text("the restore of %s is %s: %s", claim->name, phase,
                           json_path_cstr(status, "message"));
}

static void release(struct restore *r)
{
    EACH_INCLUDED (claim, r)
        claim->rows = site_read(r->cluster, claim);
}

/* ---- by command ---- */

/* held: the Backup whose commit is held, or NULL. */
static struct restore begin_command(const char *held)
{
    const struct backup *b = backup_draw(sim_below(2));
    if (held)
        return (struct restore){.cluster = PRIMARY, .choice = {.cluster = PRIMARY, .backup = held}};
    struct restore r = {.cluster = PRIMARY, .choice = {.cluster = PRIMARY, .backup = b->name}};
    unsigned seen = 0;
    if (sim_below(2))
        return r;
    EACH_RECORD (record)
        if (cstr_eq(record->backup, b->name) && seen < 3 * CLAIMS && sim_chance(++seen))
            r.choice.time_s =
                (sim_below(2) ? record->run_s : record->read_s) + (int)sim_below(3) - 1;
    return r;
}

static bool is_promised(struct restore *r)
{
    EACH_INCLUDED (claim, r)
        if (!ledger_promise(&r->choice, claim->name))
            return false;
    return true;
}

static void run_until_killed(void *ctx)
{
    const char **command = ctx;
    (void)!owner_run(*command);
    *command = NULL;
}

/* Leaves only one of its VolumeRestores, as if it had not created the others yet. */
static void interrupt_command(struct restore *r, const char *command)
{
    const struct json *restores = NULL;
    task_start(run_until_killed, &command);
    while (command &&
           (owner_list(MACHINE_API "/volumerestores", &restores) || !json_count(restores)))
        task_sleep(200 * MS);
    for (; command; task_sleep(MS))
        world_signal(world_find(WORKSTATION, NULL), SIGKILL);
    EACH_INCLUDED (claim, r)
        if (!json_count(restores) || !cstr_eq(claim->name, name_of(json_first(restores))))
            app_delete_restore(claim);
}

/* Only a failure for want of a backup is final. So is one for damage: a claim that is being
 * restored again and again gets no backup that would repair it. */
static const char *try_command(struct restore *r, const char *words, bool *ret_succeeded)
{
    const char *time =
        r->choice.time_s ? sim_text(" --time %s", site_time_text(r->choice.time_s)) : "";
    EACH_NODE (m)
        UNTIL(machine_is_ready(m));
    r->choice.since_ns = sim.now_ns;
    const unsigned changes = ledger_count_changes(r->choice.backup);
    const char *command =
        sim_text("volume restore %s --yes --from %s%s", words, r->choice.backup, time);
    if (r->interrupted)
        interrupt_command(r, command);
    r->interrupted = false;
    const char *reason = owner_run(command);
    if (reason && strstr(reason, "has no snapshot") &&
        changes == ledger_count_changes(r->choice.backup))
        sim_fail("a command loses the point that it has shown: %s", reason);
    *ret_succeeded = !reason;
    if (reason)
        EACH_INCLUDED (claim, r)
            app_delete_restore(claim);
    return is_promised(r) && restic_misses() == r->misses ? reason : NULL;
}

static bool run_command(struct restore *r, const char *words)
{
    bool succeeded;
    UNTIL(try_command(r, words, &succeeded));
    if (!succeeded)
        task_sleep(QUIET_S * SECOND);
    return succeeded;
}

static bool create_object(struct restore *r, const struct claim *claim, bool part)
{
    const int64_t time_s = r->choice.time_s;
    bool succeeded;
    r->choice.since_ns = sim.now_ns;
    UNTIL(owner_apply(sim_text(RESTORES "%s", claim->name),
                      sim_text("apiVersion: " MACHINE_VERSION "\nkind: VolumeRestore\n"
                               "metadata: {name: %s}\nspec: {backupName: %s, %s%s}",
                               claim->name, r->choice.backup, part ? "path: rows, " : "",
                               time_s ? sim_text("time: '%s'", site_time_text(time_s)) : "")));
    UNTIL(has_ended(r, claim, &succeeded));
    if (!succeeded) {
        app_delete_restore(claim);
        task_sleep(QUIET_S * SECOND);
    }
    return succeeded;
}

static void finish(struct restore *r, bool succeeded)
{
    EACH_INCLUDED (claim, r) {
        if (succeeded)
            check_restored(r, claim);
        app_delete_restore(claim);
    }
    check_moments(r);
    release(r);
    site_check_volumes();
}

/* A second command would redo it, so one that a fault has interrupted is not repeated. */
static void undo(struct claim *claim)
{
    const char *before = claim->rows;
    EACH_NODE (m)
        UNTIL(machine_is_ready(m));
    const unsigned faults = faults_count();
    const bool quiet = faults_have_ended();
    claim->rows = NULL;
    const char *reason = owner_run(sim_text("volume restore %s --undo --yes", claim->name));
    if (reason && quiet && faults == faults_count())
        sim_fail("%s", reason);
    app_delete_restore(claim);
    if (reason)
        task_sleep(QUIET_S * SECOND);
    claim->rows = site_read(PRIMARY, claim);
    if (!cstr_eq(claim->rows, claim->replaced) && !(reason && cstr_eq(claim->rows, before)))
        sim_fail("an undo gives \"%s\" instead of \"%s\"", claim->rows, claim->replaced);
}

static void restore_one(struct claim *claim, bool then_undo, const char *held)
{
    const bool part = sim_chance(4);
    app_stop(claim->app);
    struct restore r = begin_command(held);
    include(&r, claim);
    const bool succeeded =
        sim_below(2) ? create_object(&r, claim, part)
                     : run_command(&r, sim_text("%s%s", claim->name, part ? " --path rows" : ""));
    finish(&r, succeeded);
    app_start(claim->app);
    if (!succeeded || !then_undo)
        return;
    owner_pause(20000);
    app_stop(claim->app);
    undo(claim);
    app_start(claim->app);
}

void restore_claim(void)
{
    restore_one(&DRAW(PRIMARY->objects.claims), false, NULL);
}

void restore_and_undo(void)
{
    restore_one(&DRAW(PRIMARY->objects.claims), true, NULL);
}

static const char *has_no_restore(const struct claim *claim)
{
    const int status = world_request(owner_api(PRIMARY->control), "GET",
                                     sim_text(RESTORES "%s", claim->name), NULL)
                           .status;
    return status == 404 ? NULL : sim_text("the VolumeRestore of %s gives %d", claim->name, status);
}

/* --all names a claim that its Backup has never backed up, and succeeds without it. */
static void exclude_if_left(struct restore *r, struct claim *claim, const char *rows_before)
{
    const char *rows = site_read(PRIMARY, claim);
    if (!cstr_eq(rows, rows_before) || ledger_promise(&r->choice, claim->name) ||
        ledger_judge(&r->choice, claim->name, rows).record)
        return;
    UNTIL(has_no_restore(claim));
    r->included[INDEX(r, claim)] = false;
    claim->rows = rows;
}

static void restore_selected(const char *held)
{
    const char *rows_before[CLAIMS] = {0};
    for (int app = 0; app < APPS; app++)
        app_stop(app);
    struct restore r = begin_command(held);
    r.interrupted = sim_chance(held ? 2 : 4);
    EACH_CLAIM (claim, PRIMARY)
        if (claim->selected) {
            rows_before[INDEX(&r, claim)] = site_read(PRIMARY, claim);
            include(&r, claim);
        }
    const bool succeeded = run_command(&r, "--all");
    EACH_INCLUDED (claim, &r)
        if (succeeded)
            exclude_if_left(&r, claim, rows_before[INDEX(&r, claim)]);
    finish(&r, succeeded);
    for (int app = 0; app < APPS; app++)
        app_start(app);
}

void restore_all(void)
{
    restore_selected(NULL);
}

void restore_during_commit(void)
{
    const char *held = backup_draw(true)->name;
    const bool all = sim_below(2);
    restic_hold_commit(held, (unsigned)sim_below(3), all ? CLAIMS : 1);
    for (int i = 0; i < HOLD_WAIT_S && !restic_holds_commit(); i++)
        task_sleep(SECOND);
    if (all)
        restore_selected(held);
    else
        restore_one(&DRAW(PRIMARY->objects.claims), false, held);
    restic_release_commit();
}

static bool restore_into_new_claim(struct claim *claim, const char *backup)
{
    struct restore r = {.cluster = PRIMARY, .choice = {.cluster = PRIMARY, .backup = backup}};
    const char *node = machines[PRIMARY->objects.nodes[claim->app]].name;
    include(&r, claim);
    if (!run_command(&r, sim_text("%s --size 8Mi --node %s", claim->name, node)))
        return false;
    app_adopt_claim(claim);
    finish(&r, true);
    return true;
}

void restore_on_other_node(void)
{
    const int app = (int)sim_below(APPS);
    const struct backup *b = backup_draw(false);
    bool restored = true;
    app_delete(app);
    PRIMARY->objects.nodes[app] = PRIMARY->objects.nodes[app] == CONTROL ? WORKER : CONTROL;
    EACH_CLAIM (claim, PRIMARY)
        if (claim->app == app)
            restored = restored && restore_into_new_claim(claim, b->name);
    if (restored) {
        app_start(app);
    } else {
        app_delete(app);
        app_create(app);
    }
}

/* ---- from a file ---- */

/* It waits, because the pod uses the volume. A power cut would end that. */
static const struct file *download_during_restore(const struct backup *b)
{
    const struct claim *claim = &DRAW(PRIMARY->objects.claims);
    const char *path = sim_text(RESTORES "%s", claim->name);
    faults_stop();
    app_start(claim->app);
    UNTIL(owner_apply(path, sim_text("apiVersion: " MACHINE_VERSION "\nkind: VolumeRestore\n"
                                     "metadata: {name: %s}\nspec: {backupName: %s}",
                                     claim->name, b->name)));
    PRIMARY->objects.awaits_restore = claim;
    const struct file *f = files_download(b);
    PRIMARY->objects.awaits_restore = NULL;
    app_delete_restore(claim);
    task_sleep(SECOND);
    faults_make_rare();
    return f;
}

static const struct file *choose_file(void)
{
    const struct file *f = sim_chance(3) ? files_draw() : NULL;
    if (!f && sim_chance(5))
        f = download_during_restore(backup_draw(true));
    if (!f)
        f = files_download(sim_chance(3) ? backup_run_once() : backup_draw(true));
    task_sleep(sim_chance(3) ? 0 : owner_draw_delay_ns(20000) + (int64_t)sim_below(30) * SECOND);
    return f;
}

static void install(struct cluster *c)
{
    struct machine *m = &machines[c->control];
    world_write(m->id, CONFIG_FILE, STR("name: node1\n" PASSPHRASE));
    world_write(m->id, "/tmp/backup", world_read(WORKSTATION, c->origin->path));
    world_write(m->id, DATA_DIR "/empty", STR("")); /* creates the directory */
    world_remove(m->id, DATA_DIR "/empty");
    const struct command_result r = world_run(m->id,
                                              ARGV("keelson", "restore", "/tmp/backup", "--data",
                                                   DATA_DIR, "--config", CONFIG_FILE, "--yes"),
                                              NULL, 60);
    if (r.status)
        sim_fail("the file cannot be restored: %s", r.err);
    sim_trace("cluster %d starts on node%d, from %s", c->number, m->id + 1, c->origin->path);
    m->control = true;
    site_assign(m->id, c);
    machine_restart_service(m);
}

static void erase(struct machine *m)
{
    site_assign(m->id, NULL);
    machine_power_off(m);
    machine_wipe(m);
    machine_power_on(m);
    UNTIL(world_powered(m->id) ? NULL : "the machine is off");
}

/* Sets ret_lacking for each pod that is left without some of its data. */
static void await_volumes(struct restore *r, bool ret_lacking[APPS])
{
    EACH_INCLUDED (claim, r) {
        bool succeeded = false;
        if (claim->selected)
            UNTIL(has_ended(r, claim, &succeeded));
        if (succeeded)
            check_restored(r, claim);
        ret_lacking[claim->app] |= !succeeded;
    }
    check_moments(r);
    EACH_INCLUDED (claim, r)
        if (!ret_lacking[claim->app])
            claim->rows = site_read(r->cluster, claim);
}

static struct restore begin_file(const struct file *f, int control)
{
    struct cluster *c = site_restore(f, control);
    struct restore r = {.cluster = c, .choice = {.cluster = c, .file = f, .since_ns = sim.now_ns}};
    c->objects.awaits_restore = NULL;
    EACH_CLAIM (claim, c)
        if (c->objects.nodes[claim->app] == CONTROL)
            include(&r, claim);
    return r;
}

static void copy_from(const struct file *f)
{
    bool lacking[APPS] = {0};
    erase(&machines[SPARE]);
    struct restore r = begin_file(f, SPARE);
    install(r.cluster);
    await_volumes(&r, lacking);
}

void restore_copy(void)
{
    copy_from(choose_file());
}

void restore_copy_during_commit(void)
{
    erase(&machines[SPARE]);
    const struct backup *b = sim_chance(3) ? backup_run_once() : backup_draw(true);
    const struct file *f = files_download(b);
    restic_hold_commit(b->name, sim_chance(4), 1 + (unsigned)sim_below(sim_below(2) ? 2 : 6));
    copy_from(f);
    restic_release_commit();
}

/* The worker may finish a job that it has. It gets no other while the control plane is gone. */
static void hand_over_worker(struct cluster *c)
{
    if (sim_below(2)) {
        machine_power_off(&machines[WORKER]);
        machine_power_on(&machines[WORKER]);
    }
    for (int64_t until_ns = sim.now_ns + QUIET_S * SECOND; sim.now_ns < until_ns;
         task_sleep(100 * MS))
        if (restic_is_running(WORKER))
            until_ns = sim.now_ns + QUIET_S * SECOND;
    EACH_CLAIM (claim, c)
        if (c->objects.nodes[claim->app] == WORKER)
            claim->rows = site_cluster_on(WORKER)->objects.claims[claim - c->objects.claims].rows;
    memcpy(c->started_s, site_cluster_on(WORKER)->started_s, sizeof c->started_s);
    site_assign(WORKER, c);
}

/* It would replace an intact volume as soon as the pod is gone. */
static void tempt_inherited_restore(const struct claim *claim)
{
    if (PRIMARY->objects.nodes[claim->app] != WORKER)
        return;
    app_stop(claim->app);
    task_sleep(2 * QUIET_S * SECOND);
    app_delete_restore(claim);
    app_start(claim->app);
}

void restore_lost_machine(void)
{
    bool lacking[APPS] = {0};
    const struct file *f = choose_file();
    erase(&machines[CONTROL]);
    struct restore r = begin_file(f, CONTROL);
    hand_over_worker(r.cluster);
    r.choice.since_ns = sim.now_ns;
    install(r.cluster);
    await_volumes(&r, lacking);
    if (f->objects.awaits_restore)
        tempt_inherited_restore(f->objects.awaits_restore);
    for (int app = 0; app < APPS; app++)
        if (lacking[app]) {
            app_delete(app);
            app_create(app);
        }
    EACH_CLAIM (claim, PRIMARY)
        app_delete_restore(claim);
    for (int app = 0; app < APPS; app++)
        app_start(app);
}
