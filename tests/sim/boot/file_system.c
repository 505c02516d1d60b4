/* Paths and kinds of power cuts, on the shared file system. See storage.h. */
#include <stdlib.h>
#include <sys/param.h>

#include "tests/sim/boot/sim.h"

static void *world_realloc(void *p, size_t size_bytes)
{
    size_t *block = world_alloc(sizeof *block + size_bytes);
    *block++ = size_bytes;
    return p ? memcpy(block, p, MIN(size_bytes, ((size_t *)p)[-1])) : block;
}

/* In the memory that world_save copies. Nothing there is freed, so open files need no count. */
#define realloc world_realloc
#define free(p) (void)(p)
#include "tests/sim/world/file_system.c"

struct str inode_content(struct inode *file)
{
    return str_make(inode_bytes(file), file->now.size);
}

void inode_flush(struct inode *inode)
{
    inode_sync(inode);
    if (inode->fs == &machine.esp)
        esp_write_back();
}

void fs_power_cut(struct sim_fs *fs, enum fault loss)
{
    if (loss == FAULT_NONE)
        sim_fs_sync(fs);
    else if (loss == FAULT_REORDERED)
        inode_sync(fs->root);
    sim_fs_power_cut(fs, loss == FAULT_TORN ? &sim.choices : NULL);
}

void fs_flush(struct sim_fs *fs)
{
    sim_fs_sync(fs);
    inode_flush(fs->root);
}

static struct inode *walk(struct inode *at, struct str path, bool create)
{
    for (struct str name; at && str_split(&path, '/', &name);) {
        if (!name.n || str_is(name, "."))
            continue;
        if (create && !inode_find(at, name))
            inode_link(at, name, inode_new(at->fs, S_IFDIR));
        at = inode_find(at, name);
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
        inode_link(parent, name_of(path), inode);
    return parent;
}

bool fs_rename(struct inode *dir, const char *from, const char *to, bool exchange)
{
    struct inode *moved = fs_find(dir, from), *replaced = fs_find(dir, to);
    struct inode *parent = parent_of(dir, to, false);
    if (!moved || !parent || (exchange && !replaced))
        return false;
    inode_rename(parent_of(dir, from, false), name_of(from), parent, name_of(to), exchange);
    return true;
}

struct inode *fs_create(struct inode *dir, const char *path, mode_t type)
{
    const struct inode *parent = parent_of(dir, path, false);
    struct inode *inode = parent ? inode_new(parent->fs, type) : NULL;
    fs_link(dir, path, inode);
    return inode;
}

void fs_put(struct inode *dir, const char *path, struct str content)
{
    struct inode *file = fs_create(parent_of(dir, path, true), name_of(path).p, S_IFREG);
    inode_write(file, 0, content.p, content.n);
    inode_sync(file);
}

struct str state_file(const char *path)
{
    struct inode *file = fs_find(disk_booted()->state.root, path);
    return file ? inode_content(file) : STR("");
}
