/* See file_system.h. It uses libc's allocator, so that injected memory faults do not reach it. */
#include "file_system.h"

#include <assert.h>
#include <stdlib.h>
#include <sys/param.h>

struct unsynced_write {
    struct list link;
    uint64_t number, at;
    size_t n; /* 0: the size becomes `at` */
    bool zeros;
    char data[];
};

/* How to undo a change of a name. */
struct journal_record {
    struct list link;
    uint64_t change; /* the two records of a rename share it */
    struct inode *dir, *before;
    size_t position; /* of that entry */
    char name[];
};

static void *sim_fs_realloc(void *p, size_t size)
{
    p = realloc(p, size);
    assert(p);
    return p;
}

/* ---- content ---- */

static void sparse_resize(struct sparse_bytes *b, size_t size)
{
    b->size = size;
    b->filled = MIN(b->filled, size);
}

/* Fills with zeros up to `to`, and makes room for n more bytes and a terminator. */
static void sparse_fill(struct sparse_bytes *b, size_t to, size_t n)
{
    if (to + n >= b->capacity) {
        b->capacity = MAX(2 * b->capacity, to + n + 1);
        b->data = sim_fs_realloc(b->data, b->capacity);
    }
    if (to > b->filled) {
        memset(b->data + b->filled, 0, to - b->filled);
        b->filled = to;
    }
}

/* p NULL: zeros. */
static void sparse_write(struct sparse_bytes *b, uint64_t at, const char *p, size_t n)
{
    b->size = MAX(b->size, at + n);
    if (p) {
        sparse_fill(b, at, n);
        b->filled = MAX(b->filled, at + n);
        memcpy(b->data + at, p, n);
    } else if (at < b->filled) {
        memset(b->data + at, 0, MIN(n, b->filled - at));
    }
}

static void inode_record(struct inode *file, uint64_t at, const void *p, size_t n)
{
    if (file->fs->in_memory)
        return;
    struct unsynced_write *w = sim_fs_realloc(NULL, sizeof *w + (p ? n : 0));
    *w = (struct unsynced_write){.number = ++file->writes, .at = at, .n = n, .zeros = !p};
    if (p)
        memcpy(w->data, p, n);
    list_push_back(&file->unsynced, &w->link);
}

static void inode_drop_unsynced(struct inode *file)
{
    struct unsynced_write *w, *next;
    LIST_EACH_SAFE (w, next, &file->unsynced, link)
        free(w);
    list_init(&file->unsynced);
}

/* Each sector arrives or not, in order or not. */
static void inode_tear(struct inode *file, const struct unsynced_write *w, struct prng *prng)
{
    const size_t sector_bytes = 512;
    const bool in_order = prng_below(prng, 2);
    const uint64_t kept = prng_below(prng, w->n / sector_bytes + 2);
    for (size_t at = 0, sector = 0, n; at < w->n; at += n, sector++) {
        n = MIN(sector_bytes - (w->at + at) % sector_bytes, w->n - at);
        if (in_order ? sector < kept : prng_below(prng, 2))
            sparse_write(&file->durable, w->at + at, w->zeros ? NULL : w->data + at, n);
    }
}

static void inode_apply(struct inode *file, const struct unsynced_write *w)
{
    if (w->n)
        sparse_write(&file->durable, w->at, w->zeros ? NULL : w->data, w->n);
    else
        sparse_resize(&file->durable, w->at);
}

void inode_sync_first(struct inode *file, uint64_t writes)
{
    struct unsynced_write *w, *next;
    LIST_EACH_SAFE (w, next, &file->unsynced, link)
        if (w->number <= writes) {
            inode_apply(file, w);
            list_remove(&w->link);
            free(w);
        }
}

/* prng NULL: every write arrives. */
static void inode_write_back(struct inode *file, struct prng *prng)
{
    enum { ARRIVES, IS_TORN, IS_LOST, OUTCOMES };
    const struct unsynced_write *w;
    LIST_EACH (w, &file->unsynced, link) {
        const uint64_t outcome = prng ? prng_below(prng, OUTCOMES) : ARRIVES;
        if (outcome == ARRIVES)
            inode_apply(file, w);
        else if (outcome == IS_TORN && w->n)
            inode_tear(file, w, prng);
    }
    inode_drop_unsynced(file);
}

static void inode_drop_cache(struct inode *file)
{
    inode_drop_unsynced(file);
    sparse_resize(&file->now, file->durable.filled);
    sparse_write(&file->now, 0, file->durable.data, file->durable.filled);
    sparse_resize(&file->now, file->durable.size);
}

size_t inode_read(const struct inode *file, uint64_t at, void *p, size_t n)
{
    const struct sparse_bytes *b = &file->now;
    n = at < b->size ? MIN(n, b->size - at) : 0;
    const size_t filled = at < b->filled ? MIN(n, b->filled - at) : 0;
    if (filled)
        memcpy(p, b->data + at, filled);
    if (n > filled)
        memset((char *)p + filled, 0, n - filled);
    return n;
}

char *inode_bytes(struct inode *file)
{
    sparse_fill(&file->now, file->now.size, 0);
    file->now.data[file->now.size] = 0;
    return file->now.data;
}

void inode_write(struct inode *file, uint64_t at, const void *p, size_t n)
{
    const char *data = p;
    if (!n)
        return;
    if (!data[0] && memcmp(data, data + 1, n - 1) == 0)
        data = NULL;
    inode_record(file, at, data, n);
    sparse_write(&file->now, at, data, n);
}

void inode_resize(struct inode *file, uint64_t size)
{
    inode_record(file, size, NULL, 0);
    sparse_resize(&file->now, size);
}

void inode_fail_sync(struct inode *file, struct prng *prng)
{
    inode_write_back(file, prng);
    if (prng_below(prng, 2))
        inode_drop_cache(file);
}

/* ---- lifetime ---- */

struct inode *inode_new(struct sim_fs *fs, mode_t mode)
{
    struct inode *inode = sim_fs_realloc(NULL, sizeof *inode);
    *inode = (struct inode){.fs = fs, .number = ++fs->last_number, .mode = mode, .parent = inode};
    list_init(&inode->unsynced);
    list_push_back(&fs->inodes, &inode->link);
    return inode;
}

static void inode_free(struct inode *inode)
{
    inode_drop_unsynced(inode);
    list_remove(&inode->link);
    for (size_t i = 0; i < inode->entry_count; i++)
        free(inode->entries[i].name);
    free(inode->entries);
    free(inode->now.data);
    free(inode->durable.data);
    free(inode);
}

static void inode_release(struct inode *inode, unsigned *count)
{
    --*count;
    if (inode->names || inode->opens || inode->journaled)
        return;
    for (size_t i = 0; i < inode->entry_count; i++)
        inode_release(inode->entries[i].inode, &inode->entries[i].inode->names);
    inode_free(inode);
}

struct inode *inode_open(struct inode *inode)
{
    inode->opens++;
    return inode;
}

void inode_close(struct inode *inode)
{
    inode_release(inode, &inode->opens);
}

/* ---- names ---- */

static struct dir_entry *dir_entry_find(const struct inode *dir, struct str name)
{
    for (size_t i = 0; i < dir->entry_count; i++)
        if (str_is(name, dir->entries[i].name))
            return &dir->entries[i];
    return NULL;
}

struct inode *inode_find(const struct inode *dir, struct str name)
{
    const struct dir_entry *e = dir_entry_find(dir, name);
    return e ? e->inode : NULL;
}

static void dir_entry_set(struct inode *dir, struct str name, struct inode *inode)
{
    struct dir_entry *e = dir_entry_find(dir, name);
    struct inode *before = e ? e->inode : NULL;
    if (!e) {
        dir->entries = sim_fs_realloc(dir->entries, (dir->entry_count + 1) * sizeof *e);
        e = &dir->entries[dir->entry_count++];
        e->name = memcpy(sim_fs_realloc(NULL, name.n + 1), name.p, name.n);
        e->name[name.n] = 0;
    }
    e->inode = inode;
    if (inode) {
        inode->names++;
        inode->parent = dir;
    } else {
        free(e->name);
        *e = dir->entries[--dir->entry_count];
    }
    if (before)
        inode_release(before, &before->names);
}

static void journal_set(struct inode *dir, struct str name, struct inode *inode)
{
    struct sim_fs *fs = dir->fs;
    struct journal_record *r = sim_fs_realloc(NULL, sizeof *r + name.n + 1);
    *r = (struct journal_record){.change = fs->uncommitted, .dir = dir};
    memcpy(r->name, name.p, name.n);
    r->name[name.n] = 0;
    dir->journaled++;
    if ((r->before = inode_find(dir, name))) {
        r->before->journaled++;
        r->position = (size_t)(dir_entry_find(dir, name) - dir->entries);
    }
    list_push_front(&fs->journal, &r->link);
    dir_entry_set(dir, name, inode);
}

static void journal_undo(const struct journal_record *r)
{
    dir_entry_set(r->dir, str_of(r->name), r->before);
    if (!r->before)
        return;
    struct dir_entry *e = dir_entry_find(r->dir, str_of(r->name)), restored = *e;
    *e = r->dir->entries[r->position];
    r->dir->entries[r->position] = restored;
}

/* Undoes the changes after the first `kept`. */
static void journal_commit(struct sim_fs *fs, uint64_t kept)
{
    struct journal_record *r, *next;
    LIST_EACH_SAFE (r, next, &fs->journal, link) {
        if (r->change > kept)
            journal_undo(r);
        if (r->before)
            inode_release(r->before, &r->before->journaled);
        inode_release(r->dir, &r->dir->journaled);
        free(r);
    }
    list_init(&fs->journal);
    fs->uncommitted = 0;
}

void inode_link(struct inode *dir, struct str name, struct inode *inode)
{
    dir->fs->uncommitted++;
    journal_set(dir, name, inode);
}

void inode_rename(struct inode *dir, struct str name, struct inode *to_dir, struct str to_name,
                  bool exchange)
{
    struct inode *moved = inode_find(dir, name);
    inode_link(dir, name, exchange ? inode_find(to_dir, to_name) : NULL);
    journal_set(to_dir, to_name, moved);
}

void inode_sync(struct inode *inode)
{
    if (S_ISDIR(inode->mode))
        journal_commit(inode->fs, UINT64_MAX);
    else
        inode_write_back(inode, NULL);
}

/* ---- the whole ---- */

void sim_fs_init(struct sim_fs *fs, bool in_memory)
{
    *fs = (struct sim_fs){.in_memory = in_memory};
    list_init(&fs->inodes);
    list_init(&fs->journal);
    fs->root = inode_new(fs, S_IFDIR | 0755);
    fs->root->names = 1;
}

void sim_fs_done(struct sim_fs *fs)
{
    struct inode *inode, *next;
    inode_sync(fs->root);
    LIST_EACH_SAFE (inode, next, &fs->inodes, link)
        inode_free(inode);
}

uint64_t sim_fs_used_bytes(const struct sim_fs *fs)
{
    const struct inode *inode;
    uint64_t sum = 0;
    LIST_EACH (inode, &fs->inodes, link)
        sum += inode->names ? inode->now.size : 0;
    return sum;
}

void sim_fs_sync(struct sim_fs *fs)
{
    struct inode *inode;
    inode_sync(fs->root);
    LIST_EACH (inode, &fs->inodes, link)
        inode_write_back(inode, NULL);
}

void sim_fs_power_cut(struct sim_fs *fs, struct prng *prng)
{
    struct inode *inode;
    const uint64_t kept = prng ? prng_below(prng, fs->uncommitted + 1) : 0;
    LIST_EACH (inode, &fs->inodes, link) {
        if (prng)
            inode_write_back(inode, prng);
        inode_drop_cache(inode);
    }
    journal_commit(fs, kept);
}
