/* See mirrors.h. */
#include "tests/sim/cluster/mirrors.h"

#include "lib/port/findings.h"
#include "tests/sim/cluster/configuration.h"
#include "tests/sim/cluster/machines.h"

#define NAME    "bulk"
#define DISK_ID "01234567-89ab-4def-8123-456789abcdef"

enum { MEMBERS = 2, MAX_OPERATION_MS = 10000, MAX_REBUILD_MS = 60000 };

static const char *const keys[MEMBERS] = {"disk", "mirror"};

/* All machines have disks with the same serials. */
static struct mirror {
    const char *serials[MEMBERS]; /* NULL: no such member. Without any, it is not mounted. */
    int64_t rebuilt_ns;
    int failures;
} mirrors[MACHINES];

static const char *failed_serial = "";
static bool in_use, was_used;

static const char *selected(const struct json *config, int i)
{
    return json_path_cstr(json_get(config, keys[i]), "serial");
}

/* The member that is to be added, or -1. */
static int find_due(const struct mirror *m, const struct json *config)
{
    for (int i = 0; i < MEMBERS; i++) {
        const char *serial = selected(config, i);
        if (serial[0] && !cstr_eq(serial, failed_serial) &&
            !(m->serials[i] && cstr_eq(serial, m->serials[i])))
            return i;
    }
    return -1;
}

static void report_mirror(const struct mirror *m, struct json *mirror)
{
    struct arena *a = &sim.arena;
    const char *state = sim.now_ns < m->rebuilt_ns ? "Rebuilding" : "Synchronized";
    json_set_cstr(a, mirror, "state", m->serials[0] && m->serials[1] ? state : "Degraded");
    json_set_i64(a, mirror, "failures", m->failures);
    json_set_cstr(a, mirror, "lastFailure", "the data disk " NAME " has lost a member");
    for (int i = 0; i < MEMBERS; i++) {
        struct json *member =
            json_append(a, json_array_at(a, mirror, "members"), json_new(a, JSON_OBJECT));
        json_set_cstr(a, member, "key", keys[i]);
        json_set_cstr(a, member, "serial", m->serials[i] ?: "");
        json_set_cstr(a, member, "state", m->serials[i] ? "Current" : "Missing");
    }
}

static void report(const struct mirror *m, const struct json *config, struct json *disks)
{
    struct arena *a = &sim.arena;
    const bool mounted = m->serials[0] || m->serials[1];
    if (!config && !mounted)
        return;
    struct json *disk = json_append(a, disks, json_new(a, JSON_OBJECT));
    json_set_cstr(a, disk, "name", NAME);
    json_set_cstr(a, disk, "id", DISK_ID);
    json_set_cstr(a, disk, "phase", !config ? "Unmounting" : mounted ? "Ready" : "Mounting");
    if (!config || find_due(m, config) >= 0)
        json_set_bool(a, disk, "due", true);
    if (!config || !mounted)
        return;
    json_set_cstr(a, disk, "path", DATA_DIR "/disks/" NAME "/keelson-" DISK_ID);
    json_set_i64(a, disk, "capacityBytes", 1 << 30);
    if (json_get(config, "mirror"))
        report_mirror(m, json_object_at(a, disk, "mirror"));
}

static void take_step(struct mirror *m, const struct json *config)
{
    const int i = find_due(m, config);
    if (!config)
        m->serials[0] = m->serials[1] = NULL;
    if (i < 0)
        return;
    m->serials[i] = sim_text("%s", selected(config, i));
    m->rebuilt_ns = sim.now_ns + owner_draw_delay_ns(MAX_REBUILD_MS);
}

bool mirrors_serve(int machine, struct appliance_call *call)
{
    if (call->operation != OPERATION_DATA_DISKS_STATUS &&
        call->operation != OPERATION_DATA_DISK_PREPARE)
        return false;
    call->delay_ms = owner_draw_delay_ns(MAX_OPERATION_MS) / MS;
    if (call->operation == OPERATION_DATA_DISK_PREPARE && sim_chance(4)) {
        call->result.rc = sim_chance(2) ? -E_BUSY : -E_IO;
        call->result.message = "a disk does not respond";
        return true;
    }
    struct mirror *m = &mirrors[machine];
    const struct json *config = json_path(call->settings, "storage.data_disks." NAME);
    struct json *body = json_new(&sim.arena, JSON_OBJECT);
    for (int i = 0; i < MEMBERS; i++)
        if (m->serials[i] && m->serials[!i] && cstr_eq(m->serials[i], failed_serial)) {
            m->serials[i] = NULL;
            m->failures++;
        }
    if (call->operation == OPERATION_DATA_DISK_PREPARE)
        take_step(m, config);
    else
        report(m, config, json_array_at(&sim.arena, body, "disks"));
    call->result.message = "";
    call->result.body = body;
    return true;
}

void mirrors_wipe(int machine)
{
    mirrors[machine] = (struct mirror){0};
}

/* ---- the owner ---- */

static const struct json *find_finding(const struct json *machine)
{
    JSON_EACH (finding, json_path(machine, "status.findings"))
        if (cstr_eq(json_path_cstr(finding, "reason"), FINDING_MIRROR_DEGRADED))
            return finding;
    return NULL;
}

static const char *summary_of(const struct json *disk)
{
    const struct json *members = json_path(disk, "mirror.members");
    if (!members)
        return json_path_cstr(disk, "phase");
    return sim_text("%s %s,%s", json_path_cstr(disk, "mirror.state"),
                    json_path_cstr(json_at(members, 0), "serial"),
                    json_path_cstr(json_at(members, 1), "serial"));
}

static const char *all_report(const char *wanted)
{
    const struct json *all = NULL;
    const char *reason = owner_list(MACHINE_API "/nodemachines", &all);
    JSON_EACH (machine, all) {
        const struct json *disk = json_first(json_path(machine, "status.dataDisks"));
        if (!cstr_eq(summary_of(disk), wanted))
            reason = sim_text("the data disk of %s is \"%s\", not \"%s\"", name_of(machine),
                              summary_of(disk), wanted);
        else if (json_path_i64(disk, "mirror.failures", 0) && !find_finding(machine))
            reason = sim_text("%s has lost a member without a finding", name_of(machine));
    }
    return reason;
}

const char *mirrors_converged(void)
{
    const struct json *all = NULL;
    const char *reason = was_used ? owner_list(MACHINE_API "/nodemachines", &all) : NULL;
    JSON_EACH (machine, all) {
        const struct json *finding = find_finding(machine);
        if (finding && !json_path_bool(finding, "acknowledged", false))
            reason = owner_run(sim_text("acknowledge %s %s", name_of(machine),
                                        json_path_cstr(finding, "id")))
                         ?: reason;
    }
    return reason;
}

/* mirror: NULL for a plain disk. */
static const char *configure(const char *disk, const char *mirror)
{
    const char *second = mirror ? sim_text(", mirror: {serial: %s}", mirror) : "";
    return configuration_apply(
        "data-disks",
        sim_text("storage: {data_disks: {" NAME ": {disk: {serial: %s}%s}}}", disk, second));
}

void mirrors_use(void)
{
    owner_lock(&in_use);
    was_used = true;
    const char *serials[MEMBERS] = {owner_new_name("disk"), owner_new_name("disk")};
    UNTIL(configure(serials[0], NULL) ?: all_report("Ready"));
    UNTIL(configure(serials[0], serials[1])
              ?: all_report(sim_text("Synchronized %s,%s", serials[0], serials[1])));

    const size_t lost = sim_below(MEMBERS);
    failed_serial = serials[lost];
    UNTIL(configure(serials[0], serials[1])
              ?: all_report(sim_text(lost ? "Degraded %s," : "Degraded ,%s", serials[!lost])));
    serials[lost] = owner_new_name("disk");
    UNTIL(configure(serials[0], serials[1])
              ?: all_report(sim_text("Synchronized %s,%s", serials[0], serials[1])));

    UNTIL(configuration_apply("data-disks", "storage: {data_disks: {}}")
              ?: all_report("") ?: mirrors_converged());
    in_use = false;
}
