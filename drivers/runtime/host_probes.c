/* See host_probes.h. Interfaces and rules are created in a new network namespace, so the host never
 * sees them. */
#include "drivers/runtime/host_probes.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <sys/prctl.h>
#include <sys/statvfs.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "drivers/prepare/apparmor.h"
#include "drivers/rules/ingress_tag.h"
#include "drivers/rules/loopback.h"
#include "drivers/runtime/cgroup.h"
#include "kernel-glue/abi/caps.h"
#include "kernel-glue/abi/device_filter.h"
#include "kernel-glue/abi/inherited.h"
#include "kernel-glue/abi/mount.h"
#include "kernel-glue/abi/mount_table.h"
#include "kernel-glue/abi/path.h"
#include "kernel-glue/abi/process.h"
#include "kernel-glue/abi/seccomp.h"
#include "kernel-glue/abi/subprocess.h"
#include "kernel-glue/boot/landlock.h"
#include "kernel-glue/netlink/links.h"
#include "kernel-glue/netlink/netlink.h"
#include "kernel-glue/netlink/nft.h"
#include "lib/base/str_buffer.h"
#include "lib/port/container_image.h"
#include "lib/port/file.h"
#include "lib/port/runtime.h"
#include "lib/port/zone_dir.h"

#define SCRATCH        ".host-check" /* beside the pods, whose writable layers it stands for */
#define SCRATCH_CGROUP "kubepods/host-check"

enum { PROC_FILE_BYTES = 8192, FILTER_BYTES = 64 * 1024 };

struct attempt {
    const struct host_probe_target *target;
    enum host_feature_id id;
    const char *argument; /* of the table */
    struct err *err;
};

static struct str read_text(const char *path, char text[PROC_FILE_BYTES])
{
    size_t n;
    return file_read(FILE_HERE, path, text, PROC_FILE_BYTES, &n, NULL) < 0
               ? STR("")
               : str_trim(str_make(text, n));
}

static int require(const struct attempt *a, bool holds)
{
    return holds ? 0 : err_set(a->err, E_UNSUPPORTED, "%s", a->argument);
}

/* ---- cgroups and processes ---- */

static bool lists(struct str list, const char *name)
{
    for (struct str item; str_split(&list, ',', &item);)
        if (str_is(item, name))
            return true;
    return false;
}

int host_probes_explain_controller(const char *name, struct str own_cgroups,
                                   struct str command_line, struct err *err)
{
    for (struct str line, hierarchy, field; str_split(&own_cgroups, '\n', &line);)
        if (str_split(&line, ':', &hierarchy) && str_split(&line, ':', &field) &&
            lists(field, cstr_eq(name, "io") ? "blkio" : name))
            return err_set(err, E_UNSUPPORTED,
                           "in use by cgroup v1; add systemd.unified_cgroup_hierarchy=1 "
                           "cgroup_no_v1=all to the kernel command line, and reboot");
    bool disabled = false;
    for (struct str word, key; str_split(&command_line, ' ', &word);)
        disabled |=
            str_split(&word, '=', &key) && str_is(key, "cgroup_disable") && lists(word, name);
    return err_set(
        err, E_UNSUPPORTED, "%s%s",
        disabled ? "turned off at boot; remove cgroup_disable from the kernel command line"
                 : "not in cgroup.controllers; enable it in the kernel, or delegate it to this "
                   "container",
        cstr_eq(name, "memory") ? " (on a Raspberry Pi, add cgroup_enable=memory cgroup_memory=1 "
                                  "to /boot/firmware/cmdline.txt, and reboot)"
                                : "");
}

static int try_controller(const struct attempt *a)
{
    char cgroups[PROC_FILE_BYTES], command_line[PROC_FILE_BYTES];
    const int rc = cgroup_enable(a->target->cgroup_fd, a->argument);
    if (rc == -E_NOT_FOUND)
        return host_probes_explain_controller(a->argument, read_text("/proc/self/cgroup", cgroups),
                                              read_text("/proc/cmdline", command_line), a->err);
    return rc == 0
               ? 0
               : err_set(a->err, -rc, "refused in cgroup.subtree_control (%s); %s", strerror(errno),
                         rc == -E_BAD_REQUEST
                             ? "stop real-time processes, or move them to the root cgroup"
                         : rc == -E_PERM ? "make /sys/fs/cgroup writable"
                                         : "move this container's processes to a child cgroup");
}

static int try_cpu_quota(const struct attempt *a)
{
    const int root = a->target->cgroup_fd;
    return require(a, file_exists(root, "kubepods/cpu.max") ||
                          !file_exists(root, "kubepods/cpu.weight"));
}

/* ENOSPC is how the kernel says that a sysctl forbids the namespace. */
static int refused(const struct attempt *a, int rc, const char *call)
{
    err_set_errno(a->err, "%s", call);
    return rc == -E_NO_SPACE ? -E_UNSUPPORTED : rc;
}

static int start_child(const struct attempt *a, unsigned namespaces, int cgroup_fd)
{
    CLEANUP_FD int pidfd = -1;
    pid_t pid;
    const int rc = process_clone(namespaces, cgroup_fd, &pid, &pidfd);
    if (rc < 0)
        return refused(a, rc, "clone3");
    if (pid == 0)
        _exit(0);
    subprocess_reap(pid);
    return 0;
}

static int try_in_cgroup(const struct attempt *a)
{
    const int root = a->target->cgroup_fd;
    CLEANUP_FD int fd = -1;
    if (root < 0)
        return err_set(a->err, E_UNSUPPORTED, "it could not be mounted when Keelson started");
    int rc = cgroup_make(root, SCRATCH_CGROUP, &fd, a->err);
    if (rc < 0)
        return a->id == HOST_CGROUP2 ? rc : 0;
    if (a->id == HOST_CGROUP2)
        rc = start_child(a, 0, fd);
    else if (process_is_real_root())
        rc = device_filter_attach(fd, NULL, 0, a->err);
    unlinkat(root, SCRATCH_CGROUP, AT_REMOVEDIR);
    return rc;
}

/* The caller stays in the network namespace, for the probes that follow. */
static int try_namespaces(const struct attempt *a)
{
    const int rc = process_unshare(PROCESS_NEW_NET);
    return rc < 0 ? refused(a, rc, "unshare")
                  : start_child(a,
                                PROCESS_NEW_MOUNT | PROCESS_NEW_PID | PROCESS_NEW_IPC |
                                    PROCESS_NEW_UTS | PROCESS_NEW_CGROUP,
                                -1);
}

static int try_user_namespace(const struct attempt *a)
{
    return start_child(a, PROCESS_NEW_USER, -1);
}

static int install_filter(const void *ctx, void *result)
{
    CLEANUP_BUF struct buf program;
    (void)ctx;
    buf_init(&program, FILTER_BYTES);
    if (seccomp_default_filter(0, &program) == 0 && process_no_new_privs() == 0 &&
        seccomp_install(buf_str(&program), 0) < 0)
        err_set_errno(result, "install a filter");
    return 0;
}

static int try_seccomp(const struct attempt *a)
{
    const struct subprocess_function f = {.name = "the seccomp probe", .fn = install_filter};
    return subprocess_call(&f, a->err, sizeof *a->err, NULL) == 0 ? -a->err->code : 0;
}

static int try_landlock(const struct attempt *a)
{
    return require(a, landlock_is_available());
}

static int try_sys_resource(const struct attempt *a)
{
    return require(a, caps_has(caps_number(STR("SYS_RESOURCE"))));
}

static int try_real_root(const struct attempt *a)
{
    return require(a, process_is_real_root());
}

static int try_hard_limits(const struct attempt *a)
{
    return inherited_check_limits(a->err);
}

static int try_new_privileges(const struct attempt *a)
{
    return require(a, prctl(PR_GET_NO_NEW_PRIVS, 0, 0, 0, 0) != 1);
}

/* ---- files ---- */

static int mount_overlay(int dir_fd, struct err *err)
{
    static const char *const names[] = {"lower", "upper", "work"};
    char dir[PATH_FD_TEXT], paths[3][2 * PATH_FD_TEXT];
    CLEANUP_FD int fd = -1;
    for (size_t i = 0; i < 3; i++) {
        if (mkdirat(dir_fd, names[i], 0700) < 0)
            return 0;
        STR_MUST_FORMAT(paths[i], sizeof paths[i], "%sdir=%s/%s", names[i], path_of_fd(dir_fd, dir),
                        names[i]);
    }
    /* Without "volatile", unmounting would sync the whole file system. */
    const char *const options[] = {paths[0], paths[1], paths[2], "userxattr", "volatile", NULL};
    const int rc = mount_new("overlay", "overlay", options, 0, &fd, NULL);
    if (rc < 0 && mount_magic(dir_fd) == MOUNT_MAGIC_OVERLAY)
        return err_set(err, -rc, "it is on overlayfs itself");
    return rc < 0 ? err_set_errno(err, "mount") : 0;
}

/* A disk that takes no directory is full or has failed, which other checks report. */
static int try_in_directory(const struct attempt *a)
{
    const int pods_fd = a->target->pods_fd;
    CLEANUP_FD int fd = -1;
    int rc = 0;
    if (path_remove_tree(pods_fd, SCRATCH) < 0 ||
        file_make_dir(pods_fd, SCRATCH, 0700, (uid_t)-1, &fd, NULL) < 0)
        return 0;
    if (a->id == HOST_OVERLAY)
        rc = mount_overlay(fd, a->err);
    else if (fsetxattr(fd, "user.keelson", "y", 1, 0) < 0)
        rc = err_set_errno(a->err, "setxattr");
    (void)!path_remove_tree(pods_fd, SCRATCH); /* or else by the next probe */
    return rc;
}

static int try_mount_option(const struct attempt *a)
{
    const unsigned long flag = a->id == HOST_DATA_EXEC   ? ST_NOEXEC
                               : a->id == HOST_DATA_SUID ? ST_NOSUID
                                                         : ST_NODEV;
    struct statvfs fs;
    return require(a, fstatvfs(a->target->pods_fd, &fs) < 0 || !(fs.f_flag & flag));
}

static int try_mount_point(const struct attempt *a)
{
    const int fd = a->id == HOST_LOG_DIR ? a->target->logs_fd : a->target->kubelet_pods_fd;
    struct stat own, shown;
    if (fstat(fd, &own) < 0 || (stat(a->argument, &shown) == 0 && own.st_dev == shown.st_dev &&
                                own.st_ino == shown.st_ino))
        return 0;
    return err_set(a->err, E_NOT_FOUND, "the node's directory is not mounted at %s", a->argument);
}

static int try_shared_mount(const struct attempt *a)
{
    char dir[PATH_MAX];
    if (!file_real_path(a->target->kubelet_pods_fd, dir, sizeof dir) || mount_table_is_shared(dir))
        return 0;
    return err_set(a->err, E_UNSUPPORTED, "%s is not on a shared mount", dir);
}

/* A kernel without modules has no such setting. The kernel looks for the program among the
 * machine's files, which a container does not see. */
static int try_modprobe(const struct attempt *a)
{
    char text[PROC_FILE_BYTES], program[PATH_MAX];
    const struct str setting = read_text("/proc/sys/kernel/modprobe", text);
    if (!setting.n || !process_is_real_root() || file_exists(FILE_HERE, CONTAINER_IMAGE_FILE) ||
        !str_copy(program, sizeof program, setting) || access(program, X_OK) == 0)
        return 0;
    return err_set_errno(a->err, "%s", program);
}

static int try_apparmor(const struct attempt *a)
{
    return require(a, !file_exists(FILE_HERE, "/sys/kernel/security/apparmor") ||
                          !process_is_real_root() || apparmor_default().n);
}

static int try_ca_bundle(const struct attempt *a)
{
    CLEANUP_FD int fd = -1;
    const int rc = file_open_authorities(&fd);
    return require(a, rc != -E_NOT_FOUND);
}

static int try_time_zones(const struct attempt *a)
{
    return require(a, zone_dir_is_installed());
}

/* ---- the network ---- */

static int try_name_server(const struct attempt *a)
{
    char text[PROC_FILE_BYTES];
    size_t n;
    const int rc = file_read(FILE_HERE, "/etc/resolv.conf", text, sizeof text, &n, NULL);
    bool found = rc == -E_TOO_LARGE;
    for (struct str rest = str_make(text, rc == 0 ? n : 0), line; str_split(&rest, '\n', &line);)
        found |= str_starts(str_trim(line), STR("nameserver"));
    return require(a, found);
}

static int try_link(const struct attempt *a)
{
    enum { VXLAN_PORT = 4789 };
    static const uint8_t mac[6] = {2, 0, 0, 0, 0, 1};
    CLEANUP_FD int fd = -1;
    const int rc = netlink_open(NETLINK_ROUTE_FAMILY, -1, &fd, a->err);
    if (rc < 0)
        return rc;
    return a->id == HOST_VXLAN ? link_make_vxlan(fd, a->argument, 1, VXLAN_PORT, mac, a->err)
                               : link_make(fd, a->argument, a->argument, a->err);
}

static int try_netlink_family(const struct attempt *a)
{
    CLEANUP_FD int fd = -1;
    uint16_t id;
    return netlink_generic_open(a->argument, &fd, &id, a->err);
}

/* The expressions of Services that the kernel has in modules of their own. */
static void put_service_rules(struct nft *n)
{
    enum { ADDRESS = 0, PORT = 4 };
    nft_load_address_type(n, ADDRESS, false);
    nft_reject(n, false);
    nft_rule_end(n);
    nft_base_chain(n, "dnat", "nat", NFT_HOOK_PREROUTING, 0);
    nft_rule(n, "dnat");
    nft_random(n, ADDRESS, 2);
    nft_random(n, PORT, 2);
    nft_dnat(n, ADDRESS, PORT);
    nft_rule_end(n);
    nft_base_chain(n, "snat", "nat", NFT_HOOK_POSTROUTING, 0);
    nft_rule(n, "snat");
    nft_masquerade(n);
}

static void put_rewrites(struct nft *n)
{
    ingress_tag_set(n);
    loopback_clear_source(n);
}

/* It commits, because the kernel takes much longer to roll a dry run back. */
static int try_rules(const struct attempt *a)
{
    struct nft n;
    nft_begin(&n, a->id == HOST_NFT_BRIDGE ? NFT_BRIDGE : 4, a->argument);
    nft_table(&n);
    nft_base_chain(&n, "input", "filter", NFT_HOOK_INPUT, 0);
    nft_rule(&n, "input");
    if (a->id == HOST_NAT)
        put_service_rules(&n);
    else if (a->id == HOST_NFT_SOCKET)
        ingress_tag_match_listener(&n);
    else if (a->id == HOST_NFT_CT)
        nft_established(&n, 0);
    else if (a->id == HOST_NFT_REWRITE)
        put_rewrites(&n);
    else
        nft_accept(&n);
    nft_rule_end(&n);
    const int rc = nft_commit(&n, a->err);
    nft_done(&n);
    return rc;
}

/* ---- the table ---- */

#define OWN_NETWORK  HOST_BIT(HOST_NAMESPACES)
#define OWN_RULES    (OWN_NETWORK | HOST_BIT(HOST_NFTABLES))
#define MOUNT_OPTION "it is mounted noexec, nosuid or nodev"

static const struct probe {
    int (*run)(const struct attempt *a);
    const char *argument;
    bool isolated;
    uint64_t needs; /* earlier probes that must have passed in this process */
} probes[HOST_FEATURES] = {
    [HOST_CGROUP2] = {try_in_cgroup, .isolated = true},
    [HOST_OVERLAY] = {try_in_directory, .isolated = true},
    [HOST_NAMESPACES] = {try_namespaces, .isolated = true},
    [HOST_SECCOMP] = {try_seccomp, .isolated = true},
    [HOST_DEVICE_FILTER] = {try_in_cgroup, NULL, true, HOST_BIT(HOST_CGROUP2)},
    [HOST_BRIDGE] = {try_link, "bridge", true, OWN_NETWORK},
    [HOST_VETH] = {try_link, "veth", true, OWN_NETWORK},
    [HOST_NFTABLES] = {try_rules, "filter", true, OWN_NETWORK},
    [HOST_NAT] = {try_rules, "nat", true, OWN_RULES},
    [HOST_CGROUP_MEMORY] = {try_controller, .argument = "memory"},
    [HOST_CGROUP_CPU] = {try_controller, .argument = "cpu"},
    [HOST_CGROUP_PIDS] = {try_controller, .argument = "pids"},
    [HOST_CGROUP_CPUSET] = {try_controller, .argument = "cpuset"},
    [HOST_CGROUP_IO] = {try_controller, .argument = "io"},
    [HOST_CGROUP_HUGETLB] = {try_controller, .argument = "hugetlb"},
    [HOST_CPU_QUOTA] = {try_cpu_quota, .argument = "cgroups have no cpu.max"},
    [HOST_DATA_EXEC] = {try_mount_option, .argument = MOUNT_OPTION},
    [HOST_DATA_SUID] = {try_mount_option, .argument = MOUNT_OPTION},
    [HOST_DATA_DEV] = {try_mount_option, .argument = MOUNT_OPTION},
    [HOST_DATA_XATTRS] = {try_in_directory, .isolated = true},
    [HOST_USER_NAMESPACES] = {try_user_namespace, .isolated = true},
    [HOST_NFT_BRIDGE] = {try_rules, "bridge", true, OWN_RULES},
    [HOST_NFT_CT] = {try_rules, "ct", true, OWN_RULES},
    [HOST_NFT_SOCKET] = {try_rules, "socket", true, OWN_RULES},
    [HOST_VXLAN] = {try_link, "vxlan", true, OWN_NETWORK},
    [HOST_WIREGUARD] = {try_netlink_family, "wireguard", .isolated = true},
    [HOST_IPVS] = {try_netlink_family, "IPVS", .isolated = true},
    [HOST_MODPROBE] = {.run = try_modprobe},
    [HOST_LANDLOCK] = {try_landlock, .argument = "the kernel does not offer it"},
    [HOST_APPARMOR_PARSER] = {try_apparmor, .argument = "AppArmor is enabled without it"},
    [HOST_SYS_RESOURCE] = {try_sys_resource, .argument = "it was dropped"},
    [HOST_HARD_LIMITS] = {.run = try_hard_limits},
    [HOST_NEW_PRIVILEGES] = {try_new_privileges, .argument = "no_new_privs is set"},
    [HOST_KUBELET_DIR] = {try_mount_point, .argument = RUNTIME_KUBELET_DIR "/pods"},
    [HOST_SHARED_MOUNT] = {try_shared_mount, .isolated = true},
    [HOST_LOG_DIR] = {try_mount_point, .argument = "/var/log/pods"},
    [HOST_CA_BUNDLE] = {try_ca_bundle, .argument = "none is in /etc/ssl or /etc/pki"},
    [HOST_TIME_ZONES] = {try_time_zones, .argument = "none are in /usr/share/zoneinfo"},
    [HOST_NAME_SERVER] = {try_name_server, .argument = "/etc/resolv.conf is missing or names none"},
    [HOST_REAL_ROOT] = {try_real_root, .argument = "it runs in a user namespace"},
    [HOST_NFT_REWRITE] = {try_rules, "rewrite", true, OWN_RULES},
};

uint64_t host_probes_isolated(void)
{
    uint64_t set = 0;
    for (int id = 0; id < HOST_FEATURES; id++)
        set |= probes[id].isolated ? HOST_BIT(id) : 0;
    return set;
}

void host_probes_run(const struct host_probe_target *t, uint64_t set, struct host_causes *causes)
{
    uint64_t passed = 0;
    for (int id = 0; id < HOST_FEATURES; id++)
        set |= set & HOST_BIT(id) ? probes[id].needs : 0;
    for (enum host_feature_id id = 0; id < HOST_FEATURES; id++) {
        struct err err = {0};
        if (!(set & HOST_BIT(id)) || probes[id].needs & ~passed)
            continue;
        const int rc = probes[id].run(&(struct attempt){t, id, probes[id].argument, &err});
        passed |= rc == 0 ? HOST_BIT(id) : 0;
        if (rc != -E_NOMEM && rc != -E_AGAIN && rc != -E_LIMIT && rc != -E_NO_SPACE)
            str_shorten(causes->of[id], HOST_CAUSE_BYTES,
                        str_make(err.text, rc < 0 ? strcspn(err.text, "\n") : 0));
    }
}
