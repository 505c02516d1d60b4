/*
 * Files and directories. Flushing a file makes only its content durable. Flushing a directory
 * commits all names of its volume, as a journal does. See storage.h.
 */
#include <sys/param.h>

#include "base/mem.h"
#include "tests/sim/boot/sim.h"

static void *allocate(const struct volume *volume, size_t size_bytes)
{
    return volume && volume != &machine.esp ? world_alloc(size_bytes) : mem_zalloc(size_bytes);
}

struct inode *inode_new(struct volume *volume, mode_t type)
{
    struct inode *inode = allocate(volume, sizeof *inode);
    *inode = (struct inode){.type = type, .volume = volume, .content = STR(""), .durable = STR("")};
    return inode;
}

void volume_init(struct volume *volume)
{
    *volume = (struct volume){.root = inode_new(volume, S_IFDIR)};
}

void inode_write(struct inode *file, size_t at, struct str data)
{
    const size_t size = MAX(file->content.n, at + data.n);
    char *content = memcpy(allocate(file->volume, size + 1), file->content.p, file->content.n);
    memcpy(content + at, data.p, data.n);
    file->content = str_make(content, size);
}

void inode_flush(struct inode *inode)
{
    inode->durable = inode->content;
    if (inode->volume && inode->type == S_IFDIR)
        inode->volume->committed = inode->volume->changes;
    if (inode->volume == &machine.esp)
        esp_write_back();
}

static void settle(struct inode *inode, unsigned last_change, enum fault loss)
{
    if (loss == FAULT_NONE)
        inode->durable = inode->content;
    else if (loss == FAULT_TORN && inode->durable.p != inode->content.p)
        inode->durable = str_make(inode->content.p, prng_below(&world.prng, inode->content.n + 1));
    inode->content = inode->durable;
    for (struct entry **link = &inode->entries, *e; (e = *link);) {
        if (e->created > last_change || (e->removed && e->removed <= last_change)) {
            *link = e->next;
            continue;
        }
        e->removed = 0;
        settle(e->inode, last_change, loss);
        link = &e->next;
    }
}

void volume_power_cut(struct volume *volume, enum fault loss)
{
    unsigned kept = loss == FAULT_POWER_CUT ? 0 : volume->changes - volume->committed;
    if (loss == FAULT_TORN)
        kept = (unsigned)prng_below(&world.prng, kept + 1);
    volume->changes = volume->committed += kept;
    settle(volume->root, volume->committed, loss);
}

void volume_flush(struct volume *volume)
{
    volume_power_cut(volume, FAULT_NONE);
    inode_flush(volume->root);
}

static struct entry *find_entry(const struct inode *dir, struct str name)
{
    struct entry *e = dir->entries;
    while (e && (e->removed || !str_is(name, e->name)))
        e = e->next;
    return e;
}

static void set_entry(struct inode *dir, struct str name, struct inode *inode, unsigned change)
{
    struct entry *e = find_entry(dir, name);
    if (e)
        e->removed = change;
    if (!inode)
        return;
    e = allocate(dir->volume, sizeof *e + name.n + 1);
    *e = (struct entry){dir->entries, memcpy(e + 1, name.p, name.n), inode, change, 0};
    dir->entries = e;
}

static unsigned next_change(struct inode *dir)
{
    return dir->volume ? ++dir->volume->changes : 1;
}

static struct inode *walk(struct inode *at, struct str path, bool create)
{
    for (struct str name; at && str_split(&path, '/', &name);) {
        if (!name.n || str_is(name, "."))
            continue;
        if (create && !find_entry(at, name))
            set_entry(at, name, inode_new(at->volume, S_IFDIR), next_change(at));
        const struct entry *e = find_entry(at, name);
        at = e ? e->inode : NULL;
    }
    return at;
}

static struct str name_of(const char *path)
{
    const char *slash = strrchr(path, '/');
    return str_of(slash ? slash + 1 : path);
}

static struct inode *parent_of(struct inode *dir, const char *path, bool create)
{
    return walk(dir, str_make(path, (size_t)(name_of(path).p - path)), create);
}

struct inode *fs_find(struct inode *dir, const char *path)
{
    return walk(dir, str_of(path), false);
}

struct inode *fs_make_dirs(struct inode *dir, const char *path)
{
    return walk(dir, str_of(path), true);
}

bool fs_link(struct inode *dir, const char *path, struct inode *inode)
{
    struct inode *parent = parent_of(dir, path, false);
    if (parent)
        set_entry(parent, name_of(path), inode, next_change(parent));
    return parent;
}

bool fs_rename(struct inode *dir, const char *from, const char *to, bool exchange)
{
    struct inode *moved = fs_find(dir, from), *replaced = fs_find(dir, to);
    struct inode *parent = parent_of(dir, to, false);
    if (!moved || !parent || (exchange && !replaced))
        return false;
    const unsigned change = next_change(parent);
    set_entry(parent_of(dir, from, false), name_of(from), exchange ? replaced : NULL, change);
    set_entry(parent, name_of(to), moved, change);
    return true;
}

struct inode *fs_create(struct inode *dir, const char *path, mode_t type)
{
    const struct inode *parent = parent_of(dir, path, false);
    struct inode *inode = parent ? inode_new(parent->volume, type) : NULL;
    fs_link(dir, path, inode);
    return inode;
}

void fs_put(struct inode *dir, const char *path, struct str content)
{
    struct inode *file = fs_create(parent_of(dir, path, true), name_of(path).p, S_IFREG);
    inode_write(file, 0, content);
    file->durable = file->content;
}

struct str state_file(const char *path)
{
    const struct inode *file = fs_find(disk_booted()->state.root, path);
    return file ? file->content : STR("");
}
