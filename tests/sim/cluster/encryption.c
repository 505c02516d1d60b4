/* See encryption.h. */
#include "tests/sim/cluster/encryption.h"

#include "tests/sim/cluster/machines.h"
#include "tests/sim/cluster/volumes.h"
#include "tests/sim/cluster/workloads.h"

enum { MAX_OPERATION_MS = 5000 };

bool encryption_serve(int machine, struct appliance_call *call)
{
    if (call->operation != OPERATION_VOLUME_KEYS ||
        !(containers_table(machine)->has_key || json_count(json_get(call->arguments, "wanted"))))
        return false;
    call->delay_ms = owner_draw_delay_ns(MAX_OPERATION_MS) / MS;
    if (sim_chance(4)) {
        call->result.rc = -E_IO;
        call->result.message = "the key cannot be read";
        return true;
    }
    struct json *body = json_new(&sim.arena, JSON_OBJECT);
    json_set_bool(&sim.arena, body, "inUse", true);
    containers_open_key(machine);
    call->result.message = "";
    call->result.body = body;
    return true;
}

void encryption_use_volume(void)
{
    UNTIL(volumes_start_empty() ?: workloads_run_vault());
    const struct volume *v = volumes_find("default", "vault-0");
    if (v && !world_read(v->machine, sim_text("%s/" ENCRYPTED_MARK, v->directory)).p)
        sim_fail("the volume %s is in clear text", v->name);
}
