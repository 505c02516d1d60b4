/* System calls on paths. There are no symbolic links or permission checks, and every process's
 * working directory is the root. */
#include <linux/openat2.h>
#include <stdio.h>
#include <unistd.h>

#include "kernel.h"

#define OWN_FDS        "/proc/self/fd/"
#define HERE           {.n = AT_FDCWD}
#define ARGUMENTS(...) ((const union argument[6]){__VA_ARGS__})

enum { NO_REPLACE = 1, EXCHANGE = 2 };

struct place {
    struct inode *dir, *inode; /* inode NULL: the name is free */
    struct str name;
};

/* in_root: the path cannot leave the directory. */
static long locate(int dir_fd, const char *path, bool in_root, struct place *ret_place)
{
    struct machine *m = caller()->machine;
    struct inode *start = dir_fd == AT_FDCWD ? m->disk.root : descriptor_inode(dir_fd);
    struct inode *root = in_root ? start : m->disk.root;
    struct place p = {.inode = path[0] == '/' ? root : start};
    if (sim.trace > 1)
        sim_trace("path %s", path);
    disk_write_back(m);
    if (str_starts(str_of(path), STR(OWN_FDS)))
        p.inode = descriptor_inode((int)strtol(path + strlen(OWN_FDS), (char **)&path, 10));
    if (!p.inode)
        return -EBADF;
    for (struct str rest = str_of(path), name; str_split(&rest, '/', &name);) {
        if (!name.n)
            continue;
        if (!p.inode || !p.inode->names)
            return -ENOENT;
        if (!S_ISDIR(p.inode->mode))
            return -ENOTDIR;
        if (name.n > NAME_MAX)
            return -ENAMETOOLONG;
        if (str_is(name, ".."))
            p = (struct place){.inode = p.inode == root ? root : p.inode->parent};
        else if (!str_is(name, "."))
            p = (struct place){p.inode, inode_find(p.inode, name), name};
    }
    *ret_place = p;
    return 0;
}

/* a: a directory and a path. */
static long find(const union argument *a, struct place *ret_place)
{
    const long rc = locate(a[0].i, a[1].text, false, ret_place);
    return rc == 0 && !ret_place->inode ? -ENOENT : rc;
}

static struct inode *create(const struct inode *dir, mode_t mode)
{
    struct inode *inode = inode_new(dir->fs, mode & ~caller()->umask);
    inode->uid = inode->gid = caller()->uid;
    inode->modified_ns = world_realtime_ns(caller()->machine->number);
    return inode;
}

static long open_at(int dir_fd, const char *path, int flags, mode_t mode, bool in_root)
{
    struct place p = {.inode = proc_file(path)};
    const long rc = p.inode ? 0 : path[0] ? locate(dir_fd, path, in_root, &p) : -ENOENT;
    if (rc < 0)
        return rc;
    if (flags & O_DSYNC)
        unsupported("the flags", flags);
    if (!p.inode && !(flags & O_CREAT))
        return -ENOENT;
    if (!p.inode)
        inode_link(p.dir, p.name, p.inode = create(p.dir, S_IFREG | mode));
    else if (flags & O_CREAT && flags & O_EXCL)
        return -EEXIST;
    else if (flags & O_DIRECTORY && !S_ISDIR(p.inode->mode))
        return -ENOTDIR;
    else if ((flags & O_TMPFILE) == O_TMPFILE)
        p.inode = create(p.inode, S_IFREG | mode);
    else if (flags & (O_WRONLY | O_RDWR) && S_ISDIR(p.inode->mode))
        return -EISDIR;
    else if (flags & O_TRUNC)
        inode_resize(p.inode, 0);
    return descriptor_add(caller(), file_of_inode(p.inode, flags), flags);
}

static long sys_openat(const union argument *a)
{
    return open_at(a[0].i, a[1].text, a[2].i, (mode_t)a[3].i, false);
}

static long sys_openat2(const union argument *a)
{
    const struct open_how *how = a[2].p;
    return open_at(a[0].i, a[1].text, (int)how->flags, (mode_t)how->mode,
                   how->resolve & RESOLVE_IN_ROOT);
}

static long sys_mkdirat(const union argument *a)
{
    struct place p;
    const long rc = locate(a[0].i, a[1].text, false, &p);
    if (rc < 0 || p.inode)
        return rc < 0 ? rc : -EEXIST;
    if (!disk_free_bytes(caller()->machine, p.dir->fs))
        return -ENOSPC;
    inode_link(p.dir, p.name, create(p.dir, S_IFDIR | (mode_t)a[2].i));
    return 0;
}

static long check_removable(const struct place *p, bool as_directory)
{
    if (S_ISDIR(p->inode->mode) != as_directory)
        return as_directory ? -ENOTDIR : -EISDIR;
    return p->inode->entry_count ? -ENOTEMPTY : p->dir ? 0 : -EBUSY;
}

static long sys_unlinkat(const union argument *a)
{
    struct place p;
    long rc = find(a, &p);
    if (rc == 0 && (rc = check_removable(&p, a[2].i & AT_REMOVEDIR)) == 0)
        inode_link(p.dir, p.name, NULL);
    return rc;
}

static long find_both(const union argument *a, struct place *ret_from, struct place *ret_to)
{
    long rc = find(a, ret_from);
    if (rc < 0 || (rc = locate(a[2].i, a[3].text, false, ret_to)) < 0)
        return rc;
    return !ret_to->dir ? -EBUSY : ret_from->inode->fs != ret_to->dir->fs ? -EXDEV : 0;
}

static long sys_renameat2(const union argument *a)
{
    struct place from, to;
    long rc = find_both(a, &from, &to);
    if (rc == 0 && a[4].i & EXCHANGE)
        rc = to.inode ? 0 : -ENOENT;
    else if (rc == 0 && to.inode)
        rc = a[4].i & NO_REPLACE ? -EEXIST : check_removable(&to, S_ISDIR(from.inode->mode));
    if (rc == 0 && from.inode != to.inode)
        inode_rename(from.dir, from.name, to.dir, to.name, a[4].i & EXCHANGE);
    return rc;
}

static long sys_linkat(const union argument *a)
{
    struct place from, to;
    const long rc = find_both(a, &from, &to);
    if (rc < 0 || to.inode)
        return rc < 0 ? rc : -EEXIST;
    inode_link(to.dir, to.name, from.inode);
    return 0;
}

static const char *path_of(const struct inode *inode)
{
    const struct inode *dir = inode->parent;
    for (size_t i = 0; inode->names && i < dir->entry_count; i++)
        if (dir->entries[i].inode == inode)
            return sim_text("%s/%s", path_of(dir), dir->entries[i].name);
    return "";
}

static long read_link(const struct inode *inode, const union argument *a)
{
    if (!str_starts(str_of(a[1].text), STR(OWN_FDS)))
        return -EINVAL;
    const char *path = path_of(inode);
    const size_t n = MIN(strlen(path), a[3].size);
    memcpy(a[2].p, path, n);
    return (long)n;
}

static void describe_extended(const struct inode *inode, struct statx *ret_status)
{
    struct stat s;
    inode_describe(inode, &s);
    *ret_status = (struct statx){.stx_mask = STATX_BASIC_STATS,
                                 .stx_nlink = inode->names,
                                 .stx_uid = s.st_uid,
                                 .stx_gid = s.st_gid,
                                 .stx_mode = (uint16_t)s.st_mode,
                                 .stx_ino = s.st_ino,
                                 .stx_size = inode->now.size,
                                 .stx_blocks = (uint64_t)s.st_blocks,
                                 .stx_dev_minor = (uint32_t)s.st_dev};
}

static long on_path(const union argument *a)
{
    struct place p;
    const long rc = find(a, &p);
    if (rc < 0)
        return rc;
    switch (kernel.current->call) {
    case SYS_access:
    case SYS_faccessat:
    case SYS_faccessat2:
        break;
    case SYS_readlink:
    case SYS_readlinkat:
        return read_link(p.inode, a);
    case SYS_chmod:
    case SYS_fchmodat:
        p.inode->mode = (p.inode->mode & S_IFMT) | (mode_t)a[2].i;
        break;
    case SYS_fchownat:
        p.inode->uid = a[2].i == -1 ? p.inode->uid : (uid_t)a[2].i;
        p.inode->gid = a[3].i == -1 ? p.inode->gid : (gid_t)a[3].i;
        break;
    case SYS_statfs:
        sim_fs_describe(p.inode->fs, a[2].p);
        break;
    case SYS_statx:
        describe_extended(p.inode, a[4].p);
        break;
    default:
        inode_describe(p.inode, a[2].p);
    }
    return 0;
}

static long sys_utimensat(const union argument *a)
{
    const struct timespec *times = a[2].p;
    struct place p;
    const long rc = find(ARGUMENTS(a[0], {.text = a[1].text ? a[1].text : ""}), &p);
    if (rc == 0 && (!times || times[1].tv_nsec == UTIME_NOW))
        p.inode->modified_ns = world_realtime_ns(caller()->machine->number);
    else if (rc == 0 && times[1].tv_nsec != UTIME_OMIT)
        p.inode->modified_ns = times[1].tv_sec * SECOND + times[1].tv_nsec;
    return rc;
}

static long sys_getcwd(const union argument *a)
{
    return snprintf(a[0].p, a[1].size, "/") + 1;
}

/* The older calls, in terms of the newer ones. */
static long translate(const union argument *a)
{
    switch (kernel.current->call) {
    case SYS_open:
        return sys_openat(ARGUMENTS(HERE, a[0], a[1], a[2]));
    case SYS_mkdir:
        return sys_mkdirat(ARGUMENTS(HERE, a[0], a[1]));
    case SYS_unlink:
        return sys_unlinkat(ARGUMENTS(HERE, a[0]));
    case SYS_rmdir:
        return sys_unlinkat(ARGUMENTS(HERE, a[0], {AT_REMOVEDIR}));
    case SYS_rename:
        return sys_renameat2(ARGUMENTS(HERE, a[0], HERE, a[1]));
    case SYS_renameat:
        return sys_renameat2(ARGUMENTS(a[0], a[1], a[2], a[3]));
    default:
        return on_path(ARGUMENTS(HERE, a[0], a[1], a[2]));
    }
}

const struct system_call path_calls[] = {
    {SYS_openat, sys_openat},       {SYS_openat2, sys_openat2},
    {SYS_mkdirat, sys_mkdirat},     {SYS_unlinkat, sys_unlinkat},
    {SYS_renameat2, sys_renameat2}, {SYS_linkat, sys_linkat},
    {SYS_utimensat, sys_utimensat}, {SYS_getcwd, sys_getcwd},
    {SYS_faccessat, on_path},       {SYS_faccessat2, on_path},
    {SYS_readlinkat, on_path},      {SYS_fchmodat, on_path},
    {SYS_fchownat, on_path},        {SYS_statx, on_path},
    {SYS_newfstatat, on_path},      {SYS_open, translate},
    {SYS_mkdir, translate},         {SYS_unlink, translate},
    {SYS_rmdir, translate},         {SYS_rename, translate},
    {SYS_renameat, translate},      {SYS_access, translate},
    {SYS_readlink, translate},      {SYS_chmod, translate},
    {SYS_statfs, translate},        {SYS_stat, translate},
    {SYS_lstat, translate},         {0},
};
