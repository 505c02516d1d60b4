/* See jail.h. */
#include "drivers/cni/jail.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "drivers/cni/named_namespace.h"
#include "kernel-glue/abi/caps.h"
#include "kernel-glue/abi/mount.h"
#include "kernel-glue/abi/path.h"
#include "kernel-glue/abi/process.h"
#include "kernel-glue/abi/seccomp.h"
#include "kernel-glue/abi/subprocess.h"
#include "lib/base/str_buffer.h"
#include "lib/port/file.h"

enum {
    FILTER_BYTES = 64 * 1024,
    OWN = MOUNT_NO_SUID | MOUNT_NO_DEV,
    SHOWN = OWN | MOUNT_READ_ONLY
};

/* Descriptors are not closed one by one here: all go at once before fn runs. */
static int attach(int mount, int root, const char *at, struct err *err)
{
    struct stat st;
    int target;
    if (fstat(mount, &st) < 0 ||
        (S_ISDIR(st.st_mode) ? path_make_dirs(root, at, 0755, 0, 0, &target)
                             : path_make_file(root, at, 0600, &target)) < 0 ||
        mount_attach(mount, target) < 0)
        return err_set_errno(err, "mount %s", at);
    return 0;
}

static int show(int source, unsigned attributes, int root, const char *at, struct err *err)
{
    int mount;
    if (mount_clone(source, false, &mount) < 0 ||
        mount_set(mount, attributes, 0, MOUNT_PRIVATE, false) < 0)
        return err_set_errno(err, "the source of %s", at);
    return attach(mount, root, at, err);
}

static int show_machine(int root, struct err *err)
{
    static const char *const paths[] = {"/usr",      "/bin",           "/sbin",
                                        "/lib",      "/lib64",         "/etc/alternatives",
                                        "/sys",      "/etc/ssl/certs", "/etc/resolv.conf",
                                        "/dev/null", "/dev/urandom"};
    int proc, rc = mount_new("proc", "proc", (const char *[]){NULL}, SHOWN, &proc, err);
    if (rc == 0)
        rc = attach(proc, root, "/proc", err);
    if (rc == 0)
        rc = show(open("/proc/sys/net", O_PATH), OWN, root, "/proc/sys/net", err);
    for (size_t i = 0; i < sizeof paths / sizeof paths[0] && rc == 0; i++) {
        const int source = open(paths[i], O_PATH);
        if (source >= 0)
            rc = show(source, MOUNT_READ_ONLY | MOUNT_NO_SUID, root, paths[i], err);
    }
    return rc;
}

static int show_folders(int dir, int root, struct err *err)
{
    static const struct {
        const char *name, *at;
        unsigned attributes;
    } folders[] = {{"bin", JAIL_PLUGINS, SHOWN},
                   {"net.d", JAIL_CONFIG, SHOWN},
                   {"state", JAIL_STATE, OWN},
                   {"run", "/run", OWN}};
    int source, rc = 0;
    for (size_t i = 0; i < sizeof folders / sizeof folders[0] && rc == 0; i++) {
        mkdirat(dir, folders[i].name, 0755); /* or the administrator's link to somewhere else */
        if ((rc = file_open_dir(dir, folders[i].name, &source, err)) == 0)
            rc = show(source, folders[i].attributes, root, folders[i].at, err);
    }
    return rc;
}

static int show_host_path(const struct json *entry, int host, int root, struct err *err)
{
    const char *path = json_path_cstr(entry, "path");
    const unsigned attributes = json_path_bool(entry, "writable", false) ? OWN : SHOWN;
    int source, mount;
    if (path_open_in(host, path, O_PATH, 0, &source) < 0)
        return errno == ENOENT ? 0 : err_set_errno(err, "%s", path);
    if (mount_clone(source, true, &mount) < 0 ||
        mount_set(mount, attributes, 0, MOUNT_PRIVATE, true) < 0)
        return err_set_errno(err, "%s", path);
    return attach(mount, root, path, err);
}

/* Shorter paths first, or a directory would hide an entry below it. */
static int show_host_paths(const struct json *list, int root, struct err *err)
{
    const int host = open("/", O_PATH | O_DIRECTORY);
    uint32_t left = json_count(list);
    int rc = 0;
    for (size_t length = 0; left && rc == 0; length++)
        for (const struct json *j = json_first(list); j && rc == 0; j = j->next)
            if (json_path_str(j, "path").n == length) {
                rc = show_host_path(j, host, root, err);
                left--;
            }
    return rc < 0 ? err_wrap(err, rc, "network.cni_host_paths") : 0;
}

static int show_namespace(const struct jail *jail, int root, struct err *err)
{
    static const char *const options[] = {"size=4096", "mode=755", NULL};
    int dir, rc = mount_new("tmpfs", "netns", options, OWN, &dir, err);
    if (rc == 0)
        rc = attach(dir, root, NAMED_NAMESPACE_DIR, err);
    return rc < 0 ? rc : show(jail->namespace_fd, OWN, root, jail->namespace_path, err);
}

static int make_root(const struct jail *jail, struct err *err)
{
    static const char *const options[] = {"size=16777216", "mode=755", NULL};
    int dir, root, rc;
    if (mount_set_root_propagation(MOUNT_PRIVATE) < 0)
        return err_set_errno(err, "create a mount namespace");
    if ((rc = file_open_dir(FILE_HERE, jail->dir, &dir, err)) < 0 ||
        (rc = mount_new("tmpfs", "cni", options, OWN, &root, err)) < 0 ||
        (rc = attach(root, dir, ".root", err)) < 0 || (rc = show_machine(root, err)) < 0 ||
        (rc = show_folders(dir, root, err)) < 0)
        return rc;
    if (mkdirat(root, "tmp", 0700) < 0 || symlinkat("../run", root, "var/run") < 0)
        return err_set_errno(err, "its root");
    if ((rc = show_host_paths(jail->host_paths, root, err)) < 0 ||
        (jail->namespace_fd >= 0 && (rc = show_namespace(jail, root, err)) < 0))
        return rc;
    return mount_pivot(root) < 0 ? err_set_errno(err, "its root") : 0;
}

static int drop_rights(struct err *err)
{
    static const char *const denied[] = {
        "mount",         "umount2", "mount_setattr", "move_mount", "open_tree",
        "fsopen",        "fspick",  "fsmount",       "fsconfig",   "perf_event_open",
        "fanotify_init", "bpf",     "pivot_root",    "quotactl",   "quotactl_fd",
        "syslog",        NULL};
    const struct seccomp_rule rule = {.names = denied, .verdict = {SECCOMP_ERRNO, EPERM}};
    const struct seccomp_profile less = {
        .architectures = 1u << SECCOMP_NATIVE, .rules = &rule, .rule_count = 1};
    const uint64_t kept = CAPS_BIT(caps_number(STR("NET_ADMIN"))) |
                          CAPS_BIT(caps_number(STR("NET_RAW"))) |
                          CAPS_BIT(caps_number(STR("SYS_ADMIN")));
    struct buf first CLEANUP_BUF = {0}, second CLEANUP_BUF = {0};
    buf_init(&first, FILTER_BYTES);
    buf_init(&second, FILTER_BYTES);
    /* This process is a copy of the runtime, whose memory plugins are not to read. */
    if (process_close_from(3, false) < 0 || caps_bound(kept) < 0 || caps_set(kept, kept, 0) < 0 ||
        process_no_new_privs() < 0 || process_set_dumpable(false) < 0 ||
        seccomp_profile_filter(&less, &first, err) < 0 ||
        seccomp_default_filter(kept, &second) < 0 || seccomp_install(buf_str(&first), 0) < 0 ||
        seccomp_install(buf_str(&second), 0) < 0)
        return err_set_errno(err, "drop privileges");
    return 0;
}

static void name_missing_path(const struct jail *jail, struct err *err)
{
    const struct json *j = json_first(jail->host_paths);
    while (j && file_exists(FILE_HERE, json_path_cstr(j, "path")))
        j = j->next;
    if (j)
        str_shorten_append(err->text, sizeof err->text,
                           " (%s of network.cni_host_paths does not exist)",
                           json_path_cstr(j, "path"));
}

struct jailed_call {
    const struct jail *jail;
    int (*fn)(const void *ctx, struct err *said);
    const void *ctx;
};

static int run_jailed(const void *ctx, void *err)
{
    const struct jailed_call *c = ctx;
    process_die_with_parent();
    return make_root(c->jail, err) < 0 || drop_rights(err) < 0 || c->fn(c->ctx, err) < 0;
}

int jail_run(const struct jail *jail, int (*fn)(const void *ctx, struct err *said), const void *ctx,
             struct err *said)
{
    const struct jailed_call call = {jail, fn, ctx};
    const struct subprocess_function child = {.name = "the CNI process",
                                              .fn = run_jailed,
                                              .ctx = &call,
                                              .namespaces = PROCESS_NEW_MOUNT | PROCESS_NEW_PID |
                                                            PROCESS_NEW_IPC | PROCESS_NEW_UTS};
    struct err reported, failure = {0};
    const int status = subprocess_call(&child, &reported, sizeof reported, &failure);
    err_set(said, E_UNAVAILABLE, "%.*s", (int)sizeof reported.text - 1,
            reported.text[0] ? reported.text : failure.text);
    if (status != 0)
        name_missing_path(jail, said);
    return status == 0 ? 0 : -E_UNAVAILABLE;
}
