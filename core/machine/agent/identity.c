/* Reports what cannot change while the process runs: release, platform, role, boot and kernel. */
#include "lib/base/limits.h"
#include "lib/release/version.h"
#include "machine/agent/parts.h"

static int start(struct machine_agent *agent, void **ret_self)
{
    const struct machine_agent_options *o = machine_agent_options(agent);
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    machine_agent_set_status(agent, "version", json_new_cstr(&a, o->version));
    machine_agent_set_status(agent, "appliance", json_new_bool(&a, o->appliance));
    machine_agent_set_status(agent, "controlPlane", json_new_bool(&a, o->control_plane));
    machine_agent_set_status(agent, "bootID", json_new_cstr(&a, o->boot_id));
    machine_agent_set_status(agent, "joined", o->joined ? json_new_bool(&a, true) : NULL);
    struct json *formats = json_new(&a, JSON_OBJECT);
    json_set_i64(&a, formats, "readsMax", RELEASE_FORMAT_READS_MAX);
    json_set_cstr(&a, formats, "reportedBy", o->version);
    machine_agent_set_status(agent, "formats", formats);
    if (o->kernel_release) {
        struct json *kernel = json_new(&a, JSON_OBJECT);
        json_set_cstr(&a, kernel, "release", o->kernel_release);
        json_set_cstr(&a, kernel, "version", o->kernel_version);
        machine_agent_set_status(agent, "kernel", kernel);
    }
    *ret_self = NULL;
    return a.failed ? -E_NOMEM : 0;
}

const struct machine_part machine_part_identity = {.name = "identity", .start = start};
