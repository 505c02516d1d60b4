/*
 * While the cluster is upgraded, a second operator rolls NodeConfigurations out and back, among
 * them one that every node would revert. See upgrade.h.
 */
#include "upgrade.h"

#include <stdio.h>
#include <string.h>

#include "client/node_configuration.h"

#define CONFIGURATIONS MACHINE_API "nodeconfigurations"
#define NOTICED_NS     (5 * SECOND)

/* Each request is repeated until its object is in the state `until`; "" means gone. */
static const struct {
    const char *name, *method, *body, *until;
    int64_t generation;
} steps[] = {
    {"all", "POST", "{'metadata':{'name':'all'},'spec':{'config':{'pods':{'max_pods':50}}}}",
     "Applied", 1},
    {"bad", "POST", "{'metadata':{'name':'bad'},'spec':{'config':{'pods':{'max_pods':1}}}}",
     "Failed", 1},
    {"bad", "DELETE", "", "", 0},
    {"all", "PATCH", "{'spec':{'config':{'pods':{'max_pods':60}}}}", "Applied", 2},
    {"all", "DELETE", "", "", 0},
};
enum { STEPS = sizeof steps / sizeof steps[0] };

/* In place of the key table, which would bring most of the node into the simulator. */
static int accept_any(struct arena *a, const struct json *config, bool cluster_wide,
                      const struct cluster_net *cluster, struct configuration_traits *ret_traits,
                      struct configuration_fault *fault)
{
    (void)a, (void)config, (void)cluster_wide, (void)cluster, (void)fault;
    *ret_traits = (struct configuration_traits){0};
    return 0;
}
static int always_fits(struct arena *a, const struct json *before, const struct json *after,
                       const struct json *node, const struct json *status, struct err *err)
{
    (void)a, (void)before, (void)after, (void)node, (void)status, (void)err;
    return 0;
}
static void no_secrets(void (*fn)(void *ctx, const char *path), void *ctx)
{
    (void)fn, (void)ctx;
}

const struct configuration_rules config_rules = {
    .check = accept_any, .each_secret = no_secrets, .check_capacity = always_fits};

static void ignore(void *ctx, const struct client_reply *r)
{
    (void)ctx, (void)r; /* the store shows what became of it */
}

static bool is_connected(struct world *w, struct session *s)
{
    static const char *const masters[] = {"system:masters", NULL};
    s->world = w;
    s->done = ignore;
    session_check(s);
    return !s->call && (s->plane || session_open(s, NULL, "configurator", masters));
}

bool configuration_on_trial(const struct machine *m)
{
    return cstr_eq(m->configuration.phase, "Trial") && m->configuration.due_ns > sim.now_ns;
}

static void check_start(struct upgrade_world *u, const struct machine *m)
{
    struct world *w = u->world;
    const char *name = m->kubelet.name;
    for (const struct machine *o = u->machines; o < u->machines + u->machine_count; o++) {
        if (o != m && configuration_on_trial(o))
            fail(w, "%s and %s are reconfigured at once", name, o->kubelet.name);
        if (o->phase == REBOOTING || o->phase == TRIAL)
            fail(w, "%s is reconfigured while %s is upgraded", name, o->kubelet.name);
        if (o != m && m->configuration.fails && o->configuration.has_failed)
            fail(w, "%s gets the change that has failed on %s", name, o->kubelet.name);
    }
    if (m->plane && u->outage && u->outage != m->plane && w->plane_count == 3 &&
        sim.now_ns - u->outage_ns > NOTICED_NS)
        fail(w, "%s is reconfigured while plane %d is down: no quorum", name, u->outage->number);
}

static void start_trial(struct upgrade_world *u, struct machine *m, struct arena *a)
{
    struct machine_configuration *c = &m->configuration;
    struct store *s = c->session.plane->store;
    struct node_configurations set = {.arena = a};
    char revision[NODE_CONFIGURATION_REVISION_BYTES];
    CLEANUP_BUF struct buf text;
    buf_init(&text, sizeof c->next_sources - 1);
    const struct json *node = stored_object(s, a, "/core/nodes/", m->kubelet.name);
    for (const struct json *o = stored_objects(s, a, MACHINE_KEYS "nodeconfigurations/"); o;
         o = o->next)
        if (node_configurations_add(&set, json_clone(a, o)) < 0)
            fail(u->world, "a NodeConfiguration is malformed");
    node_configurations_revision(&set, node, revision);
    c->phase = "Superseded";
    if (!cstr_eq(revision, c->next_revision))
        return;
    struct json *layers = node_configurations_layers(&set, node, a);
    for (struct json *layer = json_first(layers); layer; layer = layer->next)
        json_remove(layer, "config");
    json_write(&text, layers);
    str_copy(c->next_sources, sizeof c->next_sources, buf_str(&text));
    c->fails = strstr(c->next_sources, "\"name\":\"bad\"");
    c->phase = "Trial";
    c->due_ns = sim.now_ns + (int64_t)sim_below(3 * SECOND);
    trace(u->world, "%s: configuration on trial: %s", m->kubelet.name, c->next_sources);
    check_start(u, m);
}

static void follow(struct upgrade_world *u, struct machine *m, const struct json *object,
                   struct arena *a)
{
    struct machine_configuration *c = &m->configuration;
    const struct json *spec = json_path(object, "spec.configuration");
    struct str request = json_path_str(spec, "request");
    bool expired = json_path_bool(spec, "expired", false);
    if (cstr_eq(c->phase, "Trial")) {
        if (configuration_on_trial(m))
            return;
        c->phase = c->fails ? "Reverted" : "Confirmed";
        c->has_failed |= c->fails;
        if (!c->fails) {
            memcpy(c->revision, c->next_revision, sizeof c->revision);
            memcpy(c->sources, c->next_sources, sizeof c->sources);
        }
    } else if (request.n && !expired && !str_is(request, c->request)) {
        str_copy(c->request, sizeof c->request, request);
        str_copy(c->next_revision, sizeof c->next_revision, json_path_str(spec, "revision"));
        c->phase = "Applying";
    } else if (cstr_eq(c->phase, "Applying") && expired) {
        c->phase = "Refused";
    } else if (cstr_eq(c->phase, "Applying") &&
               str_is(json_path_str(object, "status.configuration.request"), c->request)) {
        start_trial(u, m, a);
    }
}

static void agent_act(struct upgrade_world *u, struct machine *m, struct arena *a)
{
    struct machine_configuration *c = &m->configuration;
    const char *name = m->kubelet.name;
    if (m->boot_ns || !is_connected(u->world, &c->session))
        return;
    struct store *s = c->session.plane->store;
    const struct store_value *v =
        store_get(s, str_of(arena_printf(a, MACHINE_KEYS "nodemachines/%s", name)));
    if (!v || v->mod_revision < c->seen_revision)
        return;
    c->seen_revision = v->mod_revision;
    const struct json *object = stored_object(s, a, MACHINE_KEYS "nodemachines/", name);
    const struct json *status = json_path(object, "status.configuration");
    follow(u, m, object, a);
    bool trial = cstr_eq(c->phase, "Trial");
    const char *phase = c->phase ? c->phase : "", *sources = trial ? c->next_sources : c->sources;
    if (status && str_is(json_path_str(status, "request"), c->request) &&
        str_is(json_path_str(status, "phase"), phase))
        return;
    send_request(&c->session, "PATCH", arena_printf(a, MACHINE_API "nodemachines/%s/status", name),
                 arena_printf(a,
                              "{'metadata':{'resourceVersion':'%lld'},'status':{'configuration':{"
                              "'request':'%s','phase':'%s','revision':'%s','sources':%s}}}",
                              (long long)c->seen_revision, c->request, phase,
                              trial ? c->next_revision : c->revision, sources[0] ? sources : "[]"));
}

static void check_all_run(struct upgrade_world *u, const char *name, int64_t generation)
{
    char text[TEXT];
    snprintf(text, sizeof text, "\"generation\":%lld", (long long)generation);
    for (const struct machine *m = u->machines; m < u->machines + u->machine_count; m++)
        if (!strstr(m->configuration.sources, text))
            fail(u->world, "%s is Applied, but %s has %s", name, m->kubelet.name,
                 m->configuration.sources);
}

static void operate(struct upgrade_world *u, struct store *s, struct arena *a)
{
    const char *name = steps[u->configuration_step].name;
    const char *method = steps[u->configuration_step].method;
    const char *until = steps[u->configuration_step].until;
    int64_t generation = steps[u->configuration_step].generation;
    const char *path = arena_printf(a, CONFIGURATIONS "/%s", name);
    const struct json *o = stored_object(s, a, MACHINE_KEYS "nodeconfigurations/", name);
    bool observed = o && json_path_i64(o, "status.observedGeneration", 0) ==
                             json_path_i64(o, "metadata.generation", 0);
    struct str phase = observed ? json_path_str(o, "status.phase") : STR("");
    if (until[0] ? json_path_i64(o, "metadata.generation", 0) < generation
                 : o && !json_path(o, "metadata.deletionTimestamp")) {
        send_request(&u->configurator, method, cstr_eq(method, "POST") ? CONFIGURATIONS : path,
                     steps[u->configuration_step].body);
    } else if (until[0] ? str_is(phase, until) : !o) {
        if (cstr_eq(until, "Applied"))
            check_all_run(u, name, generation);
        if (sim_chance(20)) /* a rollout that has failed gets time to go on by mistake */
            u->configuration_step++;
    } else if (str_is(phase, "Failed") && u->calm) {
        fail(u->world, "%s: %s", name, json_path_cstr(o, "status.message"));
    } else if (str_is(phase, "Failed")) { /* a request has expired */
        send_request(
            &u->configurator, "PATCH", path,
            arena_printf(a, "{'metadata':{'annotations':{'machine.keelson.dev/retry':'%lld'}}}",
                         (long long)sim.now_ns));
    }
}

void configuration_act(struct upgrade_world *u, struct arena *a)
{
    struct world *w = u->world;
    for (int i = 0; i < u->machine_count; i++)
        if (sim_chance(4))
            agent_act(u, &u->machines[i], a);
    struct plane *leader = leading(w);
    if (!leader || !u->started || u->configuration_step == STEPS ||
        store_revision(leader->store) < u->configurator_revision || !sim_chance(4) ||
        !is_connected(w, &u->configurator))
        return;
    u->configurator_revision = store_revision(leader->store);
    operate(u, leader->store, a);
}

const char *configuration_check_end(const struct upgrade_world *u)
{
    if (u->configuration_step < STEPS)
        return "the NodeConfigurations have not all been rolled out and back";
    for (const struct machine *m = u->machines; m < u->machines + u->machine_count; m++)
        if (m->configuration.revision[0])
            return "a machine has kept a deleted NodeConfiguration";
    return NULL;
}
