/*
 * Applies the attributes file of a volume's backup to a small tree; needs root. In the input, a
 * space or a newline stands for NUL, and a first line "part PATH" restores only that part.
 *
 * A child is chrooted to a temporary directory, so that an escape reaches only `outside` in there.
 *
 * Properties: nothing outside the volume changes; each file keeps its type and owner; only
 * attributes of the supplement are set; a truncated file is a warning; and what is written from the
 * result, applied to a new tree, makes that equal, without a warning.
 */
#include <fcntl.h>
#include <limits.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "drivers/image/tree.h"
#include "drivers/restic/supplement.h"
#include "kernel-glue/abi/path.h"
#include "lib/base/assert.h"
#include "lib/base/str_buffer.h"
#include "lib/port/fd.h"
#include "tests/fuzz/child.h"
#include "tests/lib/needs.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { XATTR_BYTES = 64 * 1024, OWNER = 7 };

static const struct entry {
    const char *path;
    mode_t type;
    const char *target;
} entries[] = {
    {".", S_IFDIR, NULL},          {"d", S_IFDIR, NULL},           {"d/f", S_IFREG, NULL},
    {"d/l", S_IFLNK, "f"},         {"f", S_IFREG, NULL},           {"p", S_IFIFO, NULL},
    {"up", S_IFLNK, "../outside"}, {"abs", S_IFLNK, "/outside/f"},
};

#define EACH(e) \
    for (const struct entry *e = entries; e < entries + sizeof entries / sizeof entries[0]; e++)

static int top_fd;

static int create_tree(const char *name)
{
    ASSERT(mkdirat(top_fd, name, 0700) == 0);
    const int fd = openat(top_fd, name, O_RDONLY | O_DIRECTORY);
    EACH (e) {
        if (e->target)
            ASSERT(symlinkat(e->target, fd, e->path) == 0);
        else if (e->type == S_IFDIR)
            ASSERT(e == entries || mkdirat(fd, e->path, 0700) == 0);
        else
            ASSERT(mknodat(fd, e->path, e->type | 0600, 0) == 0);
        ASSERT(fchownat(fd, e->path, OWNER, OWNER, AT_SYMLINK_NOFOLLOW) == 0);
    }
    return fd;
}

/* A sum of hashes, because attributes have no order. A host may give each file a label. */
static uint64_t hash_attributes(const char *path)
{
    static char names[XATTR_BYTES], value[XATTR_BYTES];
    uint64_t sum = 0;
    const ssize_t size = llistxattr(path, names, sizeof names);
    for (const char *name = names; name - names < size; name += strlen(name) + 1) {
        const ssize_t n = lgetxattr(path, name, value, sizeof value);
        ASSERT(n >= 0);
        sum += str_hash_stable(str_of(name)) ^ 3 * str_hash_stable(str_make(value, (size_t)n));
    }
    return sum;
}

static uint64_t hash_tree(int fd)
{
    uint64_t hash = 0;
    ASSERT(fchdir(fd) == 0);
    EACH (e) {
        char target[PATH_MAX];
        struct stat st;
        ASSERT(lstat(e->path, &st) == 0 && (st.st_mode & S_IFMT) == e->type && st.st_uid == OWNER);
        const ssize_t n = e->target ? readlink(e->path, target, sizeof target) : 0;
        hash = 31 * hash + hash_attributes(e->path) + str_hash_stable(str_make(target, (size_t)n));
    }
    return hash;
}

static uint64_t hash_outside(int outside_fd)
{
    const uint64_t hash = hash_tree(outside_fd);
    return hash + hash_attributes("..");
}

/* Returns whether it has warned. */
static bool apply(int in_fd, int volume_fd, const char *part)
{
    CLEANUP_FD const int host_root_fd = open("/", O_RDONLY | O_DIRECTORY);
    struct err warning = {0}, err = {0};
    ASSERT(fchdir(top_fd) == 0 && chroot(".") == 0);
    const int rc = restic_supplement_apply(in_fd, volume_fd, part, &warning, &err);
    ASSERT(fchdir(host_root_fd) == 0 && chroot(".") == 0);
    ASSERT(rc == 0 && !warning.code == !warning.text[0]);
    return warning.code != 0;
}

static bool is_separator(char c)
{
    return !c || c == ' ' || c == '\n';
}

static int open_records(struct str input)
{
    CLEANUP_BUF struct buf records;
    const int fd = memfd_create("records", 0);
    buf_init(&records, input.n + 1);
    for (size_t i = 0; i < input.n; i++)
        buf_putc(&records, is_separator(input.p[i]) ? 0 : input.p[i]);
    ASSERT(fd_write_all(fd, buf_str(&records), NULL) == 0);
    return fd;
}

static void run(struct str input)
{
    char part[NAME_MAX] = "";
    struct str line;
    if (str_starts(input, STR("part ")) && str_split(&input, '\n', &line))
        (void)!str_copy(part, sizeof part,
                        str_make(line.p + strlen("part "), line.n - strlen("part ")));
    const int outside = create_tree("outside"), volume = create_tree("volume"),
              copy = create_tree("copy"), written = memfd_create("written", 0);
    const uint64_t before = hash_outside(outside);
    struct err warning = {0}, err = {0};
    size_t fields = 0;
    for (size_t i = 0; i < input.n; i++)
        fields += is_separator(input.p[i]);
    const bool is_truncated = fields % 3 || (input.n && !is_separator(input.p[input.n - 1]));
    const bool has_warned = apply(open_records(input), volume, part);
    ASSERT(has_warned || !is_truncated);
    ASSERT(restic_supplement_write(volume, 0, written, &(struct restic_watchdog){0}, &warning,
                                   &err) == 0);
    ASSERT(!warning.code && !apply(written, copy, ""));
    ASSERT(hash_tree(copy) == hash_tree(volume));
    ASSERT(hash_outside(outside) == before);
    ASSERT(mem_live_count() == 0);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    char top[] = "/var/tmp/supplement-fuzz-XXXXXX"; /* tmpfs may lack user attributes */
    if (needs_skip("restic_supplement_fuzz", NEED_CHROOT | NEED_CHOWN | NEED_TRUSTED_XATTR))
        exit(0);
    ASSERT(mkdtemp(top));
    top_fd = open(top, O_RDONLY | O_DIRECTORY);
    const bool passed = child_run(run, str_make(data, size));
    ASSERT(tree_clear(top_fd) == 0 && close(top_fd) == 0 && rmdir(top) == 0);
    ASSERT(passed);
    return 0;
}
