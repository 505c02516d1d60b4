/* See containers.h. A process is only the time of its exit, which takes effect when it is read. */
#include "tests/sim/runtime/host/containers.h"

#include <signal.h>

#include "lib/port/probe_image.h"
#include "lib/port/volume_copy_call.h"
#include "tests/sim/world/world.h"

static struct pod_table tables[WORLD_MACHINES];
static struct container_hooks hooks;

void containers_observe(const struct container_hooks *observer)
{
    hooks = *observer;
}

static bool is_running(const struct fake_container *c)
{
    return c->state == RUNTIME_RUNNING && sim.now_ns < c->exit_ns;
}

const struct pod_table *containers_table(int machine)
{
    struct pod_table *t = &tables[machine];
    t->now_ns = sim.now_ns;
    for (struct fake_container *c = t->containers; c < t->containers + TABLE_CONTAINERS; c++)
        if (c->state == RUNTIME_RUNNING && !is_running(c) && !(c->hung && c->pod->alive)) {
            c->state = RUNTIME_EXITED;
            c->exit.finished_ns = world_realtime_ns(machine) - (sim.now_ns - c->exit_ns);
            c->unreported = true;
        }
    return t;
}

struct fake_container *containers_next(int machine, const struct fake_container *previous)
{
    struct fake_container *all = tables[machine].containers;
    for (ptrdiff_t i = previous ? previous - all + 1 : 0; i < TABLE_CONTAINERS; i++)
        if (is_running(&all[i]))
            return &all[i];
    return NULL;
}

static void exit_after(struct fake_container *c, int64_t delay_ms, int code)
{
    if (sim.now_ns + delay_ms * MS >= c->exit_ns)
        return;
    c->exit_ns = sim.now_ns + delay_ms * MS;
    c->exit.code = code;
    c->exit.signal = code > 128 ? code - 128 : 0;
}

static void start(int machine, struct fake_container *c)
{
    sim_trace("node%d: pod %s/%s (%s) starts", machine + 1, c->pod->namespace, c->pod->name,
              c->pod->uid);
    if (hooks.starting)
        hooks.starting(machine, c);
    c->state = RUNTIME_RUNNING;
    c->exit.started_ns = world_realtime_ns(machine);
    c->ready_ns = sim.now_ns + c->program.ready_ms * MS;
    c->exit.code = c->program.failure ? PROBE_LOOKUP_FAILED : 0;
    c->exit_ns = c->program.exit_ms ? sim.now_ns + c->program.exit_ms * MS : NEVER;
}

static void send_signal(int machine, struct fake_container *c, int signal)
{
    if (!is_running(c))
        return;
    sim_trace("node%d: pod %s/%s (%s) gets signal %d", machine + 1, c->pod->namespace, c->pod->name,
              c->pod->uid, signal);
    if (hooks.stopping && !c->stopping)
        hooks.stopping(machine, c);
    c->stopping = true;
    exit_after(c, signal == SIGKILL ? 0 : c->program.stop_ms, 128 + signal);
}

static void copy_files(int machine, const struct table_request *r)
{
    world_write(machine, sim_text("%s/created", r->path), STR(""));
    for (const char *const *name = world_list(machine, r->source); *name; name++)
        world_write(machine, sim_text("%s/%s", r->path, *name),
                    world_read(machine, sim_text("%s/%s", r->source, *name)));
}

static void sweep_copies(int machine, const struct table_request *r)
{
    for (const char *const *name = world_list(machine, r->path); *name; name++) {
        const char *const *id = r->kept;
        while (*id && !strstr(*name, *id))
            id++;
        if (!*id && strstr(*name, VOLUME_COPY_INFIX))
            world_remove(machine, sim_text("%s/%s", r->path, *name));
    }
}

long containers_call(int machine, int operation, void *argument)
{
    const struct table_request *r = argument;
    switch ((enum table_call)operation) {
    case TABLE_GET:
    case TABLE_REPLICA:
    case TABLE_REPLICA_FILES:
        break;
    case TABLE_START:
        start(machine, r->container);
        break;
    case TABLE_SIGNAL:
        send_signal(machine, r->container, r->signal);
        break;
    case TABLE_WRITE_FILE:
        world_write(machine, r->path, r->content);
        break;
    case TABLE_MOVE_VOLUME:
        if (hooks.moving)
            hooks.moving(machine, r->path, r->action);
        break;
    case TABLE_REPLACE_VOLUME:
        if (hooks.replacing)
            hooks.replacing(machine, sim_text("%s", r->path),
                            sim_text(STR_FMT, STR_ARG(r->content)));
        break;
    case TABLE_COPY_FILES:
        copy_files(machine, r);
        break;
    case TABLE_SWEEP_COPIES:
        sweep_copies(machine, r);
        break;
    case TABLE_REMOVE_TREE:
        if (hooks.removing)
            hooks.removing(machine, r->path);
        world_remove(machine, r->path);
        break;
    }
    return (long)containers_table(machine);
}

struct fake_service *containers_service(int machine)
{
    return &tables[machine].service;
}

void containers_crash(struct fake_container *c)
{
    exit_after(c, 0, 1);
}

void containers_fail_probes(int machine, const char *message)
{
    tables[machine].probe_failure = message;
}

void containers_open_key(int machine)
{
    tables[machine].has_key = tables[machine].key_is_open = true;
}

void containers_power_off(int machine)
{
    tables[machine].key_is_open = false;
    tables[machine].service.backends = 0;
    for (struct fake_container *c = NULL; (c = containers_next(machine, c));)
        exit_after(c, 0, STATUS_KILLED);
    for (int i = 0; i < TABLE_PODS; i++)
        tables[machine].pods[i].alive = false;
}

void containers_wipe(int machine)
{
    memset(&tables[machine], 0, sizeof tables[machine]);
}
