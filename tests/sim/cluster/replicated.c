/* See replicated.h. */
#include "tests/sim/cluster/replicated.h"

#include "kube/volume/replicated.h"
#include "kube/volume/storage.h"
#include "lib/codec/json_format.h"
#include "tests/sim/cluster/nodes.h"
#include "tests/sim/cluster/replicas.h"
#include "tests/sim/cluster/volume_operations.h"
#include "tests/sim/cluster/volumes.h"
#include "tests/sim/cluster/workloads.h"

#define CLAIMS CORE_API "/persistentvolumeclaims/"
#define CLAIM  CLAIM_TEMPLATE "-" REPLICATED_POD

enum { FIRST_MIB = 64, WATCH_S = 15, PATIENCE_S = 60, DELETION_S = 150 };

struct view {
    const struct json *claim, *record;
    struct replica_volume *volume;
};

/* A volume that waits, although no node has ever had a copy: its record was restored. */
static const char *never_created;
/* One that has lost its claim to a restore, and both copies. */
static const char *abandoned;

const char *replicated_apply_class(void)
{
    return owner_apply("/apis/storage.k8s.io/v1/storageclasses/" REPLICATED_CLASS,
                       "{apiVersion: storage.k8s.io/v1, kind: StorageClass,\n"
                       " metadata: {name: " REPLICATED_CLASS ",\n"
                       "  annotations: {machine.keelson.dev/keep-deleted: \"true\"}},\n"
                       " provisioner: " STORAGE_LOCAL ", parameters: {replicas: \"2\"},\n"
                       " volumeBindingMode: WaitForFirstConsumer, allowVolumeExpansion: true}");
}

const char *replicated_promote(const char *claim, const struct machine *m)
{
    return owner_run(sim_text("volume promote %s --node %s --yes", claim, m->name));
}

static const char *describe_copy(const struct json *copy)
{
    static const char *const flags[] = {"candidate", "promoted", "mounted", "leaving"};
    const char *text =
        sim_text("%s=%s", json_path_cstr(copy, "node"), json_path_cstr(copy, "state"));
    for (size_t i = 0; i < COUNT(flags); i++)
        if (json_path_bool(copy, flags[i], false))
            text = sim_text("%s,%s", text, flags[i]);
    return text;
}

static bool observe_record(void *ctx, const char *type, const struct json *record)
{
    const struct json *spec = json_get(record, "spec"), *status = json_get(record, "status");
    const char *copies = "";
    (void)ctx;
    const char *message = json_path_cstr(status, "message");
    bool both_absent = true;
    JSON_EACH (copy, json_get(spec, "copies"))
        both_absent &= replicated_is_absent(replicated_report(record, json_path_str(copy, "node")));
    if (both_absent && (strstr(message, "No claim uses") || strstr(message, "set spec.deletion")))
        abandoned = sim_text("%s", name_of(record));
    if (both_absent && !replicas_volume(name_of(record)) && strstr(message, "delete the claim"))
        never_created = sim_text("%s", name_of(record));
    JSON_EACH (copy, sim.trace ? json_get(spec, "copies") : NULL) {
        const struct json *report = replicated_report(record, json_path_str(copy, "node"));
        copies = sim_text("%s %s", copies, describe_copy(report ?: copy));
    }
    sim_trace("record %.8s %s: wants %s%s %s; epoch %lld of \"%s\"%s;%s; %s: %s", name_of(record),
              type, json_path_cstr(spec, "primary"),
              json_path_bool(spec, "takeover", false) ? " by takeover" : "",
              json_path_cstr(spec, "deletion"), (long long)json_path_i64(status, "epoch", 0),
              json_path_cstr(status, "primary"),
              json_path_bool(status, "peerCurrent", false) ? ", peer current" : "", copies,
              json_path_cstr(status, "phase"), json_path_cstr(status, "message"));
    return true;
}

static void watch_records(void *ctx)
{
    (void)ctx;
    for (;; task_sleep(200 * MS))
        world_watch(owner_api(owner_server()), REPLICATED_VOLUMES_PATH "?watch=1", WATCH_S,
                    observe_record, NULL);
}

void replicated_observe(void)
{
    static bool started;
    if (!started)
        task_start(watch_records, NULL);
    started = true;
}

static const char *look_at(const char *claim, struct view *ret_view)
{
    *ret_view = (struct view){0};
    const char *reason = owner_get(sim_text(CLAIMS "%s", claim), &ret_view->claim);
    const char *name = json_path_cstr(ret_view->claim, "spec.volumeName");
    ret_view->volume = replicas_volume(name);
    if (reason || !ret_view->volume)
        return reason ?: sim_text("the claim %s has no copy", claim);
    return owner_get(sim_text(REPLICATED_VOLUMES_PATH "/%s", name), &ret_view->record);
}

static bool has_phase(const struct view *v, const char *phase)
{
    return str_is(json_path_str(v->record, "status.phase"), phase);
}

static const char *is_healthy(const struct view *v)
{
    unsigned current = 0;
    EACH_NODE (m) {
        const struct drbd_status device = replicas_status(m->id, v->volume->name);
        current += drbd_is_in_sync(&device) && replicas_is_current(m->id, v->volume->name);
    }
    if (has_phase(v, REPLICATED_HEALTHY) && current == 2)
        return NULL;
    return sim_text("the volume of %s is %s, with %u copies in sync: %s", name_of(v->claim),
                    json_path_cstr(v->record, "status.phase"), current,
                    json_path_cstr(v->record, "status.message"));
}

static const char *is_written(const struct view *v)
{
    return sim.now_ns - v->volume->written_ns < SECOND ? NULL : REPLICATED_POD " does not write";
}

const char *replicated_converged(void)
{
    struct view v;
    return look_at(CLAIM, &v) ?: is_healthy(&v) ?: is_written(&v);
}

bool replicated_may_linger(int machine, const char *pod)
{
    return cstr_eq(pod, REPLICATED_POD) && machines[machine].killed;
}

/* ---- lost copies ---- */

static struct machine *find_survivor(const struct view *v)
{
    struct machine *best = NULL;
    EACH_MACHINE (m) /* also one whose reset is being refused */
        if (replicated_copy(v->record, str_of(m->name)) &&
            replicas_is_whole(m->id, v->volume->name) &&
            (!best || replicas_is_current(m->id, v->volume->name)))
            best = m;
    return best;
}

static const char *promote(const struct view *v, const struct machine *m)
{
    v->volume->promotable |= 1U << m->id;
    return replicated_promote(name_of(v->claim), m);
}

static bool has_whole_copy(const struct view *v)
{
    EACH_MACHINE (m)
        if (replicas_is_whole(m->id, v->volume->name))
            return true;
    return false;
}

static void tend(const struct json *claim)
{
    struct view v;
    if (never_created && !replicas_volume(never_created) &&
        cstr_eq(json_path_cstr(claim, "spec.volumeName"), never_created))
        volumes_delete_claim(claim);
    if (look_at(name_of(claim), &v) || !v.volume->has_lost_copy)
        return;
    if (has_phase(&v, REPLICATED_HEALTHY) || has_phase(&v, REPLICATED_DEGRADED))
        v.volume->waiting_ns = 0;
    else if (!v.volume->waiting_ns)
        v.volume->waiting_ns = sim.now_ns;
    if (!v.volume->waiting_ns || sim.now_ns - v.volume->waiting_ns < PATIENCE_S * SECOND)
        return;
    const struct machine *survivor = find_survivor(&v);
    if (survivor) {
        sim_trace("%s", promote(&v, survivor) ?: "the survivor is promoted");
    } else if (!has_whole_copy(&v)) {
        v.volume->deletable = true;
        volumes_give_up_replicated(v.volume->name);
        volumes_delete_claim(v.claim);
    }
}

static void erase_abandoned(void)
{
    const struct view v = {.volume = abandoned ? replicas_volume(abandoned) : NULL};
    if (!v.volume || has_whole_copy(&v))
        return;
    v.volume->deletable = true;
    volumes_give_up_replicated(abandoned);
    if (!owner_delete(sim_text("/api/v1/persistentvolumes/%s", abandoned)))
        sim_trace("%s", owner_patch(sim_text(REPLICATED_VOLUMES_PATH "/%s", abandoned),
                                    "{\"spec\":{\"deletion\":\"Erase\"}}")
                            ?: "the abandoned volume is erased");
    abandoned = NULL; /* the next watch reports it again if it stays */
}

static void tend_all(void *ctx)
{
    const struct json *claims;
    (void)ctx;
    for (;; task_sleep(10 * SECOND)) {
        erase_abandoned();
        if ((replicas_have_lost_copy() || never_created) &&
            !owner_list(CORE_API "/persistentvolumeclaims", &claims))
            JSON_EACH (claim, claims)
                tend(claim);
    }
}

void replicated_create(void)
{
    UNTIL(replicated_apply_class());
    replicated_observe();
    workloads_create_orders();
    UNTIL(replicated_converged());
    task_start(tend_all, NULL);
}

/* ---- operations ---- */

static struct machine *find_node(const struct json *name)
{
    EACH_NODE (m)
        if (str_is(json_str(name), m->name))
            return m;
    return NULL;
}

void replicated_move(void)
{
    struct view v;
    UNTIL(look_at(CLAIM, &v));
    struct machine *m = find_node(json_path(v.record, "status.primary"));
    if (!m)
        return;
    owner_lock(&m->busy);
    if (m->joined)
        nodes_drain_locked(m);
    m->busy = false;
}

static const char *expand_to(int64_t bytes)
{
    struct view v;
    const char *reason = look_at(CLAIM, &v);
    const char *size = sim_text("%lldMi", (long long)(bytes >> 20));
    if (reason)
        return reason;
    if (!cstr_eq(json_path_cstr(v.claim, "status.capacity.storage"), size))
        return owner_patch(CLAIMS CLAIM,
                           json_format_arena(
                               &sim.arena,
                               "{\"spec\":{\"resources\":{\"requests\":{\"storage\":\"%s\"}}}}",
                               size))
                   ?: "the claim has not grown";
    if (replicas_device_bytes(v.volume->writer, v.volume->name) < replicated_device_bytes(bytes))
        return "the device has not grown";
    return NULL;
}

void replicated_expand(void)
{
    static int64_t mib = FIRST_MIB;
    static bool expanding; /* a lock */
    owner_lock(&expanding);
    mib += FIRST_MIB;
    UNTIL(expand_to(mib << 20));
    expanding = false;
}

/* Both holders lose power, and the secondary returns first. Without quorum, the owner gives up. */
void replicated_promote_survivor(void)
{
    struct view v;
    UNTIL(look_at(CLAIM, &v));
    struct machine *lost = find_node(json_path(v.record, "status.primary")), *survivor = NULL;
    JSON_EACH (copy, json_path(v.record, "spec.copies"))
        survivor = find_node(json_get(copy, "node")) == lost ? survivor
                                                             : find_node(json_get(copy, "node"));
    if (!lost || !survivor)
        return;
    machine_power_off(lost);
    machine_power_off(survivor);
    owner_pause(20000);
    machine_power_on(survivor);
    const int64_t deadline_ns = sim.now_ns + 2 * PATIENCE_S * SECOND;
    while (sim.now_ns < deadline_ns &&
           (look_at(CLAIM, &v) || !has_phase(&v, REPLICATED_WAITING) || promote(&v, survivor)))
        task_sleep(3 * SECOND);
    owner_pause(60000);
    machine_power_on(lost);
}

void replicated_restore(void)
{
    volume_restore_of(REPLICATED_POD);
}

void replicated_convert(void)
{
    volume_clone_into(REPLICATED_CLASS);
}

static const char *delete_claim_of(const char *volume)
{
    const struct json *claim;
    const char *reason = owner_get(CLAIMS CLAIM, &claim);
    return reason || !cstr_eq(json_path_cstr(claim, "spec.volumeName"), volume)
               ? reason
               : volumes_delete_claim(claim);
}

static const char *undelete(const struct replica_volume *volume, const char *claim)
{
    const char *path = sim_text("/api/v1/persistentvolumes/%s", volume->name);
    if (volume->has_lost_copy)
        volumes_give_up_replicated(volume->name);
    if (volume->has_lost_copy || !replicas_is_kept(volume->name))
        return NULL;
    return owner_is_gone(path)
               ?: owner_run(sim_text("volume undelete pv/%s --namespace default --to %s",
                                     volume->name, claim))
               ?: "its copy is not back";
}

/* The StatefulSet gets a new volume meanwhile. */
void replicated_undelete(void)
{
    struct view v;
    UNTIL(look_at(CLAIM, &v));
    struct replica_volume *volume = v.volume;
    const char *path = sim_text("/api/v1/persistentvolumes/%s", volume->name);
    const char *claim = owner_new_name("undeleted");
    volume->deletable = true;
    UNTIL(delete_claim_of(volume->name));
    const int64_t deadline_ns = sim.now_ns + DELETION_S * SECOND;
    while (owner_is_gone(path)) {
        if (sim.now_ns > deadline_ns) /* a restore has canceled the deletion, or a node is off */
            return;
        task_sleep(2 * SECOND);
    }
    UNTIL(undelete(volume, claim));
}
