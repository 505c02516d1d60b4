/* See sim_disk.h. Uses malloc directly: the store's memory faults must not hit its disk. */
#include "sim_disk.h"

#include <pthread.h>

#include "tests/sim/world/file_system.c" /* tests of several folders include this file */

enum { SECTOR = 512 };

struct disk_file {
    struct inode *inode;
};

struct sim_disk {
    struct sim_fs fs;
    struct prng prng;
    struct {
        struct inode *inode; /* NULL: none */
        uint64_t at;
        size_t n;
        char *data;
    } interrupted; /* the write that was under way when the machine stopped */
    uint64_t die_at, fail_write, fail_sync, misplace, lose, capacity, syncs;
    bool dead, allocate_off;
    const int64_t *now_ns;
    int64_t sync_ns, sync_start_ns;
    uint64_t unfinished_syncs;
    struct disk_stats stats;
    pthread_mutex_t lock; /* some users have a disk thread */
};

static struct sim_disk *sim_disk_lock(const void *ctx)
{
    struct sim_disk *d = (struct sim_disk *)ctx;
    pthread_mutex_lock(&d->lock);
    return d;
}

static void sim_disk_unlock(struct sim_disk **d)
{
    pthread_mutex_unlock(&(*d)->lock);
}

#define LOCKED_DISK(name, ctx) \
    struct sim_disk *name __attribute__((cleanup(sim_disk_unlock))) = sim_disk_lock(ctx)

struct sim_disk *sim_disk_new(uint64_t seed)
{
    struct sim_disk *d = calloc(1, sizeof(*d));
    pthread_mutexattr_t recursive;
    assert(d);
    pthread_mutexattr_init(&recursive);
    pthread_mutexattr_settype(&recursive, PTHREAD_MUTEX_RECURSIVE);
    pthread_mutex_init(&d->lock, &recursive);
    sim_fs_init(&d->fs, false);
    prng_init(&d->prng, seed);
    return d;
}

void sim_disk_free(struct sim_disk *d)
{
    sim_fs_done(&d->fs);
    free(d->interrupted.data);
    free(d);
}

/* ---- faults ---- */

/* Counts an operation that changes something; true: the machine stops in it. */
static bool dies(struct sim_disk *d)
{
    if (!d->dead && d->die_at && --d->die_at == 0)
        d->dead = true;
    return d->dead;
}

static bool nth(uint64_t *n)
{
    return *n && --*n == 0;
}

void sim_disk_die_at(struct sim_disk *d, uint64_t n)
{
    d->die_at = n;
}

bool sim_disk_dead(const struct sim_disk *d)
{
    return d->dead;
}

static void end_interrupted(struct sim_disk *d, bool cached)
{
    if (cached)
        inode_write(d->interrupted.inode, d->interrupted.at, d->interrupted.data, d->interrupted.n);
    inode_close(d->interrupted.inode);
    d->interrupted.inode = NULL;
}

void sim_disk_revive(struct sim_disk *d)
{
    d->dead = false;
    if (d->interrupted.inode)
        end_interrupted(d, prng_below(&d->prng, 2));
}

void sim_disk_fail_write(struct sim_disk *d, uint64_t n)
{
    d->fail_write = n;
}

void sim_disk_fail_sync(struct sim_disk *d, uint64_t n)
{
    d->fail_sync = n;
}

void sim_disk_misplace_write(struct sim_disk *d, uint64_t n)
{
    d->misplace = n;
}

void sim_disk_lose_write(struct sim_disk *d, uint64_t n)
{
    d->lose = n;
}

bool sim_disk_armed(const struct sim_disk *d)
{
    return d->die_at || d->fail_write || d->fail_sync || d->misplace || d->lose;
}

void sim_disk_capacity(struct sim_disk *d, uint64_t bytes)
{
    d->capacity = bytes;
}

void sim_disk_allocate_off(struct sim_disk *d)
{
    d->allocate_off = true;
}

uint64_t sim_disk_sync_count(const struct sim_disk *d)
{
    return d->syncs;
}

void sim_disk_crash(struct sim_disk *d)
{
    if (d->interrupted.inode)
        end_interrupted(d, true);
    sim_fs_power_cut(&d->fs, &d->prng);
    d->dead = false;
    d->die_at = d->fail_write = d->fail_sync = d->misplace = d->lose = 0;
}

/* ---- the port ---- */

uint64_t sim_disk_used(const struct sim_disk *disk)
{
    LOCKED_DISK(d, disk);
    return sim_fs_used_bytes(&d->fs);
}

static bool full(const struct sim_disk *d, const struct disk_file *f, uint64_t size)
{
    uint64_t now = f->inode->now.size;
    return d->capacity && size > now && sim_disk_used(d) + size - now > d->capacity;
}

static int sim_open(void *ctx, const char *name, bool create, struct disk_file **ret_file)
{
    LOCKED_DISK(d, ctx);
    if (d->dead)
        return -E_IO;
    struct inode *inode = inode_find(d->fs.root, str_of(name));
    if (!inode) {
        if (!create)
            return -E_NOT_FOUND;
        if (dies(d))
            return -E_IO;
        inode = inode_new(&d->fs, S_IFREG);
        inode_link(d->fs.root, str_of(name), inode);
    }
    struct disk_file *f = malloc(sizeof(*f));
    assert(f);
    f->inode = inode_open(inode);
    *ret_file = f;
    return 0;
}

static void sim_close(void *ctx, struct disk_file *f)
{
    LOCKED_DISK(d, ctx);
    inode_close(f->inode);
    free(f);
}

static int sim_read(void *ctx, struct disk_file *f, uint64_t at, void *p, size_t n, size_t *ret_n)
{
    LOCKED_DISK(d, ctx);
    if (d->dead)
        return -E_IO;
    *ret_n = inode_read(f->inode, at, p, n);
    return 0;
}

static int sim_write(void *ctx, struct disk_file *f, uint64_t at, const void *p, size_t n)
{
    LOCKED_DISK(d, ctx);
    bool was_dead = d->dead;
    if (dies(d)) {
        if (!was_dead) { /* under way when the power went, or the process */
            d->interrupted.inode = inode_open(f->inode);
            d->interrupted.at = at;
            d->interrupted.n = n;
            d->interrupted.data = memcpy(sim_fs_realloc(d->interrupted.data, n + 1), p, n);
        }
        return -E_IO;
    }
    if (nth(&d->fail_write))
        return -E_IO;
    if (full(d, f, at + n))
        return -E_NO_SPACE;
    if (nth(&d->lose))
        return 0;
    if (nth(&d->misplace))
        at = at >= SECTOR ? at - SECTOR : at + SECTOR;
    inode_write(f->inode, at, p, n);
    return 0;
}

void sim_disk_latency(struct sim_disk *d, const int64_t *now_ns, int64_t sync_ns)
{
    d->now_ns = now_ns;
    d->sync_ns = sync_ns;
}

static void begin_sync(struct sim_disk *d)
{
    if (d->sync_ns && !d->unfinished_syncs++)
        d->sync_start_ns = *d->now_ns;
}

static void sim_stats(void *ctx, struct disk_stats *ret_stats)
{
    LOCKED_DISK(d, ctx);
    if (!d->now_ns) { /* a disk thread may be using it */
        *ret_stats = (struct disk_stats){0};
        return;
    }
    for (; d->unfinished_syncs && *d->now_ns - d->sync_start_ns >= d->sync_ns; d->unfinished_syncs--) {
        d->sync_start_ns += d->sync_ns;
        d->stats.syncs++;
        d->stats.total_ns += d->sync_ns;
    }
    d->stats.last_ns = d->sync_ns;
    d->stats.syncing = d->unfinished_syncs > 0;
    *ret_stats = d->stats;
}

static int sim_sync(void *ctx, struct disk_file *f)
{
    LOCKED_DISK(d, ctx);
    if (dies(d))
        return -E_IO;
    d->syncs++;
    begin_sync(d);
    if (nth(&d->fail_sync)) {
        inode_fail_sync(f->inode, &d->prng);
        return -E_IO;
    }
    inode_sync(f->inode);
    return 0;
}

static int sim_truncate(void *ctx, struct disk_file *f, uint64_t size)
{
    LOCKED_DISK(d, ctx);
    if (dies(d))
        return -E_IO;
    inode_resize(f->inode, size);
    return 0;
}

static int sim_allocate(void *ctx, struct disk_file *f, uint64_t size)
{
    LOCKED_DISK(d, ctx);
    if (d->allocate_off)
        return -E_UNSUPPORTED;
    if (full(d, f, size))
        return -E_NO_SPACE;
    return size > f->inode->now.size ? sim_truncate(ctx, f, size) : 0;
}

static int sim_size(void *ctx, struct disk_file *f, uint64_t *ret_size)
{
    (void)ctx;
    *ret_size = f->inode->now.size;
    return 0;
}

static int sim_rename(void *ctx, const char *from, const char *to)
{
    LOCKED_DISK(d, ctx);
    if (dies(d))
        return -E_IO;
    if (!inode_find(d->fs.root, str_of(from)))
        return -E_NOT_FOUND;
    inode_rename(d->fs.root, str_of(from), d->fs.root, str_of(to), false);
    return 0;
}

static int sim_unlink(void *ctx, const char *name)
{
    LOCKED_DISK(d, ctx);
    if (dies(d))
        return -E_IO;
    if (!inode_find(d->fs.root, str_of(name)))
        return -E_NOT_FOUND;
    inode_link(d->fs.root, str_of(name), NULL);
    return 0;
}

static int sim_sync_dir(void *ctx)
{
    LOCKED_DISK(d, ctx);
    if (dies(d))
        return -E_IO;
    begin_sync(d);
    inode_sync(d->fs.root);
    return 0;
}

static int sim_list(void *ctx, int (*fn)(void *arg, const char *name), void *arg)
{
    LOCKED_DISK(d, ctx);
    if (d->dead)
        return -E_IO;
    for (size_t i = 0; i < d->fs.root->entry_count; i++) {
        char *name = strdup(d->fs.root->entries[i].name); /* fn may remove it */
        int rc = fn(arg, name);
        free(name);
        if (rc)
            return rc;
    }
    return 0;
}

static int sim_free_bytes(void *ctx, uint64_t *ret_bytes)
{
    LOCKED_DISK(d, ctx);
    uint64_t in_use = sim_disk_used(d);
    *ret_bytes = !d->capacity ? UINT64_MAX : in_use < d->capacity ? d->capacity - in_use : 0;
    return 0;
}

static void sim_done(void *ctx)
{
    (void)ctx;
}

static const struct disk_ops sim_ops = {
    .open = sim_open,
    .close = sim_close,
    .read = sim_read,
    .write = sim_write,
    .sync = sim_sync,
    .truncate = sim_truncate,
    .allocate = sim_allocate,
    .size = sim_size,
    .rename = sim_rename,
    .unlink = sim_unlink,
    .sync_dir = sim_sync_dir,
    .list = sim_list,
    .free_bytes = sim_free_bytes,
    .done = sim_done,
    .stats = sim_stats,
};

struct disk sim_disk_port(struct sim_disk *d)
{
    return (struct disk){&sim_ops, d};
}

size_t sim_disk_file_count(const struct sim_disk *d)
{
    return d->fs.root->entry_count;
}

const char *sim_disk_file_name(const struct sim_disk *d, size_t i)
{
    return d->fs.root->entries[i].name;
}

char *sim_disk_file_bytes(struct sim_disk *d, size_t i, size_t *ret_size)
{
    struct inode *file = d->fs.root->entries[i].inode;
    *ret_size = file->now.size;
    return inode_bytes(file);
}
