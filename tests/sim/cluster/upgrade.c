/* See upgrade.h. */
#include "tests/sim/cluster/upgrade.h"

#include "lib/codec/json_format.h"
#include "lib/codec/time.h"
#include "tests/sim/cluster/nodes.h"
#include "tests/sim/cluster/slots.h"

#define UPGRADES MACHINE_API "/upgrades"

enum { MAX_ATTEMPTS = 8, TRIAL_S = 90, WINDOW_S = 6 * 3600 };

enum fate { SUCCEEDS, IS_REFUSED, ROLLS_BACK, IS_DELETED, FATES };

struct upgrade {
    const char *path, *version;
    const struct json *object; /* as last read */
    int64_t toggle_ns;         /* when the owner next pauses or resumes it */
    int64_t opens_s;           /* its window; 0: it has none */
};

static int releases; /* that have been published */

const char *upgrade_window(int64_t opens_s, int length_s)
{
    const int start = (int)((opens_s / 60 + 120) % 1440), end = (start + length_s / 60) % 1440;
    return sim_text("{start: \"%02d:%02d\", end: \"%02d:%02d\", timeZone: Etc/GMT-2}", start / 60,
                    start % 60, end / 60, end % 60);
}

/* kept: the name of one that takes each release, and has a window; or NULL for a new one. */
static struct upgrade create(const char *kept, const char *version)
{
    const char *name = kept ?: owner_new_name("upgrade");
    const int64_t opens_s = world_realtime_ns(WORKSTATION) / SECOND / 60 * 60 + 120;
    const struct upgrade u = {.path = sim_text(UPGRADES "/%s", name),
                              .version = version,
                              .opens_s = kept ? opens_s : 0,
                              .toggle_ns = sim.now_ns + (int64_t)sim_below(200 * SECOND)};
    const char *yaml =
        sim_text("apiVersion: " MACHINE_VERSION "\nkind: Upgrade\nmetadata: {name: %s}\n"
                 "spec: {version: %s, maxUnavailable: %d, trialSeconds: %d%s}",
                 name, version, 1 + (int)sim_below(2), TRIAL_S,
                 kept ? sim_text(", window: %s", upgrade_window(opens_s, WINDOW_S)) : "");
    UNTIL(owner_apply(u.path, yaml));
    return u;
}

/* Pauses and resumes it, and allows the loss of quorum when it asks for that. */
static void tend(struct upgrade *u)
{
    const bool paused = json_path_bool(u->object, "spec.paused", false);
    if (strstr(json_path_cstr(u->object, "status.message"), "allowQuorumLoss"))
        owner_patch(u->path, "{\"spec\":{\"allowQuorumLoss\":true}}");
    if (sim.now_ns < u->toggle_ns && !paused)
        return;
    u->toggle_ns = sim.now_ns + (int64_t)sim_below(200 * SECOND);
    owner_patch(u->path, json_format_arena(&sim.arena, "{\"spec\":{\"paused\":%s}}",
                                           paused ? "false" : "true"));
}

static bool has_ended(const struct upgrade *u)
{
    return json_path(u->object, "status.completionTime") != NULL;
}

static unsigned count_nodes(const struct upgrade *u, const char *phase)
{
    unsigned count = 0;
    JSON_EACH (entry, json_path(u->object, "status.nodes"))
        count += cstr_eq(json_path_cstr(entry, "phase"), phase);
    return count;
}

/* By the leader's clock, which may be wrong. */
static void check_window(const struct upgrade *u)
{
    JSON_EACH (entry, json_path(u->object, "status.nodes")) {
        const int64_t since_s = time_text_ms(json_path_str(entry, "startTime"), 0) / 1000;
        if (u->opens_s && cstr_eq(json_path_cstr(entry, "phase"), "Draining") &&
            ((since_s - u->opens_s) % 86400 + 86400) % 86400 >= WINDOW_S)
            sim_fail("%s is drained outside the window", json_path_cstr(entry, "name"));
    }
}

static const char *has_upgraded(struct upgrade *u, unsigned nodes)
{
    const char *reason = owner_get(u->path, &u->object);
    if (!reason)
        check_window(u);
    if (reason || has_ended(u) || count_nodes(u, "Upgraded") >= nodes)
        return reason;
    tend(u);
    return sim_text("%s is %s: %s", name_of(u->object), json_path_cstr(u->object, "status.phase"),
                    json_path_cstr(u->object, "status.message"));
}

/* What the Upgrade says of each node is true, unless another operation has taken the machine. */
static void check_outcome(const struct upgrade *u, bool succeeded)
{
    JSON_EACH (entry, json_path(u->object, "status.nodes"))
        EACH_NODE (m) {
            const char *phase = json_path_cstr(entry, "phase");
            const bool upgraded = cstr_eq(phase, "Upgraded");
            if (!cstr_eq(json_path_cstr(entry, "name"), m->name))
                continue;
            if (upgraded && !cstr_eq(slots_version(m), u->version))
                sim_fail("%s is Upgraded to %s, but runs %s", m->name, u->version,
                         slots_version(m));
            if (upgraded && !slots_run_containers(m, ""))
                sim_fail("%s is Upgraded to a release that runs no container", m->name);
            if (succeeded && !upgraded && !cstr_eq(phase, "Skipped"))
                sim_fail("the Upgrade has succeeded, but %s is %s", m->name, phase);
        }
}

/* Returns whether it has succeeded. */
static bool finish(struct upgrade *u)
{
    for (unsigned nodes = 1; !has_ended(u); nodes++)
        UNTIL(has_upgraded(u, nodes));
    const bool succeeded = cstr_eq(json_path_cstr(u->object, "status.phase"), "Succeeded");
    sim_trace("%s has ended: %s", u->path, json_path_cstr(u->object, "status.message"));
    check_outcome(u, succeeded);
    return succeeded;
}

static struct machine *draw_node(void)
{
    for (;;) {
        struct machine *m = &machines[sim_below(MACHINES)];
        if (m->joined)
            return m;
    }
}

/* The successor waits for its turn. */
static struct upgrade replace_midway(struct upgrade *u, const char *version)
{
    UNTIL(has_upgraded(u, 1));
    const struct upgrade successor = create(NULL, version);
    owner_pause(60000);
    UNTIL(owner_delete(u->path) ?: owner_is_gone(u->path));
    return successor;
}

static void upgrade_all(void)
{
    const enum fate fate = (enum fate)sim_below(FATES);
    const struct machine *victim = draw_node();
    const char *old = slots_version(victim), *new = slots_release(0, ++releases);
    const char *second = fate != IS_REFUSED && sim_below(2) ? old : slots_release(0, ++releases);
    slots_set_flaw(victim, new,
                   fate == IS_REFUSED   ? RELEASE_REFUSED
                   : fate == ROLLS_BACK ? RELEASE_NO_CONTAINERS
                                        : RELEASE_SOUND);
    const char *kept = fate != IS_DELETED && sim_below(2) ? owner_new_name("upgrade") : NULL;
    struct upgrade u = create(kept, new);
    if (fate == IS_DELETED)
        u = replace_midway(&u, second);
    /* A fault or another operation can fail a trial too. */
    for (int attempts = 1; !finish(&u); attempts++) {
        if (attempts == MAX_ATTEMPTS)
            sim_fail("no Upgrade succeeds: %s", json_path_cstr(u.object, "status.message"));
        const char *next = fate == SUCCEEDS ? new : second;
        /* Unless it takes another release, it would stay failed, and health would report it. */
        if (!kept || cstr_eq(next, u.version))
            UNTIL(owner_delete(u.path) ?: owner_is_gone(u.path));
        u = create(kept, next);
    }
}

void upgrade_cluster(void)
{
    if (sim_below(4))
        upgrade_all();
    else
        nodes_keep_cordoned(upgrade_all);
}

const char *upgrade_converged(void)
{
    const struct json *all;
    const char *reason = owner_list(MACHINE_API "/nodemachines", &all);
    JSON_EACH (machine, all)
        EACH_NODE (m) {
            if (!cstr_eq(name_of(machine), m->name))
                continue;
            if (slots_are_switching(m) || json_path(machine, "spec.release"))
                reason = sim_text("%s is still being upgraded", m->name);
            else if (!cstr_eq(json_path_cstr(machine, "status.version"), slots_version(m)))
                reason = sim_text("%s does not report the release that it runs", m->name);
        }
    return reason;
}
