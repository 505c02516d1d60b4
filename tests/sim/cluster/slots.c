/* See slots.h. */
#include "tests/sim/cluster/slots.h"

#include <signal.h>

#include "keelson_version.h"
#include "lib/base/assert.h"
#include "lib/release/manifest.h"
#include "tests/sim/cluster/power.h"

enum { MAX_STAGING_MS = 10000, MAX_FIRMWARE_S = 15, SLOW_FIRMWARE_S = 90 };

enum slot_state { EMPTY, STAGED, ARMED, SPENT, GOOD };

struct slot {
    enum slot_state state;
    const char *version;
};

static struct disk_state {
    struct slot slots[2];
    int booted;
    struct json *attempt; /* as in core/machine/boot_slots/slots.h; or NULL */
    const char *node;     /* its name at the activation */
    int64_t trial_end_ns;
    bool timed_out, reboots, erases, stays_off;
    const char *flawed_version;
    enum release_flaw flaw;
    const char *good_arguments;    /* or NULL */
    enum slot_state new_arguments; /* those of the attempt: EMPTY, ARMED or SPENT */
} disks[MACHINES];

static struct slot *booted(struct disk_state *d)
{
    return &d->slots[d->booted];
}

static struct slot *other(struct disk_state *d)
{
    return &d->slots[!d->booted];
}

static bool has_flaw(const struct disk_state *d, const char *version, enum release_flaw flaw)
{
    return d->flaw == flaw && cstr_eq(d->flawed_version, version);
}

void slots_set_flaw(const struct machine *m, const char *version, enum release_flaw flaw)
{
    disks[m->id].flawed_version = version;
    disks[m->id].flaw = flaw;
}

const char *slots_version(const struct machine *m)
{
    return booted(&disks[m->id])->version;
}

bool slots_are_switching(const struct machine *m)
{
    return booted(&disks[m->id])->state != GOOD || other(&disks[m->id])->state == ARMED;
}

const char *slots_arguments(const struct machine *m)
{
    const struct disk_state *d = &disks[m->id];
    return d->new_arguments == SPENT ? json_path_cstr(d->attempt, "arguments")
                                     : d->good_arguments ?: "";
}

bool slots_run_containers(const struct machine *m, const char *pod)
{
    const struct disk_state *d = &disks[m->id];
    if (str_starts(str_of(pod), STR(FRAGILE_POD)) &&
        (has_flaw(d, slots_version(m), RELEASE_BREAKS_POD) ||
         cstr_eq(slots_arguments(m), BREAKING_ARGUMENT)))
        return false;
    return !has_flaw(d, slots_version(m), RELEASE_NO_CONTAINERS);
}

const char *slots_release(int minor_step, int patch)
{
    struct release_version v;
    const int rc = release_version_parse(STR(KEELSON_RELEASE), &v, NULL);
    ASSERT(rc == 0);
    return sim_text("%u.%d.%d", v.major, (int)v.minor + minor_step, (int)v.patch + patch);
}

static void note(struct disk_state *d, const char *member, const char *text)
{
    json_set_cstr(&sim.arena, d->attempt, member, sim_text("%s", text));
}

void slots_reinstall(const struct machine *m)
{
    *other(&disks[m->id]) = (struct slot){0};
}

void slots_boot(struct machine *m)
{
    struct disk_state *d = &disks[m->id];
    if (other(d)->state == ARMED) {
        d->booted = !d->booted;
        booted(d)->state = SPENT;
        d->trial_end_ns =
            sim.now_ns +
            json_path_i64(d->attempt, "trialSeconds", RELEASE_TRIAL_DEFAULT_S) * SECOND;
    } else if (booted(d)->state == SPENT) {
        d->booted = !d->booted;
        note(d, "phase", "RolledBack");
        note(d, "message",
             d->timed_out ? sim_text("the node was not healthy in time: %s",
                                     json_path_cstr(d->attempt, "check"))
                          : "the trial was interrupted");
    }
    if (d->new_arguments == SPENT)
        note(d, "phase", "RolledBack");
    d->new_arguments = d->new_arguments == ARMED ? SPENT : EMPTY;
    m->may_go_down &= power_is_requesting() && !d->reboots;
    d->timed_out = d->reboots = d->stays_off = false;
    sim_trace("node%d boots %s", m->id + 1, slots_version(m));
    world_write(m->id, BOOTED_RELEASE_FILE, str_of(slots_version(m)));
}

void slots_erase(const struct machine *m)
{
    struct disk_state *d = &disks[m->id];
    d->booted ^= booted(d)->state != GOOD;
    *other(d) = (struct slot){0};
    d->attempt = NULL;
    d->erases = false;
}

/* ---- operations ---- */

static struct json *describe(struct disk_state *d)
{
    static const char *const states[] = {[EMPTY] = "Empty",
                                         [STAGED] = "Staged",
                                         [ARMED] = "Trial",
                                         [SPENT] = "Bad",
                                         [GOOD] = "Good"};
    struct arena *a = &sim.arena;
    struct json *result = json_new(a, JSON_OBJECT), *list = json_array_at(a, result, "slots");
    for (const struct slot *s = d->slots; s < d->slots + COUNT(d->slots); s++) {
        struct json *entry = json_append(a, list, json_new(a, JSON_OBJECT));
        if (s == booted(d))
            json_set_bool(a, entry, "booted", true);
        json_set_cstr(a, entry, "name", s == d->slots ? "a" : "b");
        json_set_cstr(a, entry, "state",
                      s == booted(d) && s->state == SPENT ? "Trial" : states[s->state]);
        if (s->state != EMPTY)
            json_set_cstr(a, entry, "version", s->version);
    }
    if (d->attempt && !json_get(d->attempt, "arguments"))
        json_set(a, result, "attempt", json_clone(a, d->attempt));
    json_set_bool(a, result, "onTrial", booted(d)->state != GOOD);
    return result;
}

static int stage(struct machine *m, struct appliance_call *call, struct err *err)
{
    struct disk_state *d = &disks[m->id];
    const char *version = json_path_cstr(call->arguments, "version");
    call->delay_ms = (int64_t)sim_below(MAX_STAGING_MS);
    if (slots_are_switching(m))
        return err_set(err, E_BUSY, "a release is on trial");
    if (has_flaw(d, version, RELEASE_UNAVAILABLE))
        return err_set(err, E_UNAVAILABLE, CONNECTION_REFUSED);
    if (has_flaw(d, version, RELEASE_REFUSED))
        return err_set(err, E_INVALID, BAD_SIGNATURE);
    if (!cstr_eq(other(d)->version, version))
        *other(d) = (struct slot){STAGED, sim_text("%s", version)};
    return 0;
}

/* The owner frees the maintenance lock by deleting or renaming a Node. */
static void check_alone(const struct machine *m)
{
    EACH_NODE (o)
        if (o != m && m->joined && (o->control || m->control) && slots_are_switching(o) &&
            cstr_eq(disks[o->id].node, o->name) && !m->busy && !o->busy)
            sim_fail("%s reboots into a release while %s is not back", m->name, o->name);
}

static int activate(struct machine *m, const struct json *arguments)
{
    struct disk_state *d = &disks[m->id];
    if (slots_are_switching(m) || !cstr_eq(other(d)->version, json_path_cstr(arguments, "version")))
        sim_fail("%s activates a release that it has not staged", m->name);
    check_alone(m);
    other(d)->state = ARMED;
    d->attempt = json_clone(&sim.arena, arguments);
    d->node = m->name;
    d->reboots = true;
    note(d, "phase", "Rebooting");
    return 0;
}

static int perform(struct machine *m, struct appliance_call *call, struct err *err)
{
    struct disk_state *d = &disks[m->id];
    const char *check = json_path_cstr(call->arguments, "check");
    if (d->reboots)
        return err_set(err, E_UNAVAILABLE, "the node is shutting down");
    switch (call->operation) {
    case OPERATION_RELEASE_STAGE:
        return stage(m, call, err);
    case OPERATION_RELEASE_ACTIVATE:
        return activate(m, call->arguments);
    case OPERATION_RELEASE_CONFIRM:
        booted(d)->state = GOOD;
        note(d, "phase", "Confirmed");
        return 0;
    case OPERATION_RESET:
        d->reboots = d->erases = true;
        return 0;
    case OPERATION_REBOOT:
    case OPERATION_SHUTDOWN:
        if (!m->may_go_down)
            sim_fail("%s goes down, which the owner has not requested in this boot", m->name);
        d->reboots = true;
        d->stays_off = call->operation == OPERATION_SHUTDOWN;
        return 0;
    case OPERATION_ARGUMENTS_TRY:
        if (!json_path_bool(call->arguments, "dryRun", false)) {
            d->attempt = json_clone(&sim.arena, call->arguments);
            d->new_arguments = ARMED;
            d->reboots = true;
        }
        return 0;
    default:
        d->reboots = call->operation == OPERATION_ARGUMENTS_REVERT;
        if (check[0]) {
            note(d, "check", check);
            note(d, "checkReason", json_path_cstr(call->arguments, "checkReason"));
        }
        return 0;
    }
}

/* What an appliance adds to a host's operations. A NodeConfiguration has at most one argument. */
static bool serve_configuration(struct machine *m, struct appliance_call *call)
{
    struct disk_state *d = &disks[m->id];
    struct arena *a = &sim.arena;
    const char *wanted = "";
    if (call->operation == OPERATION_CONFIGURATION_STATUS && json_get(d->attempt, "arguments")) {
        struct json *addition = json_new(a, JSON_OBJECT);
        struct json *state = json_object_at(a, addition, "kernelArguments");
        json_set_cstr(a, state, "current", slots_arguments(m));
        json_set(a, state, "attempt", json_clone(a, d->attempt));
        json_set_bool(a, state, "onTrial", d->new_arguments == SPENT);
        call->addition = addition;
    } else if (call->operation == OPERATION_CONFIGURATION_CONFIRM && d->new_arguments == SPENT) {
        d->good_arguments = slots_arguments(m);
        d->new_arguments = EMPTY;
    }
    if (call->operation != OPERATION_CONFIGURATION_TRY)
        return false;
    JSON_EACH (layer, json_get(call->arguments, "layers"))
        if (json_path(layer, "config.kernel.arguments"))
            wanted = json_cstr(json_first(json_path(layer, "config.kernel.arguments")));
    if (cstr_eq(wanted, slots_arguments(m)))
        return false;
    struct json *body = json_new(a, JSON_OBJECT);
    json_set_cstr(a, body, "kernelArguments", sim_text("%s", wanted));
    call->result.message = "";
    call->result.body = body;
    return true;
}

bool slots_serve(struct machine *m, struct appliance_call *call)
{
    struct err err = {0};
    const enum machine_operation o = call->operation;
    if ((o < OPERATION_RESET || o > OPERATION_SHUTDOWN) &&
        (o < OPERATION_RELEASE_STATUS || o > OPERATION_ARGUMENTS_REVERT))
        return serve_configuration(m, call);
    call->result.rc = perform(m, call, &err);
    call->result.message = sim_text("%s", err.text);
    call->result.body = call->result.rc ? NULL : describe(&disks[m->id]);
    return true;
}

/* ---- reboots ---- */

static void reboot(struct machine *m)
{
    struct disk_state *d = &disks[m->id];
    sim_trace("node%d reboots", m->id + 1);
    m->shutting_down = true;
    world_signal(m->service, SIGPWR);
    while (world_running(m->service))
        task_sleep(100 * MS);
    m->shutting_down = false;
    if (!d->reboots && !d->erases) /* a power cut has done it */
        return;
    machine_power_off(m);
    if (d->erases)
        machine_wipe(m);
    if (d->stays_off) {
        sim_trace("node%d has powered off", m->id + 1);
        m->switched_off = true;
        d->reboots = false;
        return;
    }
    task_sleep(SECOND +
               (int64_t)sim_below((sim_chance(12) ? SLOW_FIRMWARE_S : MAX_FIRMWARE_S) * SECOND));
    machine_power_on(m);
}

void slots_switch_on(struct machine *m)
{
    if (!m->switched_off)
        return;
    m->switched_off = false;
    machine_power_on(m);
}

static void supervise(void *ctx)
{
    struct machine *m = ctx;
    struct disk_state *d = &disks[m->id];
    for (;; task_sleep(200 * MS)) {
        if (world_powered(m->id) && booted(d)->state == SPENT && sim.now_ns > d->trial_end_ns)
            d->timed_out = d->reboots = m->disrupted = true;
        if (d->reboots || d->erases)
            reboot(m);
    }
}

void slots_init(void)
{
    EACH_MACHINE (m) {
        disks[m->id].slots[0] = (struct slot){GOOD, KEELSON_RELEASE};
        slots_boot(m);
        task_start(supervise, m);
    }
}
