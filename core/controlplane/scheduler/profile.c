/* Profiles choose among the plugins, which keep upstream's order, which is that in which they filter. */
#include "controlplane/scheduler/profile.h"

#include "controlplane/scheduler/plugins/plugins.h"

const struct sched_plugin sched_default_preemption = {.name = "DefaultPreemption"};

static const struct sched_plugin *const defaults[] = {
    &sched_gates,       &sched_unschedulable,   &sched_taints,       &sched_node_affinity, &sched_node_ports,
    &sched_resources_fit, &sched_volume_restrictions, &sched_volume_limits,
    &sched_volume_binding, &sched_volume_zone, &sched_topology_spread, &sched_pod_affinity,
    &sched_dynamic_resources, &sched_declared_features,
    &sched_balanced,    &sched_image_locality, &sched_default_preemption,
};
_Static_assert(sizeof defaults / sizeof defaults[0] <= SCHED_PLUGINS, "a profile holds all plugins");

static const struct json *named(const struct json *list, const char *name)
{
    const struct json *e = json_first(list);
    while (e && !cstr_eq(json_path_cstr(e, "name"), name))
        e = e->next;
    return e;
}

/* What a set of enabled and disabled plugins makes of a weight. 0: the plugin is off. */
static int64_t weight_in(const struct json *set, const char *name, int64_t weight)
{
    const struct json *on = named(json_get(set, "enabled"), name), *off = json_get(set, "disabled");
    if (on)
        return json_path_i64(on, "weight", 1);
    return named(off, name) || named(off, "*") ? 0 : weight;
}

int sched_profile_init(struct sched_profile *p, const struct json *config, struct sched_host *host, struct err *err)
{
    const char *name = json_path_cstr(config, "schedulerName");
    const struct json *all = json_path(config, "plugins.multiPoint"), *score = json_path(config, "plugins.score");
    *p = (struct sched_profile){.name = mem_strdup(name[0] ? name : "default-scheduler"),
                                .percent = (size_t)json_path_i64(config, "percentageOfNodesToScore", 0)};
    if (!p->name)
        return err_set(err, E_NOMEM, "out of memory");
    for (size_t i = 0; i < sizeof defaults / sizeof defaults[0]; i++) {
        const struct sched_plugin *plugin = defaults[i];
        const struct json *args = json_get(named(json_get(config, "pluginConfig"), plugin->name), "args");
        if (!weight_in(all, plugin->name, 1))
            continue;
        p->at[p->count].plugin = plugin;
        p->at[p->count].args = args;
        p->at[p->count].weight = weight_in(score, plugin->name, weight_in(all, plugin->name, plugin->weight));
        int rc = plugin->start ? plugin->start(host, args, &p->at[p->count].self, err) : 0;
        if (rc < 0) {
            sched_profile_done(p);
            return err_wrap(err, rc, plugin->name);
        }
        p->count++;
    }
    return 0;
}

uint32_t sched_profile_bit(const struct sched_profile *p, const struct sched_plugin *plugin)
{
    for (size_t i = 0; i < p->count; i++)
        if (p->at[i].plugin == plugin)
            return 1u << i;
    return 0;
}

void sched_profile_done(struct sched_profile *p)
{
    while (p->count) {
        p->count--;
        if (p->at[p->count].plugin->stop)
            p->at[p->count].plugin->stop(p->at[p->count].self);
    }
    mem_free(p->name);
    p->name = NULL;
}
