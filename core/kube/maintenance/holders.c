/* Which nodes hold the lock or are down, according to the stored objects. See maintenance.h. */
#include <stdlib.h>
#include <string.h>

#include "kube/machine_api/machine_configuration.h"
#include "kube/machine_api/machine_power.h"
#include "kube/maintenance/maintenance.h"

static bool is_between_releases(const struct json *machine)
{
    const char *phase = json_path_cstr(machine, "status.release.phase");
    for (const struct json *s = json_first(json_path(machine, "status.slots")); s; s = s->next)
        if (json_path_bool(s, "booted", false) && str_is(json_path_str(s, "state"), "Trial"))
            return true;
    return cstr_eq(phase, "Rebooting") || cstr_eq(phase, "Trial");
}

static bool is_activating(const struct json *machine)
{
    const struct json *request = json_path(machine, "spec.release");
    const char *phase = json_path_cstr(machine, "status.release.phase");
    if (!json_path_bool(request, "activate", false))
        return false;
    if (str_eq(json_path_str(request, "request"), json_path_str(machine, "status.release.request")))
        return !cstr_eq(phase, "Confirmed") && !cstr_eq(phase, "RolledBack") &&
               !cstr_eq(phase, "Refused");
    return is_between_releases(machine) ||
           !str_eq(json_path_str(request, "version"), json_path_str(machine, "status.version"));
}

struct maintenance_causes maintenance_causes_of(const struct json *machine, int64_t now_ms)
{
    const char *action = json_path_cstr(machine, "spec.power.action");
    unsigned requested = 0, reported = 0;
    if (is_activating(machine))
        requested |= MAINTENANCE_UPGRADE;
    if (node_configuration_in_progress(machine))
        requested |= MAINTENANCE_CONFIGURATION;
    if (machine_power_is_active(machine, now_ms))
        requested |= cstr_eq(action, "Reset")      ? MAINTENANCE_RESET
                     : cstr_eq(action, "Shutdown") ? MAINTENANCE_SHUTDOWN
                                                   : MAINTENANCE_REBOOT;
    if (is_between_releases(machine))
        reported |= MAINTENANCE_UPGRADE;
    if (str_is(json_path_str(machine, "status.configuration.phase"), "Trial"))
        reported |= MAINTENANCE_CONFIGURATION;
    return (struct maintenance_causes){.held = requested & ~(unsigned)MAINTENANCE_SHUTDOWN,
                                       .down = requested | reported};
}

bool maintenance_entry_holds(const struct json *entry)
{
    struct str phase = json_path_str(entry, "phase");
    return str_is(phase, "Draining") || str_is(phase, "Rebooting") || str_is(phase, "Trial");
}

const struct maintenance_node *maintenance_find(const struct maintenance *m, const char *name)
{
    static const struct maintenance_node in_service = {.name = ""};
    const struct maintenance_node *n = m->nodes;
    while (n && !cstr_eq(n->name, name))
        n = n->next;
    return n ? n : &in_service;
}

/* NULL: out of memory. */
static struct maintenance_node *find_or_add(struct maintenance *m, const char *name)
{
    struct maintenance_node **at = &m->nodes;
    while (*at && strcmp((*at)->name, name) < 0)
        at = &(*at)->next;
    if (*at && cstr_eq((*at)->name, name))
        return *at;
    struct maintenance_node *n = arena_zalloc(m->arena, sizeof *n);
    if (!n || !(n->name = arena_strdup(m->arena, name)))
        return NULL;
    n->next = *at;
    *at = n;
    return n;
}

void maintenance_add_member(struct maintenance *m, const struct json *member)
{
    struct maintenance_node *n = find_or_add(m, json_path_cstr(member, "metadata.name"));
    if (!n)
        return;
    n->control_plane = true;
    if (!json_path_str(member, "metadata.deletionTimestamp").n)
        n->member_id = strtoull(json_path_cstr(member, "spec.id"), NULL, 16);
}

void maintenance_add_machine(struct maintenance *m, const struct json *machine)
{
    const char *name = json_path_cstr(machine, "metadata.name");
    const struct maintenance_causes causes = maintenance_causes_of(machine, m->now_ms);
    const bool control_plane = json_path_bool(machine, "status.controlPlane", false);
    struct maintenance_node *n = control_plane || causes.down ? find_or_add(m, name) : NULL;
    if (!n)
        return;
    n->causes.down |= causes.down;
    n->forced_reset =
        (causes.down & MAINTENANCE_RESET) && json_path_bool(machine, "spec.power.force", false);
    if (m->has_node(m->ctx, name)) {
        n->serves_api |= control_plane;
        n->control_plane |= control_plane;
        n->causes.held |= causes.held;
    }
}

void maintenance_hold(struct maintenance *m, const char *node, enum maintenance_cause cause,
                      const char *upgrade)
{
    struct maintenance_node *n = m->has_node(m->ctx, node) ? find_or_add(m, node) : NULL;
    if (!n)
        return;
    n->causes.held |= cause;
    if (upgrade)
        n->upgrade = arena_strdup(m->arena, upgrade);
}

void maintenance_set_limits(struct maintenance *m, const struct json *upgrade_spec,
                            int64_t worker_count)
{
    const struct json *max = json_get(upgrade_spec, "maxUnavailable");
    m->max_unavailable = json_is(max, JSON_STRING)
                             ? strtoll(json_cstr(max), NULL, 10) * worker_count / 100
                             : json_i64(max, 1);
    m->allow_quorum_loss = json_path_bool(upgrade_spec, "allowQuorumLoss", false);
    m->skips_drain = json_path_bool(upgrade_spec, "drain.skip", false);
}

void maintenance_add_upgrade(struct maintenance *m, const struct json *upgrade)
{
    int64_t worker_count = 0;
    bool holds = false;
    for (const struct json *e = json_first(json_path(upgrade, "status.nodes")); e; e = e->next) {
        const char *node = json_path_cstr(e, "name");
        worker_count += !str_is(json_path_str(e, "phase"), "Skipped") &&
                        !maintenance_find(m, node)->control_plane;
        if (maintenance_entry_holds(e)) {
            maintenance_hold(m, node, MAINTENANCE_UPGRADE,
                             json_path_cstr(upgrade, "metadata.name"));
            holds = true;
        }
    }
    if (holds)
        maintenance_set_limits(m, json_get(upgrade, "spec"), worker_count);
}
