/* See sandbox.h. Descriptors of the child are not closed one by one: all go before fn runs. */
#include "drivers/restic/sandbox.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <sys/resource.h>
#include <unistd.h>

#include "kernel-glue/abi/caps.h"
#include "kernel-glue/abi/mount.h"
#include "kernel-glue/abi/path.h"
#include "kernel-glue/abi/process.h"
#include "kernel-glue/abi/seccomp.h"
#include "kernel-glue/abi/subprocess.h"
#include "lib/base/assert.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/archive/decompress.h"
#include "lib/port/file.h"

enum {
    FILTER_BYTES = 64 * 1024,
    MAX_RESULT_BYTES = 2048,
    STACK_BYTES = 1024 * 1024, /* each thread's counts as memory */
    READ_BYTES = 64 * 1024,
    NICE = 10,
    DATA = MOUNT_NO_SUID | MOUNT_NO_DEV | MOUNT_NO_EXEC,
};

struct call {
    const struct restic_sandbox *sandbox;
    int (*fn)(const void *ctx, void *result, struct err *err);
    const void *ctx;
    int work, repository, volume; /* detached mounts, or -1 */
};

struct shared {
    struct err err;
    _Alignas(8) char result[MAX_RESULT_BYTES];
};

static int detach(int fd, bool recursive, unsigned attributes, int *ret_mount, struct err *err)
{
    if (fd >= 0 && (mount_clone(fd, recursive, ret_mount) < 0 ||
                    mount_set(*ret_mount, attributes, 0, MOUNT_PRIVATE, recursive) < 0))
        return err_set_errno(err, "cannot create a mount for restic");
    return 0;
}

static int attach(int mount, int root, const char *at, struct err *err)
{
    struct stat st;
    int target;
    if (mount >= 0 && (fstat(mount, &st) < 0 ||
                       (S_ISDIR(st.st_mode) ? path_make_dirs(root, at, 0755, 0, 0, &target)
                                            : path_make_file(root, at, 0600, &target)) < 0 ||
                       mount_attach(mount, target) < 0))
        return err_set_errno(err, "cannot mount %s for restic", at);
    return 0;
}

/* What does not exist is left out. */
static int show(const char *prefix, const char *at, int root, struct err *err)
{
    char path[PATH_MAX];
    int mount = -1;
    STR_MUST_FORMAT(path, sizeof path, "%s%s", prefix, at);
    const int rc =
        detach(open(path, O_PATH | O_CLOEXEC), true, MOUNT_READ_ONLY | MOUNT_NO_SUID, &mount, err);
    return rc < 0 ? rc : attach(mount, root, at, err);
}

static int make_root(const struct call *c, int *ret_proc, struct err *err)
{
    static const char *const only_processes[] = {"subset=pid", NULL};
    static const char *const options[] = {"size=100663296", "mode=755", NULL};
    static const char *const system[] = {"/usr", "/lib", "/lib64"};
    static const char *const machine[] = {"/etc/resolv.conf", "/etc/hosts", "/dev/null"};
    int root, rc;
    if (mount_set_root_propagation(MOUNT_PRIVATE) < 0)
        return err_set_errno(err, "cannot create a mount namespace");
    if ((rc = mount_new("proc", "proc", only_processes, DATA | MOUNT_READ_ONLY, ret_proc, err)) <
            0 ||
        (rc = mount_new("tmpfs", "restic", options, MOUNT_NO_SUID | MOUNT_NO_DEV, &root, err)) < 0)
        return rc;
    if (mount_attach(root, open("/proc", O_PATH | O_CLOEXEC)) < 0) /* any unused directory */
        return err_set_errno(err, "cannot mount a root for restic");
    for (size_t i = 0; i < sizeof system / sizeof system[0] && rc == 0; i++)
        rc = show(c->sandbox->system_dir, system[i], root, err);
    for (size_t i = 0; i < sizeof machine / sizeof machine[0] && rc == 0; i++)
        rc = show("", machine[i], root, err);
    if (rc < 0 || (rc = attach(c->work, root, RESTIC_SANDBOX_WORK, err)) < 0 ||
        (rc = attach(c->repository, root, RESTIC_SANDBOX_REPOSITORY, err)) < 0 ||
        (rc = attach(c->volume, root, c->sandbox->volume_at, err)) < 0)
        return rc;
    return mount_pivot(root) < 0 ? err_set_errno(err, "cannot enter the root for restic") : 0;
}

static uint64_t capabilities(bool restores)
{
    static const char *const to_restore[] = {"CHOWN", "FOWNER", "FSETID", "MKNOD", "SETFCAP"};
    uint64_t kept = CAPS_BIT(caps_number(STR("DAC_OVERRIDE")));
    for (size_t i = 0; restores && i < sizeof to_restore / sizeof to_restore[0]; i++)
        kept |= CAPS_BIT(caps_number(str_of(to_restore[i])));
    return kept;
}

/* A source may have another's number, so all are copied before any is replaced. */
static bool keep_descriptors(const struct restic_sandbox *s, int proc)
{
    int fds[] = {proc, s->lock_fd, s->exchange_fd, s->disk_fd};
    const int count = (int)(sizeof fds / sizeof fds[0]) - (s->disk_fd < 0);
    for (int i = 0; i < count; i++)
        if ((fds[i] = fcntl(fds[i], F_DUPFD, RESTIC_SANDBOX_DISK_FD + 1)) < 0)
            return false;
    for (int i = 0; i < count; i++)
        if (dup2(fds[i], RESTIC_SANDBOX_PROC_FD + i) < 0)
            return false;
    return process_close_from(RESTIC_SANDBOX_PROC_FD + count, false) == 0;
}

static int drop_rights(const struct restic_sandbox *s, int proc, struct err *err)
{
    const uint64_t kept = capabilities(s->restores);
    CLEANUP_BUF struct buf filter;
    buf_init(&filter, FILTER_BYTES);
    if (sethostname(s->host_name, strlen(s->host_name)) < 0 || !keep_descriptors(s, proc) ||
        caps_bound(kept) < 0 || caps_set(kept, kept, 0) < 0 || process_no_new_privs() < 0 ||
        process_set_dumpable(false) < 0 || seccomp_default_filter(0, &filter) < 0 ||
        seccomp_install(buf_str(&filter), 0) < 0)
        return err_set_errno(err, "cannot drop privileges for restic");
    return 0;
}

static int write_plain(void *ctx, struct str bytes, struct err *err)
{
    return write(*(int *)ctx, bytes.p, bytes.n) == (ssize_t)bytes.n
               ? 0
               : err_set(err, E_NOMEM, "out of memory");
}

static int unpack_program(const char *path, struct err *err)
{
    CLEANUP_FD const int from = open(path, O_RDONLY | O_CLOEXEC);
    CLEANUP_FD int to = open(RESTIC_SANDBOX_PROGRAM, O_WRONLY | O_CREAT | O_CLOEXEC, 0500);
    struct decompress *d;
    char bytes[READ_BYTES];
    if (from < 0 || to < 0)
        return err_set_errno(err, "cannot take restic from the system image");
    int rc = decompress_new(UINT64_MAX, write_plain, &to, &d);
    if (rc < 0)
        return err_set(err, E_NOMEM, "out of memory");
    for (ssize_t n = 1; rc == 0 && n > 0;) {
        n = read(from, bytes, sizeof bytes);
        rc = n < 0 ? err_set_errno(err, "cannot read")
             : n   ? decompress_feed(d, str_make(bytes, (size_t)n), err)
                   : decompress_finish(d, err);
    }
    decompress_free(d);
    return rc < 0 ? err_wrap(err, rc, "cannot take restic from the system image") : 0;
}

static int run_inside(const void *ctx, void *result)
{
    const struct call *c = ctx;
    const char *compressed = c->sandbox->compressed_program;
    struct shared *shared = result;
    int proc = -1;
    process_die_with_parent();
    setpriority(PRIO_PROCESS, 0, NICE);
    (void)!file_put("/proc/self/oom_score_adj", "1000", NULL); /* rather than a pod */
    return make_root(c, &proc, &shared->err) < 0 ||
           drop_rights(c->sandbox, proc, &shared->err) < 0 ||
           (compressed && unpack_program(compressed, &shared->err) < 0) ||
           c->fn(c->ctx, shared->result, &shared->err) < 0;
}

static int run(const struct call *c, void *result, size_t result_bytes, struct err *err)
{
    const struct subprocess_function child = {
        .name = "restic's sandbox",
        .fn = run_inside,
        .ctx = c,
        .namespaces = PROCESS_NEW_MOUNT | PROCESS_NEW_PID | PROCESS_NEW_IPC | PROCESS_NEW_UTS |
                      (c->repository >= 0 ? PROCESS_NEW_NET : 0)};
    struct shared shared;
    ASSERT(result_bytes <= sizeof shared.result);
    const int status = subprocess_call(&child, &shared, sizeof shared, err);
    memcpy(result, shared.result, result_bytes);
    if (status == 0 || !shared.err.text[0])
        return status == 0 ? 0 : -E_IO;
    const int code = shared.err.code; /* E_BUSY would be retried without a report */
    return err_set(err, code > 0 && code < E__COUNT && code != E_BUSY ? code : E_IO, "%.*s",
                   (int)sizeof shared.err.text - 1, shared.err.text);
}

int restic_sandbox_run(const struct restic_sandbox *s,
                       int (*fn)(const void *ctx, void *result, struct err *err), const void *ctx,
                       void *result, size_t result_bytes, struct err *err)
{
    const unsigned read_only = DATA | MOUNT_READ_ONLY;
    CLEANUP_FD int work = -1, repository = -1, volume = -1;
    int rc = detach(s->work_fd, false, DATA, &work, err);
    if (rc == 0)
        rc = detach(s->repository_fd, false, s->restores ? read_only : DATA, &repository, err);
    if (rc == 0)
        rc = detach(s->volume_fd, false, s->restores ? DATA : read_only, &volume, err);
    return rc < 0 ? rc
                  : run(&(struct call){s, fn, ctx, work, repository, volume}, result, result_bytes,
                        err);
}

bool restic_sandbox_limit(int64_t memory_bytes)
{
    static const char *const signals[] = {"kill", "pidfd_open", "pidfd_send_signal", NULL};
    const struct seccomp_rule rule = {.names = signals, .verdict = {SECCOMP_ERRNO, ESRCH}};
    const struct seccomp_profile profile = {
        .architectures = 1u << SECCOMP_NATIVE, .rules = &rule, .rule_count = 1};
    const struct rlimit data = {(rlim_t)memory_bytes, (rlim_t)memory_bytes},
                        stack = {STACK_BYTES, STACK_BYTES};
    CLEANUP_BUF struct buf filter;
    buf_init(&filter, FILTER_BYTES);
    return seccomp_profile_filter(&profile, &filter, NULL) == 0 &&
           seccomp_install(buf_str(&filter), 0) >= 0 && setrlimit(RLIMIT_STACK, &stack) == 0 &&
           setrlimit(RLIMIT_DATA, &data) == 0;
}
