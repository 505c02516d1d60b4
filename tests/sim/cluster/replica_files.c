/* The file systems on the devices of replicas.h, the pods' writes, and their invariants. */
#include <signal.h>

#include "kube/volume/replicated.h"
#include "lib/base/assert.h"
#include "lib/base/map.h"
#include "tests/sim/cluster/replicas_int.h"
#include "tests/sim/cluster/volumes.h"

enum { WRITE_MS = 250, MAX_VERSIONS = 1 << 14, MAX_FILES_BYTES = 1 << 20, MAX_OLD_PEER_S = 3 };

#define KEY_FILE "/key-id"

/* Both kinds of values rise with time. Version 0 has no superblock. */
static struct str versions[MAX_VERSIONS];
static uint32_t last_version, last_write;

static bool is_below(const char *path, const char *directory)
{
    return directory && str_starts(str_of(path), str_of(directory));
}

static bool uses(const struct fake_container *container, const struct replica_copy *c)
{
    return container->pod && (is_below(container->pod->volume, c->mount) ||
                              is_below(container->pod->other_volume, c->mount));
}

static struct fake_container *running_user(const struct replica_copy *c)
{
    struct fake_container *container = containers_next(c->machine, NULL);
    while (container && !uses(container, c))
        container = containers_next(c->machine, container);
    return container;
}

static struct replica_copy *find_mounted(int machine, const char *path)
{
    EACH_COPY(c)
    if (c->machine == machine && is_below(path, c->mount))
        return c;
    return NULL;
}

bool replicas_is_mounted(int machine, const char *path)
{
    return find_mounted(machine, path);
}

bool replica_files_hang(const struct replica_copy *c)
{
    return c->model.device.primary &&
           (c->model.device.suspended || c->pending[FILES_BLOCK] || c->pending[PODS_BLOCK]);
}

/* ---- invariants ---- */

bool replica_files_are_current(const struct replica_copy *c)
{
    for (unsigned block = 0; block < DRBD_MODEL_BLOCKS; block++)
        if (c->model.copy.data[block] < c->volume->acknowledged[block])
            return false;
    return c->model.copy.exists && c->model.copy.consistent;
}

/* The owner restores a volume whose copies are all lost. */
static bool starts_over(const struct replica_copy *c)
{
    EACH_COPY(other)
    if (other->volume == c->volume && other->model.copy.data[FILES_BLOCK])
        return false;
    return c->volume->has_lost_copy && volumes_may_restore(c->volume->name);
}

void replica_files_check_promotion(struct replica_copy *c, bool forced)
{
    struct replica_volume *v = c->volume;
    const bool is_asked = forced && v->promotable & 1U << c->machine;
    if (starts_over(c))
        memset(v->acknowledged, 0, sizeof v->acknowledged);
    if (!is_asked && !c->discarded && !replica_files_are_current(c))
        sim_fail("node%d promotes an outdated copy of %s", c->machine + 1, v->name);
    if (!is_asked)
        return;
    memcpy(v->acknowledged, c->model.copy.data, sizeof v->acknowledged);
    EACH_COPY(other)
    if (other->volume == v)
        other->discarded = other != c;
}

/* The limit of DRBD in docs/internals/replication.md, which the kubelet must end soon. */
static bool uses_old_peer(struct replica_copy *c)
{
    if (!c->old_peer_ns || c->model.device.disk != DRBD_DISKLESS)
        return false;
    if (sim.now_ns - c->old_peer_ns > MAX_OLD_PEER_S * SECOND)
        sim_fail("node%d still serves %s from a peer that is behind", c->machine + 1,
                 c->volume->name);
    return true;
}

/* A read that fails makes the file system fail. */
static uint32_t read_block(struct replica_copy *c, unsigned block)
{
    uint32_t value = 0;
    c->failed |= !drbd_model_read(&c->model, copy_peer(c), block, &value);
    if (!c->failed && !c->discarded && value < c->volume->acknowledged[block] && !uses_old_peer(c))
        sim_fail("%s has lost an acknowledged write: node%d reads %u instead of %u from block %u",
                 c->volume->name, c->machine + 1, value, c->volume->acknowledged[block], block);
    return value;
}

static void acknowledge(struct replica_copy *c, unsigned block)
{
    struct replica_volume *v = c->volume;
    if (c->discarded || (block == PODS_BLOCK && !running_user(c)) || uses_old_peer(c))
        return;
    EACH_COPY(other)
    if (other != c && other->volume == v && other->mount && !other->discarded && !other->failed &&
        !other->model.device.suspended && !other->model.device.cut && running_user(other))
        sim_fail("pods on node%d and node%d write to %s at once", c->machine + 1,
                 other->machine + 1, v->name);
    if (c->pending[block] < v->acknowledged[block])
        sim_fail("node%d acknowledges a write to %s after another node has written", c->machine + 1,
                 v->name);
    v->acknowledged[block] = c->pending[block];
    if (block != PODS_BLOCK)
        return;
    if (v->written_ns && sim.now_ns - v->written_ns > v->longest_pause_ns)
        v->longest_pause_ns = sim.now_ns - v->written_ns;
    v->written_ns = sim.now_ns;
    v->writer = c->machine;
}

void replicas_check_start(int machine, const struct fake_container *c)
{
    const char *const paths[] = {c->pod->volume, c->pod->other_volume};
    for (size_t i = 0; i < COUNT(paths); i++)
        if (is_replicated_path(paths[i]) && !find_mounted(machine, paths[i]))
            sim_fail("%s starts on node%d, where %s is not mounted", c->pod->name, machine + 1,
                     paths[i]);
}

/* ---- writes ---- */

static void follow_write(struct replica_copy *c, unsigned block)
{
    if (!c->pending[block])
        return;
    if (c->model.device.write[block] <= DRBD_WRITE_BLOCKED && !c->model.device.suspended &&
        !c->model.device.cut)
        read_block(c, block);
    if (c->model.device.write[block] <= DRBD_WRITE_BLOCKED)
        drbd_model_write(&c->model, copy_peer(c), block, c->pending[block]);
    if (c->model.device.write[block] < DRBD_WRITE_DONE)
        return;
    c->failed |= c->model.device.write[block] == DRBD_WRITE_FAILED;
    if (!c->failed)
        acknowledge(c, block);
    c->pending[block] = 0;
}

static void begin_write(struct replica_copy *c, unsigned block, uint32_t value)
{
    c->pending[block] = value;
    c->model.device.write[block] = DRBD_WRITE_NONE;
    follow_write(c, block);
}

/* Whether they differ from those that were last seen. */
static bool see_files(struct replica_copy *c)
{
    CLEANUP_BUF struct buf files;
    buf_init(&files, MAX_FILES_BYTES);
    world_pack(c->machine, c->mount, &files);
    ASSERT(!files.failed);
    if (str_eq(buf_str(&files), c->files))
        return false;
    c->files = arena_str(&sim.arena, buf_str(&files));
    return true;
}

static void write_files(struct replica_copy *c)
{
    follow_write(c, FILES_BLOCK);
    if (c->failed || c->pending[FILES_BLOCK] || !see_files(c))
        return;
    ASSERT(last_version + 1 < MAX_VERSIONS);
    versions[++last_version] = c->files;
    begin_write(c, FILES_BLOCK, last_version);
}

static void hang_users(const struct replica_copy *c, bool hang)
{
    struct fake_container *all = ((struct pod_table *)containers_table(c->machine))->containers;
    for (struct fake_container *u = all; u < all + TABLE_CONTAINERS; u++) {
        if (!uses(u, c))
            continue;
        const unsigned bit = is_below(u->pod->volume, c->mount) ? 1 : 2;
        if (!hang)
            u->hung &= ~bit;
        else if (u->state == RUNTIME_RUNNING && sim.now_ns < u->exit_ns)
            u->hung |= bit;
    }
}

void replica_files_advance(struct replica_copy *c)
{
    if (!c->mount || !world_reaches(c->machine, c->machine))
        return;
    const bool hung = c->pending[PODS_BLOCK];
    follow_write(c, PODS_BLOCK);
    if (!c->pending[PODS_BLOCK] && sim.now_ns >= c->next_write_ns) {
        c->next_write_ns = sim.now_ns + WRITE_MS * MS;
        write_files(c);
        struct fake_container *user = running_user(c);
        if (user && c->failed)
            containers_crash(user);
        else if (user)
            begin_write(c, PODS_BLOCK, ++last_write);
    }
    follow_write(c, FILES_BLOCK);
    if (hung || c->pending[PODS_BLOCK])
        hang_users(c, c->pending[PODS_BLOCK]);
}

struct replica_files replica_files_sync(int machine, const char *path)
{
    struct replica_copy *c = find_mounted(machine, path);
    if (!c)
        return (struct replica_files){.rc = -E_NOT_FOUND};
    write_files(c);
    struct replica_files files = {.size_bytes = c->mounted_bytes,
                                  .used_bytes = c->volume->used_bytes};
    if (c->failed)
        files.rc = -E_IO;
    else if (c->pending[FILES_BLOCK] || c->model.device.suspended)
        files.rc = -E_AGAIN;
    return files;
}

/* ---- mounts ---- */

int replica_files_mount(struct replica_copy *c, const struct replica_call *call, struct err *err)
{
    const char *mount = sim_text(DATA_DIR "/" REPLICA_MOUNTS "/%s", c->volume->name);
    const char *key = sim_text("%llx", (unsigned long long)str_hash_stable(call->key));
    if (!c->model.device.primary)
        return err_set(err, E_PERM, "the device is not the primary");
    c->mounted_bytes = (int64_t)c->model.copy.size_mib << 20;
    if (c->mount)
        return 0;
    c->failed = false;
    const uint32_t version = read_block(c, FILES_BLOCK);
    read_block(c, PODS_BLOCK);
    if (c->failed || (!version && !call->format))
        return err_set(err, E_IO, "the device has no readable superblock");
    c->mount = mount;
    c->files = STR("");
    world_remove(c->machine, mount);
    if (version) {
        world_unpack(c->machine, mount, versions[version]);
        see_files(c);
    } else {
        const char *path = replicated_path(&sim.arena, str_of(call->name), STR(DATA_DIR "/"));
        world_write(c->machine, sim_text("%.*s/marker", (int)(strrchr(path, '/') - path), path),
                    STR(""));
        world_write(c->machine, sim_text("%s" KEY_FILE, mount), str_of(key));
        write_files(c);
    }
    if (!str_is(world_read(c->machine, sim_text("%s" KEY_FILE, mount)), key))
        sim_fail("node%d mounts %s with another key", c->machine + 1, c->volume->name);
    volumes_follow(c->machine, c->volume->name);
    return 0;
}

void replica_files_unmount(struct replica_copy *c)
{
    if (!c->mount)
        return;
    hang_users(c, false);
    volumes_note_restores();
    world_remove(c->machine, c->mount);
    c->mount = NULL;
    c->old_peer_ns = 0;
    memset(c->pending, 0, sizeof c->pending);
}

/* The kubelet knows the pods of a device only by its name. */
void replica_files_kill_users(struct replica_copy *c, const struct replica_call *call)
{
    for (struct fake_container *user; (user = running_user(c));) {
        if (call->name[0])
            sim_fail("node%d takes %s from the running pod %s", c->machine + 1, c->volume->name,
                     user->pod->name);
        containers_crash(user);
    }
    c->failed |= call->action == REPLICA_ABANDON;
}
