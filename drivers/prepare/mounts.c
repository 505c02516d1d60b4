/*
 * The mounts of a container. Bind mounts are made here, where their sources are, and travel
 * detached; new file systems are only described, since they belong to the container's namespaces.
 */
#include <errno.h>
#include <sys/stat.h>
#include <unistd.h>

#include "drivers/prepare/prepare.h"
#include "drivers/prepare/user_namespace.h"

struct attributes {
    unsigned set, clear;
};

/* Each of these, and of the kinds of propagation, is recursive with an "r" before it. */
static const struct {
    const char *name;
    struct attributes change;
} attribute_options[] = {
    {"ro", {MOUNT_READ_ONLY, 0}},
    {"rw", {0, MOUNT_READ_ONLY}},
    {"nosuid", {MOUNT_NO_SUID, 0}},
    {"suid", {0, MOUNT_NO_SUID}},
    {"nodev", {MOUNT_NO_DEV, 0}},
    {"dev", {0, MOUNT_NO_DEV}},
    {"noexec", {MOUNT_NO_EXEC, 0}},
    {"exec", {0, MOUNT_NO_EXEC}},
    {"noatime", {MOUNT_NO_ATIME, MOUNT_STRICT_ATIME}},
    {"atime", {0, MOUNT_NO_ATIME}},
    {"strictatime", {MOUNT_STRICT_ATIME, MOUNT_NO_ATIME}},
    {"nostrictatime", {0, MOUNT_STRICT_ATIME}},
    {"relatime", {0, MOUNT_ANY_ATIME}},
    {"norelatime", {MOUNT_STRICT_ATIME, MOUNT_NO_ATIME}},
    {"nodiratime", {MOUNT_NO_DIR_ATIME, 0}},
    {"diratime", {0, MOUNT_NO_DIR_ATIME}},
    {"nosymfollow", {MOUNT_NO_SYMLINK_FOLLOW, 0}},
    {"symfollow", {0, MOUNT_NO_SYMLINK_FOLLOW}},
};
static const char *const propagations[] = {[MOUNT_PRIVATE] = "private",
                                           [MOUNT_SLAVE] = "slave",
                                           [MOUNT_SHARED] = "shared",
                                           [MOUNT_UNBINDABLE] = "unbindable"};
/* Today's kernels decide these by themselves. */
static const char *const idle_options[] = {"defaults", "silent",     "loud",
                                           "iversion", "noiversion", "newinstance"};

enum reach { NOT, TOP, TREE };

struct options {
    enum reach bind, idmap, propagates;
    bool remount, copy_up;
    struct attributes top, tree;
    enum mount_propagation propagation;
};

static enum reach reach_of(const char *word, const char *name)
{
    return cstr_eq(word, name) ? TOP : word[0] == 'r' && cstr_eq(word + 1, name) ? TREE : NOT;
}

enum mount_propagation prepare_propagation(const char *word)
{
    for (int kind = MOUNT_PRIVATE; kind <= MOUNT_UNBINDABLE; kind++)
        if (reach_of(word, propagations[kind]))
            return kind;
    return MOUNT_KEEP;
}

void prepare_mount_options(struct buf *out)
{
    /* The second line's are passed on, and the kernel knows them for every file system. */
    buf_puts(out, "bind rbind idmap ridmap remount tmpcopyup "
                  "async sync dirsync lazytime nolazytime mand nomand");
    for (size_t i = 0; i < sizeof attribute_options / sizeof attribute_options[0]; i++)
        buf_printf(out, " %s r%s", attribute_options[i].name, attribute_options[i].name);
    for (int kind = MOUNT_PRIVATE; kind <= MOUNT_UNBINDABLE; kind++)
        buf_printf(out, " %s r%s", propagations[kind], propagations[kind]);
    for (size_t i = 0; i < sizeof idle_options / sizeof idle_options[0]; i++)
        buf_printf(out, " %s", idle_options[i]);
}

static void change(struct attributes *a, struct attributes by)
{
    a->set = (a->set & ~by.clear) | by.set;
    a->clear = (a->clear & ~by.set) | by.clear;
}

/* False: it is the file system's own. */
static bool read_option(struct options *o, const char *word)
{
    enum reach reach;
    for (size_t i = 0; i < sizeof attribute_options / sizeof attribute_options[0]; i++)
        if ((reach = reach_of(word, attribute_options[i].name))) {
            change(reach == TOP ? &o->top : &o->tree, attribute_options[i].change);
            return true;
        }
    for (size_t i = 0; i < sizeof idle_options / sizeof idle_options[0]; i++)
        if (cstr_eq(word, idle_options[i]))
            return true;
    if (prepare_propagation(word)) {
        o->propagation = prepare_propagation(word);
        o->propagates = reach_of(word, propagations[o->propagation]);
    } else if ((reach = reach_of(word, "bind")))
        o->bind = reach > o->bind ? reach : o->bind;
    else if ((reach = reach_of(word, "idmap")))
        o->idmap = reach;
    else if (cstr_eq(word, "remount"))
        o->remount = true;
    else if (cstr_eq(word, "tmpcopyup"))
        o->copy_up = true;
    else
        return false;
    return true;
}

bool prepare_attribute(const char *word, unsigned *attributes)
{
    struct options o = {.top.set = *attributes};
    const bool known = read_option(&o, word);
    *attributes = o.top.set;
    return known;
}

bool prepare_has_option(const struct container_mount *m, const char *option)
{
    const char *const *o = m->options;
    while (*o && !cstr_eq(*o, option))
        o++;
    return *o != NULL;
}

static int map_ids(const struct preparation *p, const struct container_mount *m, int fd,
                   bool recursive, struct err *err)
{
    int users = p->users_fd, rc = 0;
    if (m->ids.uid_count)
        rc = user_namespace_open(&m->ids, &users, err);
    else if (users < 0)
        rc =
            err_set(err, E_INVALID, "idmap needs uidMappings and gidMappings, or a user namespace");
    if (rc < 0)
        return rc;
    if (mount_map_ids(fd, users, recursive) < 0)
        rc = errno == EINVAL ? err_set(err, E_UNSUPPORTED,
                                       "its file system has no id-mapped mounts in this kernel "
                                       "(NFS has none; tmpfs has them from Linux 6.3)")
                             : err_set_errno(err, "id-mapped mount");
    if (users != p->users_fd)
        close(users);
    return rc;
}

static int adjust(const struct preparation *p, const struct container_mount *m,
                  const struct options *o, int fd, struct err *err)
{
    /* Where the source's propagation is kept, it is kept for those who ask. */
    bool asks = o->propagation || p->propagation || p->flags & PLAN_SHARED_ROOT;
    unsigned clear = o->top.clear & ~(p->keep_read_only ? (unsigned)MOUNT_READ_ONLY : 0);
    unsigned top_only = prepare_has_option(m, "nonrecursive") ? o->top.set & MOUNT_READ_ONLY : 0;
    if (mount_set(fd, o->top.set & ~top_only, clear, MOUNT_KEEP, p->recursive_options) < 0 ||
        mount_set(fd, top_only, 0, MOUNT_KEEP, false) < 0 ||
        mount_set(fd, o->tree.set, o->tree.clear, asks ? p->propagation : MOUNT_PRIVATE, true) <
            0 ||
        mount_set(fd, 0, 0, o->propagation, o->propagates == TREE) < 0)
        return err_set_errno(err, "attributes");
    return o->idmap || p->map_all ? map_ids(p, m, fd, o->idmap == TREE, err) : 0;
}

static int bind_mount(struct preparation *p, const struct container_mount *m,
                      const struct options *o, struct err *err)
{
    struct mount_source source = {0};
    int fd, rc;
    if (p->mount_fd_count == p->mount_fd_room)
        return err_set(err, E_LIMIT, "more than %u mounts", p->mount_fd_room);
    if ((rc = p->resolve(p->resolve_ctx, m->source, &source, err)) < 0)
        return rc;
    struct stat st = {.st_mode = source.type};
    bool failed = (!source.type && fstat(source.fd, &st) < 0) ||
                  mount_clone(source.fd, o->bind == TREE, &fd) < 0;
    close(source.fd);
    if (failed)
        return err_set_errno(err, "bind %s", m->source);
    field_put_u64(&p->plan, PLAN_MOUNT_FD, p->mount_fd_count);
    field_put_u64(&p->plan, PLAN_MOUNT_IS_DIR, source.of_image ? 2 : S_ISDIR(st.st_mode));
    p->mount_fds[p->mount_fd_count++] = fd;
    rc = adjust(p, m, o, fd, err);
    return rc < 0 ? err_wrap(err, rc, "bind %s", m->source) : 0;
}

int prepare_mount(struct preparation *p, const struct container_mount *m, struct err *err)
{
    struct options o = {.bind = cstr_eq(m->type, "bind") ? TOP : NOT,
                        .idmap = m->ids.uid_count ? TOP : NOT};
    field_put_cstr(&p->plan, PLAN_MOUNT, m->destination);
    for (const char *const *word = m->options; *word; word++) {
        struct str rest = str_of(*word), part;
        if (read_option(&o, *word))
            continue;
        while (str_split(&rest, ',', &part))
            if (part.n)
                field_put(&p->plan, PLAN_MOUNT_OPTION, part);
    }
    if (!o.remount && cstr_eq(m->destination, "/dev"))
        p->flags = cstr_eq(m->type, "tmpfs") && !o.bind ? p->flags | PLAN_DEVICES
                                                        : p->flags & ~(unsigned)PLAN_DEVICES;
    if (o.bind && !o.remount)
        return bind_mount(p, m, &o, err);
    if (o.idmap)
        return err_set(err, E_INVALID, "mount at %s: only bind mounts can be id-mapped",
                       m->destination);
    change(&o.top, o.tree);
    field_put_cstr(&p->plan, PLAN_MOUNT_TYPE, cstr_eq(m->type, "cgroup") ? "cgroup2" : m->type);
    field_put_cstr(&p->plan, PLAN_MOUNT_SOURCE, m->source);
    field_put_u64(&p->plan, PLAN_MOUNT_ATTRIBUTES, o.top.set);
    if (m->source[0] == '/' &&
        o.top.set & MOUNT_READ_ONLY) /* a disk: not even its journal is written */
        field_put_cstr(&p->plan, PLAN_MOUNT_OPTION, "ro");
    if (o.propagation > MOUNT_PRIVATE)
        field_put_u64(&p->plan, PLAN_MOUNT_PROPAGATION, o.propagation);
    if (o.remount)
        field_put_u64(&p->plan, PLAN_MOUNT_AGAIN, o.top.clear);
    if (o.copy_up && cstr_eq(m->type, "tmpfs"))
        field_put_u64(&p->plan, PLAN_MOUNT_COPY_UP, 1);
    return 0;
}
