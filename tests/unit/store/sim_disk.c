/* See sim_disk.h. Uses malloc directly: the store's memory faults must not hit its disk. */
#include "sim_disk.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

enum { FILES_MAX = 768, NAME_MAX_BYTES = 64, SECTOR = 512 };

/* Behind `filled` are zeros up to `size`: most of what is allocated is never written. */
struct image {
    char *data;
    size_t size, filled, capacity;
};

enum op_kind { OP_WRITE, OP_SIZE };

struct op {
    enum op_kind kind;
    uint64_t at;
    size_t n;
    char *data; /* NULL: zeros */
};

struct inode {
    struct image now, durable;
    struct op *ops; /* since the last sync */
    size_t op_count, op_capacity, open_count;
};

struct name {
    char name[NAME_MAX_BYTES];
    struct inode *inode;
};

struct table {
    struct name names[FILES_MAX];
    size_t count;
};

struct name_op {
    char from[NAME_MAX_BYTES], to[NAME_MAX_BYTES]; /* to "": unlinked; from "": created */
    struct inode *inode;
};

struct disk_file {
    struct inode *inode;
};

struct sim_disk {
    struct table now, durable;
    struct name_op *name_ops;
    size_t name_op_count;
    struct inode *inodes[FILES_MAX * 16];
    size_t inode_count;
    struct prng prng;
    struct inode *interrupted; /* its last operation is not in the cache */
    uint64_t die_at, fail_write, fail_sync, misplace, lose, capacity, syncs;
    bool dead, allocate_off;
    const int64_t *now_ns;
    int64_t sync_ns, sync_start_ns;
    uint64_t unfinished_syncs;
    struct disk_stats stats;
};

static void image_size(struct image *m, size_t size)
{
    m->size = size;
    if (m->filled > size)
        m->filled = size;
}

static void image_fill(struct image *m, size_t to)
{
    if (to > m->capacity) {
        size_t capacity = m->capacity ? m->capacity : 4096;
        while (capacity < to)
            capacity *= 2;
        m->data = realloc(m->data, capacity);
        assert(m->data);
        m->capacity = capacity;
    }
    if (to <= m->filled)
        return;
    memset(m->data + m->filled, 0, to - m->filled);
    m->filled = to;
}

static void image_write(struct image *m, uint64_t at, const char *p, size_t n)
{
    size_t end = at + n;
    if (end > m->size)
        m->size = end;
    if (p) {
        image_fill(m, at);
        if (end > m->filled) {
            image_fill(m, end > m->capacity ? end : m->filled);
            m->filled = end;
        }
        memcpy(m->data + at, p, n);
    } else if (at < m->filled) {
        memset(m->data + at, 0, (end < m->filled ? end : m->filled) - at);
    }
}

static void image_copy(struct image *m, const struct image *from)
{
    m->size = m->filled = 0;
    if (from->filled)
        image_write(m, 0, from->data, from->filled);
    m->size = from->size;
}

static bool all_zero(const char *p, size_t n)
{
    return p[0] == 0 && memcmp(p, p + 1, n - 1) == 0;
}

static void op_run(struct image *m, const struct op *o)
{
    if (o->kind == OP_WRITE)
        image_write(m, o->at, o->data, o->n);
    else
        image_size(m, o->at);
}

static void op_add(struct inode *f, enum op_kind kind, uint64_t at, const void *p, size_t n)
{
    if (f->op_count == f->op_capacity) {
        f->op_capacity = f->op_capacity ? f->op_capacity * 2 : 16;
        f->ops = realloc(f->ops, f->op_capacity * sizeof(struct op));
        assert(f->ops);
    }
    struct op *o = &f->ops[f->op_count++];
    *o = (struct op){.kind = kind, .at = at, .n = n};
    if (n && !all_zero(p, n)) {
        o->data = malloc(n);
        assert(o->data);
        memcpy(o->data, p, n);
    }
}

static void ops_clear(struct inode *f)
{
    for (size_t i = 0; i < f->op_count; i++)
        free(f->ops[i].data);
    f->op_count = 0;
}

struct sim_disk *sim_disk_new(uint64_t seed)
{
    struct sim_disk *d = calloc(1, sizeof(*d));
    assert(d);
    prng_init(&d->prng, seed);
    return d;
}

static void inode_free(struct inode *f)
{
    ops_clear(f);
    free(f->ops);
    free(f->now.data);
    free(f->durable.data);
    free(f);
}

void sim_disk_free(struct sim_disk *d)
{
    for (size_t i = 0; i < d->inode_count; i++)
        inode_free(d->inodes[i]);
    free(d->name_ops);
    free(d);
}

/* ---- names ---- */

static struct name *table_find(struct table *t, const char *name)
{
    for (size_t i = 0; i < t->count; i++)
        if (strcmp(t->names[i].name, name) == 0)
            return &t->names[i];
    return NULL;
}

static void table_set(struct table *t, const char *name, struct inode *inode)
{
    struct name *n = table_find(t, name);
    if (!n) {
        assert(t->count < FILES_MAX && strlen(name) < NAME_MAX_BYTES);
        n = &t->names[t->count++];
        strcpy(n->name, name);
    }
    n->inode = inode;
}

static void table_remove(struct table *t, const char *name)
{
    struct name *n = table_find(t, name);
    if (n)
        *n = t->names[--t->count];
}

static void name_op_run(struct table *t, const struct name_op *o)
{
    if (o->from[0])
        table_remove(t, o->from);
    if (o->to[0])
        table_set(t, o->to, o->inode);
}

static void name_op_do(struct sim_disk *d, const char *from, const char *to, struct inode *inode)
{
    d->name_ops = realloc(d->name_ops, (d->name_op_count + 1) * sizeof(struct name_op));
    assert(d->name_ops);
    struct name_op *o = &d->name_ops[d->name_op_count++];
    *o = (struct name_op){.inode = inode};
    strcpy(o->from, from);
    strcpy(o->to, to);
    name_op_run(&d->now, o);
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

void sim_disk_revive(struct sim_disk *d)
{
    struct inode *f = d->interrupted;
    d->interrupted = NULL;
    d->dead = false;
    if (!f)
        return;
    struct op *o = &f->ops[f->op_count - 1];
    if (prng_below(&d->prng, 2)) {
        op_run(&f->now, o);
    } else {
        free(o->data);
        f->op_count--;
    }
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

/* A write that was under way: each sector is there or not, mostly in order, sometimes not. */
static void write_torn(struct sim_disk *d, struct image *m, const struct op *o)
{
    bool in_order = prng_below(&d->prng, 2);
    uint64_t keep = prng_below(&d->prng, o->n / SECTOR + 2);
    uint64_t sector = 0;
    for (size_t at = 0; at < o->n; sector++) {
        size_t n = SECTOR - (o->at + at) % SECTOR;
        if (n > o->n - at)
            n = o->n - at;
        if (in_order ? sector < keep : prng_below(&d->prng, 2))
            image_write(m, o->at + at, o->data ? o->data + at : NULL, n);
        at += n;
    }
}

/* What was not synced: each change of it is on the disk, in part, or not at all. */
static void decide_fates(struct sim_disk *d, struct inode *f)
{
    for (size_t i = 0; i < f->op_count; i++) {
        uint64_t fate = prng_below(&d->prng, 3);
        if (fate == 0)
            op_run(&f->durable, &f->ops[i]);
        else if (fate == 1 && f->ops[i].kind == OP_WRITE)
            write_torn(d, &f->durable, &f->ops[i]);
    }
    ops_clear(f);
}

static void inode_crash(struct sim_disk *d, struct inode *f)
{
    decide_fates(d, f);
    image_copy(&f->now, &f->durable);
}

/* Those that have neither a name nor are open. */
static void inodes_forget(struct sim_disk *d)
{
    size_t kept = 0;
    for (size_t i = 0; i < d->inode_count; i++) {
        struct inode *f = d->inodes[i];
        bool named = f->open_count > 0;
        for (size_t k = 0; k < d->now.count && !named; k++)
            named = d->now.names[k].inode == f;
        if (named)
            d->inodes[kept++] = f;
        else
            inode_free(f);
    }
    d->inode_count = kept;
}

void sim_disk_crash(struct sim_disk *d)
{
    uint64_t keep = prng_below(&d->prng, d->name_op_count + 1);
    for (uint64_t i = 0; i < keep; i++)
        name_op_run(&d->durable, &d->name_ops[i]);
    d->name_op_count = 0;
    d->now = d->durable;
    for (size_t i = 0; i < d->inode_count; i++)
        inode_crash(d, d->inodes[i]);
    d->dead = false;
    d->interrupted = NULL;
    d->die_at = d->fail_write = d->fail_sync = d->misplace = d->lose = 0;
    inodes_forget(d);
}

/* ---- the port ---- */

static uint64_t used(const struct sim_disk *d)
{
    uint64_t n = 0;
    for (size_t i = 0; i < d->now.count; i++)
        n += d->now.names[i].inode->now.size;
    return n;
}

uint64_t sim_disk_used(const struct sim_disk *d)
{
    return used(d);
}

static bool full(const struct sim_disk *d, const struct disk_file *f, uint64_t size)
{
    uint64_t now = f->inode->now.size;
    return d->capacity && size > now && used(d) + size - now > d->capacity;
}

static int sim_open(void *ctx, const char *name, bool create, struct disk_file **ret_file)
{
    struct sim_disk *d = ctx;
    if (d->dead)
        return -E_IO;
    struct name *n = table_find(&d->now, name);
    struct inode *inode = n ? n->inode : NULL;
    if (!inode) {
        if (!create)
            return -E_NOT_FOUND;
        if (dies(d))
            return -E_IO;
        inode = calloc(1, sizeof(*inode));
        assert(inode && d->inode_count < FILES_MAX * 16);
        d->inodes[d->inode_count++] = inode;
        name_op_do(d, "", name, inode);
    }
    struct disk_file *f = malloc(sizeof(*f));
    assert(f);
    f->inode = inode;
    inode->open_count++;
    *ret_file = f;
    return 0;
}

static void sim_close(void *ctx, struct disk_file *f)
{
    (void)ctx;
    f->inode->open_count--;
    free(f);
}

static int sim_read(void *ctx, struct disk_file *f, uint64_t at, void *p, size_t n, size_t *ret_n)
{
    struct sim_disk *d = ctx;
    if (d->dead)
        return -E_IO;
    const struct image *m = &f->inode->now;
    size_t left = at < m->size ? m->size - (size_t)at : 0;
    if (n > left)
        n = left;
    size_t filled = at < m->filled ? m->filled - (size_t)at : 0;
    if (filled > n)
        filled = n;
    if (filled)
        memcpy(p, m->data + at, filled);
    memset((char *)p + filled, 0, n - filled);
    *ret_n = n;
    return 0;
}

static int sim_write(void *ctx, struct disk_file *f, uint64_t at, const void *p, size_t n)
{
    struct sim_disk *d = ctx;
    bool was_dead = d->dead;
    if (dies(d)) {
        if (!was_dead) { /* under way when the power went, or the process */
            op_add(f->inode, OP_WRITE, at, p, n);
            d->interrupted = f->inode;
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
    op_add(f->inode, OP_WRITE, at, p, n);
    image_write(&f->inode->now, at, all_zero(p, n) ? NULL : p, n);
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
    struct sim_disk *d = ctx;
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
    struct sim_disk *d = ctx;
    if (dies(d))
        return -E_IO;
    d->syncs++;
    begin_sync(d);
    if (nth(&d->fail_sync)) {
        /* As kernels do: the pages count as clean, so no later sync writes them. What is read until
         * the power goes is what was written, or what is on the disk. */
        decide_fates(d, f->inode);
        if (prng_below(&d->prng, 2))
            image_copy(&f->inode->now, &f->inode->durable);
        return -E_IO;
    }
    for (size_t i = 0; i < f->inode->op_count; i++)
        op_run(&f->inode->durable, &f->inode->ops[i]);
    ops_clear(f->inode);
    return 0;
}

static int sim_truncate(void *ctx, struct disk_file *f, uint64_t size)
{
    struct sim_disk *d = ctx;
    if (dies(d))
        return -E_IO;
    op_add(f->inode, OP_SIZE, size, NULL, 0);
    image_size(&f->inode->now, size);
    return 0;
}

static int sim_allocate(void *ctx, struct disk_file *f, uint64_t size)
{
    struct sim_disk *d = ctx;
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
    struct sim_disk *d = ctx;
    if (dies(d))
        return -E_IO;
    struct name *n = table_find(&d->now, from);
    if (!n)
        return -E_NOT_FOUND;
    name_op_do(d, from, to, n->inode);
    return 0;
}

static int sim_unlink(void *ctx, const char *name)
{
    struct sim_disk *d = ctx;
    if (dies(d))
        return -E_IO;
    if (!table_find(&d->now, name))
        return -E_NOT_FOUND;
    name_op_do(d, name, "", NULL);
    return 0;
}

static int sim_sync_dir(void *ctx)
{
    struct sim_disk *d = ctx;
    if (dies(d))
        return -E_IO;
    begin_sync(d);
    d->durable = d->now;
    d->name_op_count = 0;
    inodes_forget(d);
    return 0;
}

static int sim_list(void *ctx, int (*fn)(void *arg, const char *name), void *arg)
{
    struct sim_disk *d = ctx;
    if (d->dead)
        return -E_IO;
    for (size_t i = 0; i < d->now.count; i++) {
        int rc = fn(arg, d->now.names[i].name);
        if (rc)
            return rc;
    }
    return 0;
}

static int sim_free_bytes(void *ctx, uint64_t *ret_bytes)
{
    struct sim_disk *d = ctx;
    uint64_t in_use = used(d);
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
    return d->now.count;
}

const char *sim_disk_file_name(const struct sim_disk *d, size_t i)
{
    return d->now.names[i].name;
}

char *sim_disk_file_bytes(struct sim_disk *d, size_t i, size_t *ret_size)
{
    struct image *m = &d->now.names[i].inode->now;
    image_fill(m, m->size);
    *ret_size = m->size;
    return m->data;
}
