/* Seccomp and AppArmor profiles by name, and user namespaces, for a pod's containers. */
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <sys/stat.h>
#include <unistd.h>

#include "drivers/launch/report.h"
#include "drivers/prepare/apparmor.h"
#include "drivers/runtime/engine_int.h"
#include "drivers/runtime/overlay.h"
#include "kernel-glue/abi/own_users.h"
#include "kernel-glue/abi/path.h"
#include "kernel-glue/abi/process.h"
#include "kernel-glue/abi/seccomp.h"
#include "lib/port/file.h"

/* ---- seccomp ---- */

#define LOCALHOST "Localhost:"
/* Where the installers of profiles put them. */
#define KUBELET_PROFILES "/var/lib/kubelet/seccomp"

static const char *profile_kind(const struct container_spec *s)
{
    return container_annotation(s, "dev.keelson.seccomp");
}

static const char *profile_file(const struct container_spec *s)
{
    return str_starts(str_of(profile_kind(s)), STR(LOCALHOST)) ? profile_kind(s) + strlen(LOCALHOST)
                                                               : NULL;
}

static int read_below(struct arena *a, const char *directory, const char *name,
                      struct str *ret_text, struct err *err)
{
    char *text = arena_alloc(a, ENGINE_RECORD_BYTES);
    int dir, fd,
        rc = text && directory ? file_open_dir(FILE_HERE, directory, &dir, err)
                               : err_set(err, E_NOMEM, "out of memory");
    if (rc < 0)
        return rc;
    rc = path_open_in(dir, name, O_RDONLY | O_NONBLOCK | O_NOCTTY, 0, &fd);
    close(dir);
    if (rc < 0)
        return err_set_errno(err, "open");
    ret_text->p = text;
    rc = file_read_fd(fd, text, ENGINE_RECORD_BYTES, &ret_text->n, err);
    close(fd);
    return rc;
}

static int load_profile(struct engine *e, struct arena *a, struct container_spec *s,
                        struct str *ret_text, struct err *err)
{
    const char *name = profile_file(s);
    int rc = read_below(a, arena_printf(a, "%s/seccomp", e->o.data_dir), name, ret_text, err);
    if (rc == -E_NOT_FOUND)
        rc = read_below(a, KUBELET_PROFILES, name, ret_text, err);
    if (rc == -E_NOT_FOUND)
        err_set(err, -rc, "no such file in %s/seccomp or " KUBELET_PROFILES, e->o.data_dir);
    if (rc == 0)
        rc = e->o.decode_seccomp(a, *ret_text, &s->seccomp, err);
    return rc < 0 ? err_wrap(err, rc, "cannot load seccomp profile \"%s\"", name) : 0;
}

static int refuse_listener(const struct container_spec *s, struct err *err)
{
    if (s->seccomp && s->seccomp->notifies)
        return err_set(err, E_UNSUPPORTED,
                       "seccomp profile: SCMP_ACT_NOTIFY is not supported for a pod's container");
    return 0;
}

int security_profile_check(struct engine *e, struct arena *a, struct container_spec *s,
                           struct err *err)
{
    const char *kind = profile_kind(s);
    struct str text;
    int rc = 0;
    if (profile_file(s))
        rc = load_profile(e, a, s, &text, err);
    else if (kind[0] && !cstr_eq(kind, "Unconfined") && !cstr_eq(kind, "RuntimeDefault"))
        rc = err_set(err, E_INVALID, "seccomp profile %s: unknown", kind);
    return rc < 0 ? rc : refuse_listener(s, err);
}

/* A container keeps the profile that it began with, whatever becomes of the file. */
static int kept_profile(struct task *c, struct arena *a, struct container_spec *s, struct err *err)
{
    struct buf kept CLEANUP_BUF;
    struct str text;
    buf_init(&kept, ENGINE_RECORD_BYTES);
    int rc = record_read(c->dir, "seccomp.json", &kept, err);
    if (rc == 0)
        return c->pod->e->o.decode_seccomp(a, buf_str(&kept), &s->seccomp, err);
    if (rc == -E_NOT_FOUND && (rc = load_profile(c->pod->e, a, s, &text, err)) == 0)
        rc = refuse_listener(s, err);
    return rc < 0 ? rc : record_write(c->dir, "seccomp.json", text, err);
}

int security_filter(struct task *c, struct arena *a, struct container_spec *s, struct buf *plan,
                    struct err *err)
{
    struct buf program CLEANUP_BUF;
    uint64_t bounding;
    buf_init(&program, PREPARE_PLAN_BYTES);
    if (profile_file(s))
        return kept_profile(c, a, s, err);
    if (!cstr_eq(profile_kind(s), "RuntimeDefault"))
        return 0;
    int rc = prepare_capabilities(s->capabilities.bounding, &bounding, err);
    if (rc == 0 && (rc = seccomp_default_filter(bounding, &program)) == 0)
        field_put(plan, PLAN_SECCOMP, buf_str(&program));
    return rc;
}

/* ---- AppArmor ---- */

int security_load_apparmor(struct task *c, struct arena *a, struct container_spec *s,
                           struct err *err)
{
    const char *name = s->apparmor_profile;
    struct str policy;
    if (!name[0])
        return 0;
    int rc =
        read_below(a, arena_printf(a, "%s/apparmor", c->pod->e->o.data_dir), name, &policy, err);
    if (cstr_eq(name, APPARMOR_DEFAULT)) {
        if (rc == -E_NOT_FOUND && (policy = apparmor_default()).n)
            rc = 0;
        if (rc == -E_NOT_FOUND || c->pod->early_shim)
            s->apparmor_profile = "";
    }
    if (rc == -E_NOT_FOUND) /* somebody else may have loaded it: the launch finds out */
        return 0;
    if (rc == 0)
        rc = apparmor_load(name, policy, err);
    return rc < 0 ? err_wrap(err, rc, "cannot load AppArmor profile \"%s\"", name) : 0;
}

/* ---- users ---- */

/* Above what /etc/subuid and systemd hand out, and below 2^31. */
enum { FIRST_ID = 0x70000000, POD_IDS = 65536, RANGES = 4094 };

/* The search starts at the UID's hash, so that a pod is unlikely to get the IDs of an earlier pod
 * or of one on another node. */
static uint32_t free_range(const struct engine *e, const char *uid)
{
    bool taken[RANGES] = {false};
    struct map_iter it;
    void *value;
    for (map_iter_init(&e->pods, &it); map_iter_next(&e->pods, &it, NULL, &value);) {
        uint32_t used = (((const struct sandbox *)value)->first_id - FIRST_ID) / POD_IDS;
        if (used < RANGES)
            taken[used] = true;
    }
    uint32_t range = (uint32_t)(str_hash(str_of(uid)) % RANGES);
    for (uint32_t i = 0; i < RANGES; i++, range = (range + 1) % RANGES)
        if (!taken[range])
            return FIRST_ID + range * POD_IDS;
    return 0;
}

int security_users_hold(struct sandbox *p, unsigned namespaces, struct namespace_holder *ret_holder,
                        struct err *err)
{
    if (p->host_network || p->host_pid || p->host_ipc)
        return err_set(err, E_INVALID,
                       "hostUsers: false cannot be combined with hostNetwork, hostPID or hostIPC");
    if (!own_users_are_mapped(FIRST_ID, RANGES * POD_IDS))
        return err_set(err, E_UNSUPPORTED,
                       "hostUsers: false needs IDs that this node's user namespace does not have; "
                       "remove the field, or run the node as the machine's root");
    if (!p->first_id && !(p->first_id = free_range(p->e, p->uid)))
        return err_set(err, E_LIMIT, "more than %d pods with hostUsers: false on this node",
                       RANGES);
    struct container_id_map map = {0, p->first_id, POD_IDS};
    struct container_id_maps ids = {&map, &map, 1, 1};
    return user_namespace_hold(&ids, namespaces, ret_holder, err);
}

int security_users_open(const struct sandbox *p, int *ret_fd, struct err *err)
{
    if (!p->alive || !p->shim_pid)
        return err_set(err, E_UNAVAILABLE, "the pod's shim is gone");
    return process_namespace_owner(p->shim_pid, "ipc", ret_fd) < 0
               ? err_set_errno(err, "user namespace of the pod")
               : 0;
}

struct mapped_root {
    struct task *task;
    struct str layers;
};

/* In a child. Overlayfs takes only layers that are mounted somewhere: each is covered by its
 * id-mapped clone, in a mount namespace that ends with the child. */
static int mount_mapped(void *ctx, int *ret_fd, struct err *err)
{
    const struct mapped_root *root = ctx;
    struct task *c = root->task;
    char path[PATH_MAX];
    struct str rest = root->layers, layer;
    int users, dir, copy, rc = security_users_open(c->pod, &users, err);
    if (rc < 0)
        return rc;
    /* The working directory moves along into the new namespace; a descriptor would not. */
    if (fchownat(c->dir, "upper", c->pod->first_id, c->pod->first_id, AT_SYMLINK_NOFOLLOW) < 0 ||
        fchdir(c->dir) < 0 || process_unshare(PROCESS_NEW_MOUNT) < 0 ||
        mount_set_root_propagation(MOUNT_PRIVATE) < 0)
        return err_set_errno(err, "mount namespace for the layers");
    while (str_split(&rest, ':', &layer)) {
        if (!str_copy(path, sizeof path, layer))
            return err_set(err, E_LIMIT, "the path of a layer is too long");
        if ((rc = file_open_dir(FILE_HERE, path, &dir, err)) < 0)
            return rc;
        if (mount_clone(dir, false, &copy) < 0 || mount_map_ids(copy, users, false) < 0 ||
            mount_attach(copy, dir) < 0)
            return err_set_errno(
                err, "hostUsers: false needs id-mapped mounts of the file system of %s", path);
    }
    rc = file_open_dir(FILE_HERE, ".", &dir, err);
    return rc < 0 ? rc : overlay_mount(root->layers, dir, &c->pod->e->classic_overlay, ret_fd, err);
}

int security_mapped_root(struct task *c, struct str layers, int *ret_fd, struct err *err)
{
    return launch_apart(mount_mapped, &(struct mapped_root){c, layers}, ret_fd, err);
}
