/* The mounts of a container: what every container has, then its volumeMounts. See spec.h. */
#include "node/kubelet/containers/container.h"
#include "node/kubelet/containers/env.h"
#include "node/kubelet/containers/spec.h"
#include "node/kubelet/sandbox.h"
#include "node/kubelet/volumes/volumes.h"

#include <limits.h>
#include <stdlib.h>

struct fixed {
    const char *destination, *type, *source, *options; /* options: comma-separated */
};

/* The kernel's own file systems come first. */
static const struct fixed kernels[] = {
    {"/proc", "proc", "proc", "nosuid,noexec,nodev"},
    {"/dev", "tmpfs", "tmpfs", "nosuid,strictatime,mode=755,size=65536k"},
    {"/dev/pts", "devpts", "devpts", "nosuid,noexec,newinstance,ptmxmode=0666,mode=0620,gid=5"},
    {"/dev/mqueue", "mqueue", "mqueue", "nosuid,noexec,nodev"},
    {"/sys", "sysfs", "sysfs", "nosuid,noexec,nodev"},
    {"/sys/fs/cgroup", "cgroup2", "cgroup", "nosuid,noexec,nodev,relatime"},
};

/* What the pod has for all its containers lies in one order with the container's volumes: by depth,
 * so that a mount inside another one is not hidden by it. */
static const struct fixed pods[] = {
    {"/dev/shm", "bind", "pod:shm", "rbind,rw"},
    {"/etc/hosts", "bind", "pod:hosts", "rbind,rprivate,rw"},
    {"/etc/hostname", "bind", "pod:hostname", "rbind,rprivate,rw"},
    {"/etc/resolv.conf", "bind", "pod:resolv.conf", "rbind,rprivate,rw"},
};

enum { PODS = sizeof pods / sizeof pods[0], KERNELS = sizeof kernels / sizeof kernels[0] };

struct ordered_mount {
    struct json *mount;
    size_t depth, position;
};

struct mount_list { /* of mounts, to be ordered */
    struct arena *a;
    struct ordered_mount *mounts;
    size_t count, room;
    struct json_list_index volumes; /* of the pod */
    struct map user_paths;          /* of the container's volumeMounts */
};

static unsigned depth(const char *path)
{
    unsigned n = 0;
    for (; *path; path++)
        n += *path == '/' && path[1];
    return n;
}

static struct json *new_mount(struct arena *a, const char *destination, const char *type, const char *source,
                              const char *options)
{
    struct json *m = json_new(a, JSON_OBJECT), *array;
    struct str rest = str_of(options), part;
    json_set_cstr(a, m, "destination", destination);
    json_set_cstr(a, m, "type", type);
    json_set_cstr(a, m, "source", source);
    array = json_array_at(a, m, "options");
    while (str_split(&rest, ',', &part))
        json_append(a, array, json_new_str(a, part));
    return m;
}

static int by_depth(const void *a, const void *b)
{
    const struct ordered_mount *x = a, *y = b;
    if (x->depth != y->depth)
        return x->depth < y->depth ? -1 : 1;
    return (x->position > y->position) - (x->position < y->position);
}

static void mount_list_done(struct mount_list *l)
{
    json_list_index_done(&l->volumes);
    map_done(&l->user_paths, NULL);
}

static void put_mount(struct mount_list *l, const char *destination, const char *type, const char *source,
                      const char *options)
{
    struct json *m = new_mount(l->a, destination, type, source, options);
    if (!m || !l->mounts || l->count == l->room) {
        l->a->failed = true;
        return;
    }
    l->mounts[l->count] = (struct ordered_mount){m, depth(destination), l->count};
    l->count++;
}

/* No "..", not absolute (CVE-2017-1002101: what a link does is the runtime's to check). */
static bool sub_path_ok(struct str path)
{
    struct str part;
    if (path.n && path.p[0] == '/')
        return false;
    while (str_split(&path, '/', &part))
        if (str_is(part, ".."))
            return false;
    return true;
}

static const char *propagation(const struct json *mount)
{
    const char *mode = json_path_cstr(mount, "mountPropagation");
    if (cstr_eq(mode, "Bidirectional"))
        return "rshared";
    return cstr_eq(mode, "HostToContainer") ? "rslave" : "rprivate";
}

/* As port/runtime.h spells it. sub is "" or begins with a slash. */
static const char *source_of(struct arena *a, const struct json *volume, const struct volume_info *info, const char *sub)
{
    const char *name = json_path_cstr(volume, "name");
    const struct json *host = json_get(volume, "hostPath");
    if (!volumes_has_path(volume) && json_absent(host))
        return arena_printf(a, "%s:%s%s", sub[0] && volumes_is_files(volume) ? "files" : "volume", name, sub);
    bool create = json_absent(host) ? info->may_create : volumes_may_create(host);
    const char *path = volumes_clean_path(a, json_absent(host) ? info->claim_path : json_path_cstr(host, "path"));
    return arena_printf(a, "%s:%s%s%s", create ? "host" : "existing", path, sub[0] ? "/" : "", sub);
}

static int put_volume(struct step *s, const struct json *mount, const struct env *env, struct mount_list *list,
                      struct err *err)
{
    const char *name = json_path_cstr(mount, "name");
    const struct json *volume = json_list_index_get(&list->volumes, str_of(name));
    struct str sub = json_path_str(mount, "subPath"), expr = json_path_str(mount, "subPathExpr");
    if (!volume)
        return err_set(err, E_INVALID, "cannot find volume \"%s\" to mount into container", name);
    struct str missing = expr.n ? env_missing(env, expr) : (struct str){0};
    if (missing.p)
        return err_set(err, E_INVALID, "subPathExpr " STR_FMT ": missing value for \"" STR_FMT "\"", STR_ARG(expr), STR_ARG(missing));
    if (expr.n)
        sub = env_expand(s->a, env, expr);
    if (volumes_check_path("subPath", sub, err) < 0 || volumes_check_path("mountPath", json_path_str(mount, "mountPath"), err) < 0 ||
        volumes_check_path("hostPath", json_path_str(volume, "hostPath.path"), err) < 0)
        return err_wrap(err, -E_INVALID, "volume %s", name);
    if (!sub_path_ok(sub))
        return err_set(err, E_INVALID, "subPath " STR_FMT " must be relative and without \"..\"", STR_ARG(sub));
    const struct volume_info info = volumes_find(s->pod, name);
    const bool claimed = volumes_has_path(volume);
    if (claimed && !info.claim_path)
        return err_set(err, E_UNAVAILABLE, "volume %s is not set up", name);
    if (claimed && info.block)
        return err_set(err, E_INVALID, "volume %s has volumeMode Block, but is specified in volumeMounts", name);
    const char *sub_text = arena_printf(s->a, STR_FMT, STR_ARG(sub));
    const char *below = volumes_clean_path(s->a, sub_text ? sub_text : "");
    const char *source = source_of(s->a, volume, &info, below[1] ? below : "");
    bool read_only = json_path_bool(mount, "readOnly", false) || volumes_is_read_only(volume) || info.read_only;
    const char *options = arena_printf(s->a, "rbind,%s,%s", propagation(mount), read_only ? "ro" : "rw");
    for (unsigned i = 0; options && i < VOLUME_RESTRICTIONS; i++)
        if (info.restrictions >> i & 1)
            options = arena_printf(s->a, "%s,%s", options, volume_restrictions[i]);
    const char *external = NULL;
    if (options && read_only && str_is(json_path_str(mount, "recursiveReadOnly"), "Disabled") &&
        sandbox_find_runtime(s, &external, NULL) == 0 && !external)
        options = arena_printf(s->a, "%s,nonrecursive", options);
    put_mount(list, volumes_clean_path(s->a, json_path_cstr(mount, "mountPath")), "bind", source, options);
    return 0;
}

int mounts_add_devices(struct step *s, const struct json *container, struct json *root, struct err *err)
{
    for (const struct json *d = json_first(json_get(container, "volumeDevices")); d; d = d->next) {
        const char *name = json_path_cstr(d, "name");
        const struct volume_info v = volumes_find(s->pod, name);
        if (volumes_check_path("devicePath", json_path_str(d, "devicePath"), err) < 0)
            return err_wrap(err, -E_INVALID, "volume %s", name);
        if (!v.block)
            return err_set(err, E_INVALID, "volume %s has volumeMode Filesystem, but is specified in volumeDevices", name);
        if (!v.claim_path)
            return err_set(err, E_UNAVAILABLE, "volume %s is not set up", name);
        json_append(s->a, json_array_at(s->a, root, "mounts"),
                    new_mount(s->a, volumes_clean_path(s->a, json_path_cstr(d, "devicePath")), "bind",
                              arena_printf(s->a, "device:%s", volumes_clean_path(s->a, v.claim_path)), v.read_only ? "ro" : "rw"));
    }
    return 0;
}

/* Does a volume of the pod lie there, or (above) on the way there? */
static bool mounted_by_user(const struct mount_list *l, const char *destination, bool above)
{
    for (size_t n = 0; above && destination[n] && n < PATH_MAX; n++)
        if (destination[n] == '/' && map_has(&l->user_paths, str_make(destination, n)))
            return true;
    return map_has(&l->user_paths, str_of(destination));
}

/* A pod's volume at /dev brings its own terminals and queues. */
static void put_kernels(struct step *s, const struct mount_list *list, const struct json *container,
                        struct json *ret_array)
{
    bool writable = security_privileged(container);
    for (size_t i = 0; i < KERNELS; i++) {
        const struct fixed *f = &kernels[i];
        bool sys = strncmp(f->destination, "/sys", 4) == 0;
        if (!mounted_by_user(list, f->destination, strncmp(f->destination, "/dev/", 5) == 0))
            json_append(s->a, ret_array, new_mount(s->a, f->destination, f->type, f->source,
                                                   !sys ? f->options : arena_printf(s->a, "%s,%s", f->options, writable ? "rw" : "ro")));
    }
}

/* What the image declares as volumes: directories that live as long as the container. Where the pod
 * has a volume, there or above, the data is meant to lie in that. */
static void put_image_volumes(struct step *s, const struct json *image, struct mount_list *list)
{
    unsigned n = 0;
    for (struct json *v = json_first(json_path(image, "config.Volumes")); v; v = v->next, n++) {
        const char *path = volumes_clean_path(s->a, v->key.p);
        if (!cstr_eq(path, "/") && !mounted_by_user(list, path, true))
            put_mount(list, path, "bind", arena_printf(s->a, "image-volume:%u", n), "rbind,rprivate,rw");
    }
}

int mounts_build(struct step *s, const struct container *c, const struct json *container, const struct json *image,
                 const struct env *env, struct json *ret_array, struct err *err)
{
    const struct json *volumes = json_get(container, "volumeMounts");
    const struct str message_path = json_path_str(container, "terminationMessagePath");
    if (volumes_check_path("terminationMessagePath", message_path, err) < 0)
        return -E_INVALID;
    __attribute__((cleanup(mount_list_done))) struct mount_list list = {
        .a = s->a,
        .volumes = json_list_index_of(json_get(s->spec, "volumes"), "name"),
        .room = PODS + json_count(volumes) + json_count(json_path(image, "config.Volumes")) + 1};
    list.mounts = arena_zalloc(s->a, list.room * sizeof *list.mounts);
    for (struct json *m = json_first(volumes); m; m = m->next) {
        const char *path = volumes_clean_path(s->a, json_path_cstr(m, "mountPath"));
        s->a->failed |= map_set(&list.user_paths, str_of(path), m, NULL) < 0;
    }
    put_kernels(s, &list, container, ret_array);
    for (size_t i = 0; i < PODS; i++)
        if (!mounted_by_user(&list, pods[i].destination, false))
            put_mount(&list, pods[i].destination, pods[i].type, pods[i].source, pods[i].options);
    put_image_volumes(s, image, &list);
    for (struct json *m = json_first(volumes); m; m = m->next) {
        int rc = put_volume(s, m, env, &list, err);
        if (rc < 0)
            return rc;
    }
    put_mount(&list, volumes_clean_path(s->a, message_path.n ? message_path.p : "/dev/termination-log"), "bind",
              arena_printf(s->a, "pod:termination/%s", c->name), "rbind,rprivate,rw");
    if (list.count)
        qsort(list.mounts, list.count, sizeof *list.mounts, by_depth);
    for (size_t i = 0; i < list.count; i++)
        json_append(s->a, ret_array, list.mounts[i].mount);
    return 0;
}
