/* See agent.h. */
#include "machine/agent/agent.h"

#include <stdio.h>

#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "machine/agent/parts.h"
#include "machine/agent/status_writer.h"

static const struct machine_part *const parts[] = {
    /* Hardware, processes and power */
    &machine_part_identity,
    &machine_part_hardware,
    &machine_part_processes,
    &machine_part_power,
    &machine_part_health,

    /* Logs and rescue */
    &machine_part_revocations,

    /* Configuration */
    &machine_part_configuration,

    /* Encryption at rest */
    &machine_part_encryption,

    /* Data disks */
    &machine_part_data_disks,
    &machine_part_existing_disks,

    /* Releases and boot slots */
    &machine_part_release,
};

enum { PART_COUNT = sizeof parts / sizeof parts[0], RETRY_MS = 1000, EVENT_MAX_BYTES = 1024 };

struct machine_agent {
    struct machine_agent_options options;
    void *selves[PART_COUNT];
    size_t started;
    struct cache *machines, *nodes;
    struct cache_listener *machine_listener, *node_listener;
    struct status_writer writer;
    struct loop_timer sync, wake, write;
};

const struct machine_agent_options *machine_agent_options(const struct machine_agent *agent)
{
    return &agent->options;
}

/* False until the Node is known, and whether its NodeMachine exists. *ret_machine can be NULL. */
static bool read_objects(struct machine_agent *agent, struct arena *a, struct json **ret_machine,
                         struct json **ret_node)
{
    if (!agent->machines || !cache_synced(agent->machines))
        return false;
    const struct object *machine = cache_get(agent->machines, "", agent->options.node_name);
    const struct object *node = cache_get(agent->nodes, "", agent->options.node_name);
    if (!node)
        return false;
    *ret_machine = machine ? object_json(machine, a) : NULL;
    *ret_node = object_json(node, a);
    if (a->failed)
        machine_agent_wake(agent, RETRY_MS);
    return !a->failed;
}

static void write_status(void *ctx)
{
    struct machine_agent *agent = ctx;
    struct arena a CLEANUP_ARENA;
    struct json *machine, *node;
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    /* The parts see a change first: what they want may be outdated by it. */
    if (!loop_timer_armed(&agent->sync) && read_objects(agent, &a, &machine, &node))
        status_writer_sync(&agent->writer, agent->options.client, machine, node);
}

static void schedule_write(void *ctx)
{
    struct machine_agent *agent = ctx;
    loop_timer_set(agent->options.loop, &agent->write, 0);
}

/* Left by an earlier Node of this name. The garbage collector is about to delete it. */
static bool is_leftover(const struct json *machine, const struct json *node)
{
    const struct json *owner = json_first(json_path(machine, "metadata.ownerReferences"));
    return str_is(json_path_str(owner, "kind"), "Node") &&
           !str_eq(json_path_str(owner, "uid"), json_path_str(node, "metadata.uid"));
}

static void sync_parts(void *ctx)
{
    struct machine_agent *agent = ctx;
    struct arena a CLEANUP_ARENA;
    struct json *machine, *node;
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    bool missing = agent->nodes && cache_synced(agent->nodes) &&
                   !cache_get(agent->nodes, "", agent->options.node_name);
    for (size_t i = 0; missing && i < PART_COUNT; i++)
        if (parts[i]->node_missing)
            parts[i]->node_missing(agent->selves[i]);
    if (!read_objects(agent, &a, &machine, &node) || is_leftover(machine, node))
        return;
    for (size_t i = 0; machine && i < PART_COUNT; i++)
        if (parts[i]->sync)
            parts[i]->sync(agent->selves[i], machine, node);
    schedule_write(agent);
}

void machine_agent_report(struct machine_agent *agent, const struct machine_report *report)
{
    for (size_t i = 0; i < PART_COUNT; i++)
        if (parts[i]->report)
            parts[i]->report(agent->selves[i], report);
}

void machine_agent_keys_changed(struct machine_agent *agent)
{
    for (size_t i = 0; i < PART_COUNT; i++)
        if (parts[i]->keys_changed)
            parts[i]->keys_changed(agent->selves[i]);
}

int machine_agent_request_power(struct machine_agent *agent, bool reboot, bool force,
                                struct err *err)
{
    size_t i = 0;
    while (!parts[i]->request_power)
        i++;
    return parts[i]->request_power(agent->selves[i], reboot, force, err);
}

void machine_agent_wake(struct machine_agent *agent, int64_t delay_ms)
{
    struct loop *loop = agent->options.loop;
    if (!loop_timer_armed(&agent->wake) ||
        agent->wake.due_ns / 1000000 - loop_now_ms(loop) > delay_ms)
        loop_timer_set(loop, &agent->wake, delay_ms);
}

void machine_agent_set_status(struct machine_agent *agent, const char *member,
                              const struct json *value)
{
    int rc = status_writer_set(&agent->writer, member, value);
    if (rc > 0)
        schedule_write(agent);
    if (rc < 0) {
        log_err("status.%s of this node's NodeMachine: %s", member, err_text(rc));
        machine_agent_wake(agent, RETRY_MS);
    }
}

struct json *machine_agent_get_status(struct machine_agent *agent, struct arena *a,
                                      const char *member)
{
    return status_writer_get(&agent->writer, a, member);
}

void machine_agent_event(struct machine_agent *agent, bool warning, const char *reason,
                         const char *fmt, ...)
{
    char message[EVENT_MAX_BYTES];
    va_list ap;
    va_start(ap, fmt);
    str_shorten_vformat(message, sizeof message, fmt, ap);
    va_end(ap);
    if (warning)
        log_warn("%s", message);
    else
        log_info("%s", message);
    agent->options.event(agent->options.ctx, warning, reason, message);
}

static void synced(void *ctx)
{
    struct machine_agent *agent = ctx;
    loop_timer_set(agent->options.loop, &agent->sync, 0);
}

static void changed(void *ctx, struct object *old, struct object *new)
{
    (void)old;
    (void)new;
    synced(ctx);
}

int machine_agent_connect(struct machine_agent *agent, struct client *client, struct cache *self)
{
    static const struct cache_handlers handlers = {.changed = changed, .synced = synced};
    char selector[300];
    STR_MUST_FORMAT(selector, sizeof selector, "metadata.name=%s", agent->options.node_name);
    agent->options.client = client;
    agent->nodes = self;
    int rc = cache_new(client, NODE_MACHINES_PATH, selector, NULL, &agent->machines);
    if (rc == 0)
        rc = cache_listen(agent->machines, &handlers, agent, &agent->machine_listener);
    return rc < 0 ? rc : cache_listen(self, &handlers, agent, &agent->node_listener);
}

int machine_agent_new(const struct machine_agent_options *options, struct machine_agent **ret_agent)
{
    struct machine_agent *agent = mem_zalloc(sizeof *agent);
    if (!agent)
        return -E_NOMEM;
    agent->options = *options;
    status_writer_init(&agent->writer, options->loop, schedule_write, agent);
    loop_timer_init(&agent->sync, sync_parts, agent);
    loop_timer_init(&agent->wake, sync_parts, agent);
    loop_timer_init(&agent->write, write_status, agent);
    for (; agent->started < PART_COUNT; agent->started++) {
        const struct machine_part *part = parts[agent->started];
        int rc = part->start(agent, &agent->selves[agent->started]);
        if (rc < 0) {
            log_err("machine agent: cannot start %s: %s", part->name, err_text(rc));
            machine_agent_free(agent);
            return rc;
        }
    }
    *ret_agent = agent;
    return 0;
}

void machine_agent_free(struct machine_agent *agent)
{
    if (!agent)
        return;
    while (agent->started--)
        if (parts[agent->started]->stop)
            parts[agent->started]->stop(agent->selves[agent->started]);
    if (agent->node_listener)
        cache_unlisten(agent->node_listener);
    if (agent->machine_listener)
        cache_unlisten(agent->machine_listener);
    if (agent->machines)
        cache_free(agent->machines);
    status_writer_done(&agent->writer);
    loop_timer_cancel(agent->options.loop, &agent->sync);
    loop_timer_cancel(agent->options.loop, &agent->wake);
    loop_timer_cancel(agent->options.loop, &agent->write);
    mem_free(agent);
}
