/* Each feature is taken from a child process, whose probes must then miss it. */
#include "drivers/runtime/host_probes.h"

#include <linux/filter.h>
#include <linux/netlink.h>
#include <linux/seccomp.h>
#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

#include "drivers/runtime/cgroup.h"
#include "kernel-glue/abi/subprocess.h"
#include "own_cgroup.h"
#include "tests/lib/needs.h"

#define CONTROLLERS "mkdir cgroup; cd cgroup; echo cpuset pids >cgroup.controllers; "

struct removal {
    enum host_feature_id id;
    const char *cause;  /* part of it; "": the feature is found */
    const char *script; /* run in an empty tmpfs, beside the directory "data" */
    int denied_call;
    unsigned protocol; /* of SYS_socket */
};

static void deny(int call, unsigned protocol)
{
    struct sock_filter code[] = {
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, (unsigned)call, 0, 3),
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, args[2])),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, protocol, 0, call == SYS_socket),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ERRNO | EPERM),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW)};
    ASSERT(prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) == 0);
    ASSERT(prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &(struct sock_fprog){6, code}) == 0);
}

static void shell(const char *script)
{
    const struct subprocess s = {.argv = (const char *const[]){"sh", "-ec", script, NULL},
                                 .streams = {0, 1, 2}};
    pid_t pid;
    ASSERT(subprocess_start(&s, &pid, NULL) == 0 && subprocess_wait(pid, "sh", 0, NULL) == 0);
}

static int probe_without(const void *ctx, void *result)
{
    const struct removal *r = ctx;
    struct host_probe_target t;
    ASSERT(unshare(CLONE_NEWNS | CLONE_NEWNET) == 0);
    shell("mount --make-rprivate /; mount -t tmpfs test /tmp; mkdir /tmp/data");
    ASSERT(chdir("/tmp") == 0);
    if (r->script)
        shell(r->script);
    if ((t.cgroup_fd = open("cgroup", O_RDONLY | O_CLOEXEC)) < 0)
        ASSERT(cgroup_root_open(&t.cgroup_fd, NULL) == 0);
    t.pods_fd = t.logs_fd = t.kubelet_pods_fd = open("data", O_RDONLY | O_CLOEXEC);
    if (r->denied_call)
        deny(r->denied_call, r->protocol);
    host_probes_run(&t, HOST_BIT(r->id), result);
    return access("data/.host-check", F_OK) == 0 ||
           faccessat(t.cgroup_fd, "kubepods/host-check", F_OK, 0) == 0;
}

static void expect_cause(const struct removal *r)
{
    struct host_causes causes;
    const struct subprocess_function f = {.name = "probe", .fn = probe_without, .ctx = r};
    assert_int_equal(subprocess_call(&f, &causes, sizeof causes, NULL), 0);
    const char *cause = causes.of[r->id];
    if (r->cause[0] ? !strstr(cause, r->cause) : cause[0])
        fail_msg("%s: expected \"%s\", got \"%s\"", host_feature_get(r->id)->name, r->cause, cause);
}

static void features_are_found_until_they_are_removed(void **state)
{
    static const struct removal removals[] = {
        {HOST_CGROUP2, "Read-only",
         .script =
             "cd /sys/fs/cgroup; [ -e cgroup.procs ] || cd unified; mount -o remount,bind,ro $PWD"},
        {HOST_OVERLAY, "on overlayfs itself",
         .script = "mkdir l u w; mount -t overlay -o lowerdir=l,upperdir=u,workdir=w test data"},
        {HOST_OVERLAY, "not permitted", .denied_call = SYS_fsopen},
        {HOST_NAMESPACES, "unshare", .denied_call = SYS_unshare},
        {HOST_USER_NAMESPACES, "clone3", .denied_call = SYS_clone3},
        {HOST_SECCOMP, "install a filter", .denied_call = SYS_seccomp},
        {HOST_DEVICE_FILTER, "eBPF", .denied_call = SYS_bpf},
        {HOST_BRIDGE, "not permitted", NULL, SYS_socket, NETLINK_ROUTE},
        {HOST_VETH, "not permitted", NULL, SYS_socket, NETLINK_ROUTE},
        {HOST_VXLAN, "not permitted", NULL, SYS_socket, NETLINK_ROUTE},
        {HOST_NFTABLES, "not permitted", NULL, SYS_socket, NETLINK_NETFILTER},
        {HOST_DATA_EXEC, "noexec", .script = "mount -o remount,noexec /tmp"},
        {HOST_DATA_SUID, "nosuid", .script = "mount -o remount,nosuid /tmp"},
        {HOST_DATA_DEV, "nodev", .script = "mount -o remount,nodev /tmp"},
        {HOST_HARD_LIMITS, "RLIMIT_FSIZE is 9999999", .script = "prlimit -p $PPID --fsize=9999999"},
    };
    (void)state;
    for (size_t i = 0; i < sizeof removals / sizeof removals[0]; i++) {
        expect_cause(&(struct removal){removals[i].id, .cause = ""});
        expect_cause(&removals[i]);
    }
}

static void other_hosts(void **state)
{
    static const struct removal hosts[] = {
        {HOST_NAT, .cause = ""},
        {HOST_NFT_CT, .cause = ""},
        {HOST_VETH, "", .denied_call = SYS_unshare}, /* it is not tried on the host's network */
        {HOST_OVERLAY, "", .script = "mount -t tmpfs -o nr_inodes=3 full data"},
        {HOST_DATA_XATTRS, "not supported", .script = "mount -t ramfs test data"},
        {HOST_CGROUP_PIDS, "", .script = CONTROLLERS "touch cgroup.subtree_control"},
        {HOST_CGROUP_CPU, "cgroup", .script = CONTROLLERS "touch cgroup.subtree_control"},
        {HOST_CGROUP_PIDS, "refused in cgroup.subtree_control",
         .script = CONTROLLERS "touch cgroup.subtree_control; mount -o remount,ro /tmp"},
        {HOST_CPU_QUOTA, "cpu.max", .script = "mkdir -p cgroup/kubepods/cpu.weight"},
        {HOST_MODPROBE, "/absent",
         .script = "cd /proc/sys; mount -t tmpfs test kernel; echo /absent >kernel/modprobe"},
        {HOST_LANDLOCK, "kernel", .denied_call = SYS_landlock_create_ruleset},
        {HOST_NEW_PRIVILEGES, "no_new_privs", .denied_call = SYS_bpf},
        {HOST_SHARED_MOUNT, .cause = "/tmp/data is not on a shared mount"},
        {HOST_SHARED_MOUNT, "", .script = "mount --make-shared /tmp"},
        {HOST_LOG_DIR, .cause = "/var/log/pods"},
        {HOST_TIME_ZONES, "zoneinfo", .script = "mount -t tmpfs test /usr/share"},
        {HOST_NAME_SERVER, "resolv.conf",
         .script = "mkdir e; ln -s /absent e/resolv.conf; mount --bind e /etc"},
        {HOST_NAME_SERVER, "",
         .script = "mkdir e; echo nameserver 192.0.2.53 >e/resolv.conf; mount --bind e /etc"},
        {HOST_CA_BUNDLE, "/etc/ssl",
         .script = "mkdir -p e/ssl; touch e/ssl/cert.pem; mount --bind e /etc"},
        {HOST_CA_BUNDLE, "",
         .script = "mkdir -p e/ssl; touch e/ssl/ca-bundle.pem; echo x >ca; ln -s /tmp/ca "
                   "e/ssl/cert.pem; mount --bind e /etc"},
    };
    (void)state;
    for (size_t i = 0; i < sizeof hosts / sizeof hosts[0]; i++)
        expect_cause(&hosts[i]);
}

static void a_missing_controller_has_the_remedy_for_its_cause(void **state)
{
    static const char *const cases[][4] = {
        {"memory", "0::/", "quiet cgroup_disable=memory",
         "cgroup_enable=memory cgroup_memory=1 to /boot/firmware/cmdline.txt, and reboot)"},
        {"pids", "0::/", "cgroup_disable=cpu,pids ro", "remove cgroup_disable"},
        {"cpu", "3:cpuset:/\n0::/", "cgroup_disable=cpuset", "delegate it"},
        {"cpu", "3:cpuset:/\n2:cpu,cpuacct:/a", "", "unified_cgroup_hierarchy=1"},
        {"io", "7:blkio:/", "", "cgroup v1"},
    };
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct err err;
        host_probes_explain_controller(cases[i][0], str_of(cases[i][1]), str_of(cases[i][2]), &err);
        assert_non_null(strstr(err.text, cases[i][3]));
        assert_true(strlen(err.text) < HOST_CAUSE_BYTES);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(features_are_found_until_they_are_removed),
        cmocka_unit_test(other_hosts),
        cmocka_unit_test(a_missing_controller_has_the_remedy_for_its_cause),
    };
    if (needs_skip("host_probes_test", NEED_CONTAINERS | NEED_VXLAN | NEED_USER_NAMESPACE))
        return 0;
    own_cgroup_root();
    return cmocka_run_group_tests(tests, NULL, NULL);
}
