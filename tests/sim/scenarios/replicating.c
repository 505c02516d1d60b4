/* See replicating.h. */
#include "tests/sim/scenarios/replicating.h"

#include "kube/volume/replicated.h"
#include "tests/sim/cluster/pods.h"
#include "tests/sim/cluster/replicated.h"

const char *app_claim_path(const struct app *app)
{
    return sim_text(CLAIMS "data-%s-0", app->name);
}

const char *app_path(const struct app *app)
{
    return sim_text(APPS_API "/%s/%s",
                    cstr_eq(app->kind, "Deployment") ? "deployments" : "statefulsets", app->name);
}

static void create_claim(const struct app *app, const char *prefix)
{
    EXPECT(owner_apply(
        sim_text(CLAIMS "%s-%s-0", prefix, app->name),
        sim_text("{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: %s-%s-0, %s},\n"
                 " spec: {accessModes: [ReadWriteOnce], storageClassName: " REPLICATED_CLASS ",\n"
                 "  resources: {requests: {storage: %s}}, %s}}",
                 prefix, app->name, app->claim_metadata ?: "", app->size ?: "1Gi",
                 app->claim_spec ?: "")));
}

void app_create(struct app *app)
{
    const char *name = app->name = app->name ?: "db";
    const char *mounts = "{name: data, mountPath: /data}";
    const char *volumes =
        sim_text("{name: data, persistentVolumeClaim: {claimName: data-%s-0}}", name);
    app->kind = app->kind ?: "StatefulSet";
    replicated_observe();
    EXPECT(replicated_apply_class());
    create_claim(app, "data");
    if (app->has_second_claim) {
        create_claim(app, "logs");
        mounts = sim_text("{name: logs, mountPath: /logs}, %s", mounts);
        volumes = sim_text("%s, {name: logs, persistentVolumeClaim: {claimName: logs-%s-0}}",
                           volumes, name);
    }
    const char *affinity =
        app->primary
            ? sim_text("affinity: {nodeAffinity: {preferredDuringSchedulingIgnoredDuringExecution:"
                       " [{weight: 100, preference: {matchExpressions: [{key: "
                       "kubernetes.io/hostname, operator: In, values: [%s]}]}}]}},",
                       app->primary->name)
            : "";
    EXPECT(owner_apply(
        app_path(app),
        sim_text("{apiVersion: apps/v1, kind: %s, metadata: {name: %s},\n"
                 " spec: {selector: {matchLabels: {app: %s}},\n"
                 "  template: {metadata: {labels: {app: %s}}, spec: {volumes: [%s], %s\n"
                 "   containers: [{name: main, image: \"app:1\", volumeMounts: [%s]}], %s}}}}",
                 app->kind, name, name, name, volumes, affinity, mounts, app->spec ?: "")));
}

static const char *has_copy(struct app *app)
{
    const char *name = field(app_claim_path(app), "spec.volumeName");
    app->record = sim_text(REPLICATED_VOLUMES_PATH "/%s", name);
    app->volume = replicas_volume(name);
    return unless(app->volume, "the claim has no copy: %s",
                  events_of(sim_text("data-%s-0", app->name)));
}

void app_await(struct app *app)
{
    WITHIN(30, has_copy(app) ?: app_writes_on(app, app->primary) ?: app_is_healthy(app));
    EXPECT(unless(replicas_is_current(app->secondary->id, app->volume->name), "%s has no copy",
                  app->secondary->name));
}

void app_start(struct app *app)
{
    EACH_NODE (m)
        cordon(m, m != app->primary && m != app->secondary);
    task_sleep(SECOND);
    app_create(app);
    app_await(app);
    EACH_NODE (m)
        cordon(m, false);
    task_sleep(5 * SECOND + (int64_t)sim_below(10 * SECOND));
    app->volume->longest_pause_ns = 0;
}

const char *app_pod_on(const struct app *app, const struct machine *m)
{
    const char *path = sim_text(CORE_API "/pods?labelSelector=app%%3D%s", app->name);
    JSON_EACH (pod, json_get(fetch(path), "items"))
        if (cstr_eq(json_path_cstr(pod, "spec.nodeName"), m->name))
            return json_path_cstr(pod, "metadata.uid");
    return NULL;
}

static bool writes(const struct app *app)
{
    return app->volume->written_ns && sim.now_ns - app->volume->written_ns < SECOND;
}

const char *app_writes_on(const struct app *app, const struct machine *m)
{
    return unless(writes(app) && app->volume->writer == m->id, "%s does not write on %s", app->name,
                  m->name);
}

const char *app_is_paused(const struct app *app)
{
    return unless(!writes(app), "%s writes on node%d", app->name, app->volume->writer + 1);
}

const char *app_has_phase(const struct app *app, const char *phase)
{
    return unless(cstr_eq(field(app->record, "status.phase"), phase), "it is not %s: %s %s", phase,
                  field(app->record, "spec"), field(app->record, "status"));
}

const char *app_is_healthy(const struct app *app)
{
    const struct drbd_status device = replicas_status(app->volume->writer, app->volume->name);
    return app_has_phase(app, REPLICATED_HEALTHY)
               ?: unless(drbd_is_in_sync(&device), "the devices are not in sync");
}

const char *app_paused_for(const struct app *app, int min_s, int max_s)
{
    return has_taken(sim.now_ns - app->volume->longest_pause_ns, min_s, max_s);
}

void app_expect_recovery(const struct app *app)
{
    WITHIN(120, app_is_healthy(app) ?: unless(writes(app), "%s does not write", app->name));
    WITHIN(120, machines_converged() ?: pods_converged() ?: owner_run("health"));
}

const char *app_file(const struct app *app, const char *name)
{
    return sim_text(
        "%s/%s", replicated_path(&sim.arena, str_of(app->volume->name), STR(DATA_DIR "/volumes")),
        name);
}

const char *app_has_file(const struct app *app, const char *name, const char *content)
{
    return equals(world_read(app->volume->writer, app_file(app, name)).p ?: "", content);
}

const char *has_no_copy(const struct machine *m, const char *name)
{
    for (const char *const *entry = world_list(m->id, DATA_DIR "/volumes"); *entry; entry++)
        if (strstr(*entry, name))
            return sim_text("%s has %s", m->name, *entry);
    return unless(!replicas_are_used(m->id), "%s has a device", m->name);
}

struct machine *follower(const struct machine *except)
{
    const struct machine *leader = current_leader();
    EACH_MEMBER (m)
        if (m != leader && m != except)
            return m;
    sim_fail("there is no such follower");
}

void cordon(const struct machine *m, bool on)
{
    EXPECT(owner_patch(machine_node_path(m), on ? "{\"spec\":{\"unschedulable\":true}}"
                                                : "{\"spec\":{\"unschedulable\":null}}"));
}

void cut_between(const struct machine *a, const struct machine *b, bool cut)
{
    world_cut(a->id, b->id, cut);
    world_cut(b->id, a->id, cut);
}
