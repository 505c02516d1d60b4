/* See existing_disks.h. */
#include "tests/sim/cluster/existing_disks.h"

#include "tests/sim/cluster/configuration.h"
#include "tests/sim/cluster/machines.h"
#include "tests/sim/cluster/owner.h"

enum { MAX_OPERATION_MS = 10000 };

static bool connected, in_use;

bool existing_disks_serve(struct appliance_call *call)
{
    if (call->operation != OPERATION_EXISTING_DISKS)
        return false;
    call->delay_ms = owner_draw_delay_ns(MAX_OPERATION_MS) / MS;
    if (sim_chance(8)) {
        call->result.rc = sim_chance(2) ? -E_BUSY : -E_TIMEOUT;
        call->result.message = "a disk does not respond";
        return true;
    }
    struct arena *a = &sim.arena;
    struct json *body = json_new(a, JSON_OBJECT);
    JSON_EACH (entry, json_path(call->settings, "storage.existing_disks")) {
        struct json *disk =
            json_append(a, json_array_at(a, body, "disks"), json_new(a, JSON_OBJECT));
        json_set_str(a, disk, "name", entry->key);
        json_set_cstr(a, disk, "phase", connected ? "Ready" : "Missing");
    }
    call->result.message = "";
    call->result.body = body;
    return true;
}

static const char *all_report(const char *wanted)
{
    const struct json *all = NULL;
    const char *reason = owner_list(MACHINE_API "/nodemachines", &all);
    JSON_EACH (machine, all) {
        const char *phase =
            json_path_cstr(json_first(json_path(machine, "status.existingDisks")), "phase");
        if (!cstr_eq(phase, wanted))
            reason = sim_text("the existing disk of %s is \"%s\", not \"%s\"", name_of(machine),
                              phase, wanted);
    }
    return reason;
}

void existing_disks_use(void)
{
    static const char photos[] = "storage: {existing_disks: {photos: {label: Photos}}}";
    owner_lock(&in_use);
    for (int step = 0; step < 3; step++) {
        connected = step != 1;
        UNTIL(configuration_apply("existing-disks", photos)
                  ?: all_report(connected ? "Ready" : "Missing"));
    }
    UNTIL(configuration_apply("existing-disks", "storage: {existing_disks: {}}") ?: all_report(""));
    in_use = false;
}
