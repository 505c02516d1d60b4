/* See observe.h. */
#include "tests/sim/scenarios/observe.h"

#include "lib/codec/condition.h"

enum { MAX_TEXT_BYTES = 1 << 20 };

const struct json *fetch(const char *path)
{
    const struct json *object;
    WITHIN(30, owner_get(path, &object));
    return object;
}

const char *field(const char *path, const char *json_path_text)
{
    const struct json *value = json_path(fetch(path), json_path_text);
    struct buf out;
    if (!value || json_is(value, JSON_STRING))
        return json_cstr(value);
    buf_init(&out, MAX_TEXT_BYTES);
    json_write(&out, value);
    const char *text = sim_text("%s", buf_cstr(&out));
    buf_done(&out);
    return text;
}

const char *condition(const char *path, const char *type)
{
    return json_path_cstr(condition_find(fetch(path), type), "status");
}

const char *events_of(const char *name)
{
    const char *text = "";
    const char *path = sim_text("/api/v1/events?fieldSelector=involvedObject.name%%3D%s", name);
    JSON_EACH (event, json_get(fetch(path), "items"))
        text = sim_text("%s%s %s\n", text, json_path_cstr(event, "reason"),
                        json_path_cstr(event, "message"));
    return text;
}

const char *taints_of(const struct machine *m)
{
    const char *text = "";
    JSON_EACH (taint, json_path(fetch(machine_node_path(m)), "spec.taints"))
        text = sim_text("%s%s:%s ", text, json_path_cstr(taint, "key"),
                        json_path_cstr(taint, "effect"));
    return text;
}

const char *health_output(const char *arguments)
{
    const char *output;
    const char *words = arguments[0] ? sim_text("health %s", arguments) : "health";
    return owner_run_at(owner_server(), words, &output) ?: sim_text("%sexit 0", output);
}

static const char *find_leader(struct machine **ret_leader)
{
    EACH_MEMBER (m)
        if (cstr_eq(field(machine_member_path(m), "status.role"), "Leader")) {
            *ret_leader = m;
            return NULL;
        }
    return "no Member is the leader";
}

struct machine *current_leader(void)
{
    struct machine *leader = NULL;
    WITHIN(30, find_leader(&leader));
    return leader;
}

const char *pod_path(const char *name)
{
    return sim_text(CORE_API "/pods/%s", name);
}

void pod_create(const char *name, const struct machine *m, const char *container, const char *spec)
{
    EXPECT(owner_apply(
        pod_path(name),
        sim_text("apiVersion: v1\nkind: Pod\nmetadata: {name: %s, labels: {app: %s}}\n"
                 "spec: {nodeName: %s, containers: [{name: main, image: \"app:1\", %s}], %s}",
                 name, name, m->name, container, spec)));
}

void pod_start(const char *name, const struct machine *m, const char *container, const char *spec)
{
    pod_create(name, m, container, spec);
    WITHIN(15, equals(condition(pod_path(name), "Ready"), "True"));
}

const char *deployment_has_ready(const char *name, int replicas)
{
    const struct json *deployment = fetch(sim_text(APPS_API "/deployments/%s", name));
    return equals_number(json_path_i64(deployment, "status.readyReplicas", 0), replicas);
}

void deployment_start(const char *name, int replicas, const char *container, const char *spec)
{
    EXPECT(
        owner_apply(sim_text(APPS_API "/deployments/%s", name),
                    sim_text("apiVersion: apps/v1\nkind: Deployment\nmetadata: {name: %s}\n"
                             "spec: {replicas: %d, selector: {matchLabels: {app: %s}},\n"
                             "  template: {metadata: {labels: {app: %s}},\n"
                             "    spec: {containers: [{name: main, image: \"app:1\", %s}], %s}}}",
                             name, replicas, name, name, container, spec)));
    WITHIN(60, deployment_has_ready(name, replicas));
}

int log_count(const struct machine *m, const char *text)
{
    const struct str log = buf_str(&m->log);
    int count = 0;
    for (const char *at = log.p;
         log.n && (at = memmem(at, (size_t)(log.p + log.n - at), text, strlen(text))); at++)
        count++;
    return count;
}

int64_t log_await(const struct machine *m, const char *text, int max_s)
{
    const int64_t deadline_ns = sim.now_ns + max_s * SECOND;
    const int before = log_count(m, text);
    for (size_t seen = buf_len(&m->log); sim.now_ns < deadline_ns; task_sleep(10 * MS)) {
        if (seen != buf_len(&m->log) && log_count(m, text) > before)
            return sim.now_ns;
        seen = buf_len(&m->log);
    }
    sim_fail("node%d does not log \"%s\" within %d s", m->id + 1, text, max_s);
}

int process_of(const struct machine *m, const char *role)
{
    return world_find(m->id, sim_text("keelson: %s", role));
}

void signal_process(struct machine *m, const char *role, int signal)
{
    const int pid = process_of(m, role);
    EXPECT(unless(pid, "%s has no process %s", m->name, role));
    m->killed = true;
    world_signal(pid, signal);
}

struct fake_container *container_of(const struct machine *m, const char *prefix)
{
    struct fake_container *c = containers_next(m->id, NULL);
    while (c && !str_starts(str_of(c->pod->name), str_of(prefix)))
        c = containers_next(m->id, c);
    return c;
}

void isolate(const struct machine *m, bool cut)
{
    EACH_MACHINE (other) {
        world_cut(m->id, other->id, cut);
        world_cut(other->id, m->id, cut);
    }
}

void append_config(const struct machine *m, const char *yaml)
{
    world_write(m->id, CONFIG_FILE,
                str_of(sim_text("%s%s\n", world_read(m->id, CONFIG_FILE).p, yaml)));
}

void restart_with_config(struct machine *m, const char *yaml)
{
    const int before = log_count(m, sim_text("node %s is registered", m->name));
    append_config(m, yaml);
    machine_restart_service(m);
    WITHIN(60, unless(log_count(m, sim_text("node %s is registered", m->name)) > before,
                      "%s is not registered", m->name));
    WITHIN(30, machine_is_ready(m));
}
