/* See volumes.h. */
#include "tests/sim/cluster/volumes.h"

#include "kube/volume/replicated.h"
#include "kube/volume/storage.h"
#include "kube/volume/volume_copy.h"
#include "lib/base/assert.h"
#include "lib/base/map.h"
#include "lib/base/str_buffer.h"
#include "tests/sim/cluster/machines.h"
#include "tests/sim/cluster/replicas.h"
#include "tests/sim/cluster/restic.h"
#include "tests/sim/cluster/workloads.h"

enum { MAX_VOLUMES = 256 };

static struct volume ledger[MAX_VOLUMES];
static size_t count;
static struct map deletable_pods; /* by name */
static struct map wiped;          /* the names of volumes and Nodes on wiped disks */
static const char *restorable_claim, *chosen_backup;

#define EACH(v) for (struct volume *v = ledger; v < ledger + count; v++)

static void set_member(struct map *set, const char *name, bool member)
{
    const int rc = map_set(set, str_of(name), member ? set : NULL, NULL);
    ASSERT(rc == 0);
}

static const char *rows_path(const struct volume *v)
{
    return sim_text("%s/rows", v->directory);
}

const char *volumes_read_rows(int machine, const char *directory)
{
    return world_read(machine, sim_text("%s/rows", directory)).p ?: "";
}

struct volume *volumes_find(const char *namespace, const char *pod)
{
    struct volume *newest = NULL;
    EACH (v)
        if (cstr_eq(v->namespace, namespace) && cstr_eq(v->pod, pod) && !v->given_up)
            newest = v;
    return newest;
}

static void note_restore(struct volume *v)
{
    if (!v->next_restore || !str_is(world_read(v->machine, rows_path(v)), v->next_rows))
        return;
    sim_trace("node%d: the volume %s of %s is restored", v->machine + 1, v->name, v->pod);
    if (!cstr_eq(v->rows, v->next_rows)) {
        if (v->restore && cstr_eq(v->restore, v->next_restore))
            sim_fail("the volume %s of %s is restored again, and loses new rows", v->name, v->pod);
        v->replaced_rows = v->rows;
    }
    v->restore = v->next_restore;
    v->rows = v->next_rows;
    v->next_restore = NULL;
}

void volumes_note_restores(void)
{
    EACH (v)
        note_restore(v);
}

static void check_rows(struct volume *v)
{
    if (is_replicated_path(v->directory) && !replicas_is_mounted(v->machine, v->directory))
        return;
    note_restore(v);
    if (!str_is(world_read(v->machine, rows_path(v)), v->rows))
        sim_fail("the volume %s of %s/%s has lost its rows", v->name, v->namespace, v->pod);
}

/* Only `default/db` has its claims in every backup, and is never scaled. */
static void check_first_volume(const struct fake_pod *p)
{
    if (!cstr_eq(p->namespace, "default") || !str_starts(str_of(p->name), STR("db-")))
        return;
    EACH (v)
        if (cstr_eq(v->namespace, p->namespace) && cstr_eq(v->pod, p->name) && !v->given_up)
            sim_fail("%s starts on an empty volume, but its data is in %s", p->name, v->name);
}

static struct volume *find_or_add(int machine, const struct fake_pod *p)
{
    EACH (v) {
        if (v->machine != machine || !cstr_eq(v->directory, p->volume))
            continue;
        if (v->kept)
            v->kept = v->given_up = v->deletable = false;
        if (!v->given_up)
            return v;
    }
    check_first_volume(p);
    ASSERT(count < MAX_VOLUMES);
    const char *directory = sim_text("%s", p->volume);
    ledger[count] = (struct volume){
        .machine = machine,
        .directory = directory,
        .name = strrchr(directory, '/') + 1,
        .namespace = sim_text("%s", p->namespace),
        .pod = sim_text("%s", p->name),
        .rows = is_replicated_path(directory) ? volumes_read_rows(machine, directory) : "",
        .replaced_rows = ""};
    set_member(&wiped, ledger[count].name, false);
    set_member(&wiped, machines[machine].name, false); /* the name is in use again */
    return &ledger[count++];
}

void volumes_write_row(int machine, const struct fake_container *c)
{
    if (!c->pod->volume[0])
        return;
    struct volume *v = find_or_add(machine, c->pod);
    if (!is_replicated_path(v->directory) &&
        (!cstr_eq(v->namespace, c->pod->namespace) || !cstr_eq(v->pod, c->pod->name)))
        sim_fail("%s/%s writes to the volume of %s/%s", c->pod->namespace, c->pod->name,
                 v->namespace, v->pod);
    check_rows(v);
    v->deletable |= map_get(&deletable_pods, str_of(v->pod)) != NULL;
    v->rows = sim_text("%s%s\n", v->rows, c->id);
    world_write(machine, rows_path(v), str_of(v->rows));
}

void volumes_follow(int machine, const char *name)
{
    EACH (v) {
        if (!cstr_eq(v->name, name))
            continue;
        const char *rows = volumes_read_rows(machine, v->directory);
        v->machine = machine;
        note_restore(v);
        if (!str_starts(str_of(v->rows), str_of(rows))) { /* a restore was not acknowledged */
            v->replaced_rows = v->rows;
            v->restore = NULL;
        } else if (!cstr_eq(v->rows, rows)) {
            v->replaced_rows = v->rows;
        }
        v->rows = rows;
    }
}

static bool is_in_use(const struct volume *v)
{
    for (const struct fake_container *c = NULL; (c = containers_next(v->machine, c));)
        if (cstr_eq(c->pod->volume, v->directory))
            return true;
    return false;
}

void volumes_check_copy(int machine, const char *name, const char *rows)
{
    volumes_note_restores();
    EACH (v)
        if (v->machine == machine && cstr_eq(v->name, name) && !v->given_up &&
            !str_starts(str_of(v->rows), str_of(rows)) &&
            !str_starts(str_of(v->replaced_rows), str_of(rows)))
            sim_fail("a copy of the volume %s has rows that it never had", name);
}

const char *volumes_expect_back(struct volume *v)
{
    if (!*world_list(v->machine, v->directory))
        return sim_text("the volume %s is still deleted", v->name);
    v->kept = v->given_up = v->deletable = false;
    return NULL;
}

void volumes_allow_restore(const char *claim, const char *backup)
{
    restorable_claim = claim;
    chosen_backup = backup;
}

bool volumes_may_restore(const char *name)
{
    EACH (v)
        if (restorable_claim && cstr_eq(v->name, name) &&
            cstr_eq(restorable_claim + strlen(CLAIM_TEMPLATE "-"), v->pod))
            return true;
    return false;
}

void volumes_check_replacement(int machine, const char *directory, const char *uid)
{
    const struct restic_record *r = restic_staged(machine, directory);
    struct fake_pod pod = {0};
    if (!r)
        sim_fail("node%d replaces %s with nothing", machine + 1, directory);
    STR_MUST_COPY(pod.namespace, sizeof pod.namespace, str_of(r->namespace));
    STR_MUST_COPY(pod.name, sizeof pod.name, str_of(r->claim + strlen(CLAIM_TEMPLATE "-")));
    STR_MUST_COPY(pod.volume, sizeof pod.volume, str_of(directory));
    struct volume *v = find_or_add(machine, &pod);
    if (!restorable_claim || !cstr_eq(restorable_claim, r->claim) || !cstr_eq(v->pod, pod.name))
        sim_fail("the volume %s of %s is restored, which nobody has asked for", v->name, v->pod);
    if (!cstr_eq(r->backup, chosen_backup) || r->attempt->committed_ns == NEVER)
        sim_fail("the volume %s of %s gets data that is no backup of %s", v->name, v->pod,
                 chosen_backup);
    if (is_in_use(v))
        sim_fail("the volume %s of %s is restored while it is in use", v->name, v->pod);
    note_restore(v);
    v->next_restore = uid;
    v->next_rows = r->rows;
}

void volumes_check_restored(const char *uid)
{
    EACH (v) {
        note_restore(v);
        if (v->restore && cstr_eq(v->restore, uid))
            return;
    }
    sim_fail("the VolumeRestore %s has succeeded without restoring anything", uid);
}

static void check_deletion(int machine, const char *directory, bool kept)
{
    if (replicas_check_removal(machine, directory))
        return;
    if (!kept)
        set_member(&wiped, strrchr(directory, '/') + 1, true);
    EACH (v) {
        if (v->machine != machine || !cstr_eq(v->directory, directory))
            continue;
        v->kept = kept && (v->kept || !v->given_up);
        if (v->given_up)
            continue;
        if (!v->deletable || is_in_use(v))
            sim_fail("the volume %s of %s/%s is erased%s", v->name, v->namespace, v->pod,
                     is_in_use(v) ? " while it is in use" : "");
        v->given_up = true;
    }
}

void volumes_check_removal(int machine, const char *directory)
{
    check_deletion(machine, directory, false);
}

void volumes_check_move(int machine, const char *directory, enum deleted_volume_action action)
{
    struct replica_volume *replicated = replicas_volume(strrchr(directory, '/') + 1);
    if (action != DELETED_VOLUME_KEEP && action != DELETED_VOLUME_PURGE)
        return;
    check_deletion(machine, directory, action == DELETED_VOLUME_KEEP);
    if (replicated && world_is_disk_full(machine))
        replicated->has_lost_copy = true;
}

void volumes_give_up(int machine)
{
    for (const char *const *name = world_list(machine, DATA_DIR "/volumes"); *name; name++)
        if (!replicas_volume(sim_text("%.*s", (int)strcspn(*name, "+"), *name)))
            set_member(&wiped, sim_text("%.*s", (int)strcspn(*name, "+"), *name), true);
    set_member(&wiped, machines[machine].name, true);
    EACH (v) {
        v->given_up |= v->machine == machine && !is_replicated_path(v->directory);
        v->kept &= v->machine != machine;
    }
}

void volumes_give_up_replicated(const char *name)
{
    EACH (v)
        v->given_up |= cstr_eq(v->name, name);
}

void volumes_allow_deletion(const char *pod, bool allowed)
{
    set_member(&deletable_pods, pod, allowed);
    EACH (v)
        if (cstr_eq(v->pod, pod) && (allowed || is_in_use(v)))
            v->deletable = allowed;
}

static bool is_given_up(const struct json *volume)
{
    const struct str node =
        json_str(json_get(json_path(volume, "metadata.labels"), STORAGE_LOCAL_NODE));
    bool node_removed = map_get(&wiped, node) && !storage_is_replicated(volume);
    EACH_MACHINE (m)
        node_removed &= !str_is(node, m->name) || !(m->joined || m->busy);
    return node_removed || map_get(&wiped, str_of(name_of(volume))) ||
           map_get(&wiped, storage_annotation(volume, STORAGE_CLONE_OF));
}

const char *volumes_delete_claim(const struct json *claim)
{
    const char *base = sim_text("/api/v1/namespaces/%s", namespace_of(claim));
    const char *path = sim_text("%s/persistentvolumeclaims/%s", base, name_of(claim));
    return owner_delete_object(path, claim)
               ?: owner_delete(
                      sim_text("%s/pods/%s", base, name_of(claim) + strlen(CLAIM_TEMPLATE "-")));
}

/* A clone has its volume before it is bound. */
static bool belongs_to(const struct json *volume, const struct json *claim)
{
    return cstr_eq(json_path_cstr(claim, "spec.volumeName"), name_of(volume)) ||
           (json_path(claim, "spec.dataSource") &&
            json_equal(json_path(volume, "spec.claimRef.uid"), json_path(claim, "metadata.uid")));
}

const char *volumes_start_empty(void)
{
    const struct json *claims = NULL, *volumes;
    const char *reason = owner_list("/api/v1/persistentvolumes", &volumes)
                             ?: owner_list("/api/v1/persistentvolumeclaims", &claims);
    JSON_EACH (claim, claims)
        JSON_EACH (volume, volumes)
            if (belongs_to(volume, claim) && is_given_up(volume))
                reason = volumes_delete_claim(claim)
                             ?: sim_text("the claim %s is being deleted", name_of(claim));
    return reason;
}

const char *volumes_converged(void)
{
    const char *reason = NULL;
    const struct json *object;
    EACH (v)
        if (!v->given_up) {
            check_rows(v);
            reason =
                reason ?: owner_get(sim_text("/api/v1/persistentvolumes/%s", v->name), &object);
        }
    return reason;
}
