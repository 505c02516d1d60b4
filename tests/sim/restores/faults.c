/* See faults.h. */
#include "tests/sim/restores/faults.h"

#include "tests/sim/restores/apps.h"
#include "tests/sim/restores/ledger.h"
#include "tests/sim/restores/restores.h"

#define JOBS MACHINE_API "/volumejobs"

enum { MAX_OFF_S = 8, RECOVERY_S = 30, DELETIONS = 8, STOP_S = 60 };

static uint64_t cut_one_in; /* 0: none */
static unsigned count;
static int64_t last_ns = -RECOVERY_S * SECOND;

unsigned faults_count(void)
{
    return count;
}

bool faults_have_ended(void)
{
    return sim.now_ns >= last_ns + RECOVERY_S * SECOND;
}

static void note_fault(void)
{
    count++;
    last_ns = sim.now_ns;
}

/* ---- errors and power cuts ---- */

static void end_power_cut(void *machine)
{
    task_sleep((int64_t)sim_below(MAX_OFF_S * SECOND));
    machine_power_on(machine);
}

static void maybe_cut_power(int machine)
{
    if (!cut_one_in || !sim_chance(cut_one_in))
        return;
    sim_trace("fault: node%d loses power", machine + 1);
    note_fault();
    machine_power_off(&machines[machine]);
    task_start(end_power_cut, &machines[machine]);
}

static void set_rates(uint64_t error_one_in, uint64_t power_one_in)
{
    cut_one_in = power_one_in;
    restic_configure(&(struct restic_options){.error_one_in = error_one_in,
                                              .max_delay_ms = 1500,
                                              .writes = ledger_check_job,
                                              .read = ledger_check_read,
                                              .forgotten = ledger_check_forgotten,
                                              .pauses = maybe_cut_power});
}

void faults_make_rare(void)
{
    const uint64_t error_one_in = sim_below(2) ? 60 : 0;
    set_rates(error_one_in, sim_below(2) ? 200 : 0);
}

void faults_stop(void)
{
    set_rates(0, 0);
}

void faults_interrupt_backup(void)
{
    const struct backup *b = sim_below(2) ? backup_run_once() : backup_draw(true);
    const bool errors = sim_below(2);
    set_rates(errors ? 6 : 0, !errors || sim_chance(3) ? 8 : 0);
    files_download(b);
    task_sleep((int64_t)sim_below(40 * SECOND));
    faults_make_rare();
}

/* ---- deleted jobs ---- */

static void delete_jobs(void *ctx)
{
    (void)ctx;
    for (int i = 0; i < DELETIONS; i++) {
        const struct json *jobs;
        task_sleep((int64_t)sim_below(10 * SECOND));
        if (owner_list(JOBS, &jobs) || !json_count(jobs))
            continue;
        const struct json *chosen = json_at(jobs, (uint32_t)sim_below(json_count(jobs)));
        JSON_EACH (job, jobs)
            if (str_is(json_path_str(job, "status.phase"), "Running") && sim_below(2))
                chosen = job;
        if (str_is(json_path_str(chosen, "spec.type"), "Check"))
            continue; /* its deletion declines the restore */
        note_fault();
        owner_delete_object(sim_text(JOBS "/%s", name_of(chosen)), chosen);
        note_fault();
    }
}

void faults_delete_jobs(void)
{
    task_start(delete_jobs, NULL);
}

/* ---- a stalled backup ---- */

static const struct claim *draw_selected_claim(void)
{
    for (;;) {
        const struct claim *c = &DRAW(PRIMARY->objects.claims);
        if (c->selected)
            return c;
    }
}

static const char *delete_backup_jobs(void)
{
    const struct json *jobs;
    const char *reason = owner_list(JOBS, &jobs);
    JSON_EACH (job, jobs)
        if (str_is(json_path_str(job, "spec.type"), "Backup"))
            reason = reason ?: owner_delete(sim_text(JOBS "/%s", name_of(job)));
    return reason;
}

void faults_stall_backup(void)
{
    const int machine = site_machine_of(PRIMARY, draw_selected_claim()->app);
    restic_stall(machine);
    for (const int64_t until_ns = sim.now_ns + RESTIC_DEADLINE_S * SECOND;
         !restic_is_stalled(machine); task_sleep(200 * MS))
        if (sim.now_ns > until_ns)
            sim_fail("node%d makes no backup", machine + 1);
    const int64_t deadline_ns = sim.now_ns + RESTIC_DEADLINE_S * SECOND;
    restore_claim();
    if (sim.now_ns >= deadline_ns - SECOND)
        sim_fail("a restore has waited for a stalled backup");
    UNTIL(delete_backup_jobs());
    for (int i = 0; restic_is_stalled(machine); i++, task_sleep(SECOND))
        if (i == STOP_S)
            sim_fail("a stalled backup outlives its job");
}

/* ---- damage ---- */

static const struct restic_record *find_backup(const struct claim *c, const struct backup *b)
{
    EACH_RECORD (r)
        if (r->objects && site_cluster_with_id(r->cluster) == PRIMARY &&
            cstr_eq(r->volume, c->volume) && cstr_eq(r->backup, b->name))
            return r;
    return NULL;
}

static bool health_reports_damage(void)
{
    const char *output;
    return owner_run_at(CONTROL, "health", &output) && strstr(output, RESTIC_DAMAGE_MESSAGE);
}

/* A copy could find and fix the damage first. */
void faults_damage_repository(void)
{
    const struct restic_record *r = find_backup(draw_selected_claim(), backup_draw(true));
    if (!r)
        return;
    const bool watched = !site_cluster_on(SPARE) && sim_below(2);
    const unsigned before = count;
    bool reported = false;
    restic_damage(r);
    if (!watched)
        restore_claim();
    for (const int64_t since_ns = sim.now_ns; restic_is_damaged(r); task_sleep(SECOND)) {
        reported = reported || (watched && health_reports_damage());
        if (sim.now_ns > since_ns + RESTIC_DEADLINE_S * SECOND)
            sim_fail("no backup stores the lost data of %s again", r->claim);
    }
    if (watched && !reported && !health_reports_damage() && count == before)
        sim_fail("health has not reported the damage of %s", r->repository);
}
