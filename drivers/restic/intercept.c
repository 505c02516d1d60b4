/* See intercept.h. A signal can make restic repeat a call, so each is idempotent. */
#include "drivers/restic/intercept.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <sys/syscall.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "drivers/restic/sandbox.h"
#include "drivers/restic/supplement.h"
#include "drivers/volume/file_copy.h"
#include "kernel-glue/abi/path.h"
#include "kernel-glue/abi/seccomp.h"
#include "kernel-glue/abi/seccomp_notify.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/utf8.h"
#include "lib/port/message_socket.h"

enum { BLOCK_BYTES = 4096, CHUNK_BYTES = 64 * BLOCK_BYTES, XATTR_BYTES = 64 * 1024 };
enum { FILTER_BYTES = 64 * 1024 };

#define NOT_PERFORMED INT64_MIN /* otherwise a result, or -errno */

struct call {
    struct restic_intercept *intercept;
    const uint64_t *arguments;
    pid_t thread;
    int memory_fd;
};

/* restic 0.17 and later removes the attributes that a backup lacks. A new file has only the label
 * of a security module, which must stay. */
void restic_intercept_install(int socket_fd)
{
    static const char *const performed[] = {"pwrite64",  "fallocate", "setxattr",
                                            "lsetxattr", "symlinkat", NULL};
    static const char *const removals[] = {"removexattr", "lremovexattr", NULL};
    const struct seccomp_rule rules[] = {
        {.names = performed, .verdict = {SECCOMP_NOTIFY, 0}},
        {.names = removals, .verdict = {SECCOMP_ERRNO, ENODATA}},
    };
    const struct seccomp_profile profile = {.architectures = 1u << SECCOMP_NATIVE,
                                            .rules = rules,
                                            .rule_count = sizeof rules / sizeof rules[0],
                                            .notifies = true};
    CLEANUP_BUF struct buf filter;
    buf_init(&filter, FILTER_BYTES);
    if (seccomp_profile_filter(&profile, &filter, NULL) < 0)
        return;
    const int listener = seccomp_install(buf_str(&filter), seccomp_profile_flags(&profile));
    if (listener >= 0 && message_socket_send(socket_fd, STR("l"), STR(""), &listener, 1) < 0)
        _exit(1);
}

int restic_intercept_accept(struct restic_intercept *i, int socket_fd)
{
    struct received_message message;
    int fds[LIMIT_IMSG_FDS];
    char byte;
    if (message_socket_receive(socket_fd, &byte, 1, fds, &message) == 0 && message.fd_count)
        return fds[0];
    i->forbidden = true;
    return -1;
}

/* ---- holes ---- */

static int open_file(const struct call *c)
{
    char path[64];
    STR_MUST_FORMAT(path, sizeof path, "%d/fd/%d", (int)c->thread, (int)c->arguments[0]);
    return openat(RESTIC_SANDBOX_PROC_FD, path, O_WRONLY | O_NONBLOCK | O_CLOEXEC);
}

/* restic calls this for a new file, before any write to it. */
static int64_t allocate(const struct call *c)
{
    CLEANUP_FD const int fd = open_file(c);
    struct stat st;
    if (fd < 0 || fstat(fd, &st) < 0 || st.st_size || c->arguments[1] || c->arguments[2])
        return NOT_PERFORMED;
    return ftruncate(fd, (off_t)c->arguments[3]) < 0 ? -errno : 0;
}

static bool is_zero(const char *bytes, size_t n)
{
    return !bytes[0] && !memcmp(bytes, bytes + 1, n - 1);
}

static bool write_all(int fd, const char *bytes, size_t size, off_t offset)
{
    for (size_t at = 0; at < size;) {
        const ssize_t n = pwrite(fd, bytes + at, size - at, offset + (off_t)at);
        if (n < 0)
            return false;
        at += (size_t)n;
    }
    return true;
}

static bool write_data(int fd, const char *bytes, size_t size, off_t offset)
{
    size_t data = 0; /* where the bytes begin that are still to be written */
    for (size_t at = 0, n; at < size; at += n) {
        n = BLOCK_BYTES - (size_t)(offset + (off_t)at) % BLOCK_BYTES;
        n = n < size - at ? n : size - at;
        if (!is_zero(bytes + at, n))
            continue;
        if (!write_all(fd, bytes + data, at - data, offset + (off_t)data))
            return false;
        data = at + n;
    }
    return write_all(fd, bytes + data, size - data, offset + (off_t)data);
}

/* The file is new, and has its final size. So zeros that are skipped are read as zeros. */
static int64_t write_sparse(const struct call *c)
{
    CLEANUP_FD const int fd = open_file(c);
    const uint64_t address = c->arguments[1], size = c->arguments[2], offset = c->arguments[3];
    NOT_ZEROED char bytes[CHUNK_BYTES];
    struct stat st;
    if (fd < 0 || fstat(fd, &st) < 0 || offset > (uint64_t)st.st_size ||
        size > (uint64_t)st.st_size - offset)
        return NOT_PERFORMED;
    for (uint64_t at = 0; at < size; at += CHUNK_BYTES) {
        const size_t n = size - at < CHUNK_BYTES ? size - at : CHUNK_BYTES;
        if (pread(c->memory_fd, bytes, n, (off_t)(address + at)) != (ssize_t)n)
            return NOT_PERFORMED;
        if (!write_data(fd, bytes, n, (off_t)(offset + at)))
            return -errno;
    }
    c->intercept->bytes += (int64_t)size;
    return (int64_t)size;
}

/* ---- attributes and links ---- */

static bool read_text(const struct call *c, unsigned argument, char text[PATH_MAX])
{
    const ssize_t n = pread(c->memory_fd, text, PATH_MAX, (off_t)c->arguments[argument]);
    return n > 0 && memchr(text, 0, (size_t)n);
}

static void add_missing(struct restic_intercept *i, const char *what, const char *name,
                        const char *path, const char *why)
{
    const char *below = path_below(i->prefix, path);
    if (below && !i->missing++)
        str_shorten_format(i->first_missing, sizeof i->first_missing, "the %s%s of /%s (%s)", what,
                           name, below, why);
}

static int64_t set_attribute(const struct call *c, bool follows)
{
    struct restic_intercept *i = c->intercept;
    char path[PATH_MAX], name[PATH_MAX];
    NOT_ZEROED char value[XATTR_BYTES];
    const size_t size = c->arguments[3];
    if (!read_text(c, 0, path) || !read_text(c, 1, name) || size > sizeof value ||
        pread(c->memory_fd, value, size, (off_t)c->arguments[2]) != (ssize_t)size)
        return NOT_PERFORMED;
    if (!file_copy_keeps_xattr(name) || (i->has_supplement && restic_supplement_has_xattr(name)))
        return 0;
    if ((follows ? setxattr : lsetxattr)(path, name, value, size, 0) < 0)
        add_missing(i, "attribute ", name, path, strerror(errno));
    else if (restic_supplement_has_text(str_of(name)))
        add_missing(i, "name of the attribute ", name, path, "it was not UTF-8");
    return 0;
}

static void check_link(const struct call *c)
{
    char target[PATH_MAX], path[PATH_MAX];
    if (!c->intercept->has_supplement && read_text(c, 0, target) && read_text(c, 2, path) &&
        utf8_valid(str_of(target)) && restic_supplement_has_text(str_of(target)))
        add_missing(c->intercept, "target", "", path, "it was not UTF-8");
}

static int64_t perform(const struct call *c, int number)
{
    switch (number) {
    case SYS_fallocate:
        return allocate(c);
    case SYS_pwrite64:
        return write_sparse(c);
    case SYS_setxattr:
    case SYS_lsetxattr:
        return set_attribute(c, number == SYS_setxattr);
    case SYS_symlinkat:
        check_link(c);
        return NOT_PERFORMED;
    default:
        return NOT_PERFORMED;
    }
}

void restic_intercept_serve(struct restic_intercept *i, int listener_fd)
{
    struct seccomp_call call;
    char path[32];
    if (seccomp_notify_receive(listener_fd, &call) < 0)
        return;
    STR_MUST_FORMAT(path, sizeof path, "%d/mem", (int)call.thread);
    CLEANUP_FD const int memory_fd = openat(RESTIC_SANDBOX_PROC_FD, path, O_RDONLY | O_CLOEXEC);
    const struct call c = {i, call.arguments, call.thread, memory_fd};
    const int64_t result = memory_fd < 0 ? NOT_PERFORMED : perform(&c, call.number);
    i->forbidden |= memory_fd < 0;
    if (result == NOT_PERFORMED)
        seccomp_notify_continue(listener_fd, &call);
    else
        seccomp_notify_return(listener_fd, &call, result);
}
