/*
 * Writes a layer to disk; needs root. Each line of the input becomes a tar entry with a valid
 * checksum (tar_fuzz covers malformed archives):
 *
 *   TYPE NAME TEXT     TYPE is tar's type flag; TEXT is the content, or the target of a link
 *   x RECORD...        a pax header; a `*` here is a path component of the maximum length
 *   bare               unpacks as an image archive, not as a layer
 *   volume             as the first line: frames and unpacks it as the archive of a volume
 *   strip              with `volume`: drops the first component of each path
 *   cut                leaves out the archive's last byte
 *
 * A child unpacks into /r of a temporary directory to which it is chrooted, so that an escape
 * reaches only the files in `outside`.
 *
 * Properties: nothing outside /r changes, even when it is removed again; the layer sets no
 * attribute of overlayfs or of the host's policies; no descriptor or memory leaks.
 */
#include <fcntl.h>
#include <ftw.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "drivers/image/tree.h"
#include "drivers/image/unpack.h"
#include "lib/base/arena.h"
#include "lib/base/assert.h"
#include "lib/base/log.h"
#include "lib/port/volume_archive.h"
#include "tests/fuzz/child.h"
#include "tests/lib/needs.h"
#include "tests/lib/tar_make.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);
void __asan_on_error(void);

enum { ENTRIES = 24, LAYER_BYTES = 1 << 20, PAX_BYTES = 6000, PAX_RECORDS = 8, FDS = 64 };

static const char *const outside[] = {"/", "/d/", "/d/f", "/f"};
static int top_fd, host_root_fd = -1;
static bool bare, volume, strip, cut, has_whiteout;

static void add_pax(struct buf *tar, struct str line)
{
    struct buf records CLEANUP_BUF;
    buf_init(&records, PAX_BYTES);
    for (size_t i = 0, count = 0; i < line.n; i++)
        if (line.p[i] == '*')
            buf_printf(&records, "%0255d", 0);
        else
            buf_putc(&records, line.p[i] == ' ' && ++count < PAX_RECORDS ? '\n' : line.p[i]);
    tar_make_pax(tar, buf_cstr(&records));
}

static void add_entry(struct buf *tar, char type, struct str line)
{
    struct arena a CLEANUP_ARENA;
    struct str name;
    arena_init(&a, LAYER_BYTES);
    ASSERT(str_split(&line, ' ', &name));
    const char *text = line.n ? arena_str(&a, line).p : "";
    tar_make_add(tar, (struct tar_make){.type = type,
                                        .name = arena_str(&a, name).p,
                                        .link = text,
                                        .data = type >= '1' && type <= '6' ? NULL : text,
                                        .mode = 04751,
                                        .uid = 7,
                                        .gid = 7,
                                        .minor = (unsigned)line.n,
                                        .mtime = 7});
}

static int open_layer(struct str input)
{
    struct buf tar CLEANUP_BUF;
    struct str line;
    buf_init(&tar, LAYER_BYTES);
    has_whiteout = str_find(input, STR(".wh.")) >= 0;
    if ((volume = str_starts(input, STR("volume\n")))) {
        volume_archive_put_header(&tar);
        input = str_make(input.p + strlen("volume\n"), input.n - strlen("volume\n"));
    }
    for (int i = 0; i < ENTRIES && str_split(&input, '\n', &line); i++)
        if (str_is(line, "bare"))
            bare = !volume;
        else if (str_is(line, "strip"))
            strip = volume;
        else if (str_is(line, "cut"))
            cut = true;
        else if (line.n > 2 && line.p[0] == 'x')
            add_pax(&tar, str_make(line.p + 2, line.n - 2));
        else if (line.n > 2)
            add_entry(&tar, line.p[0], str_make(line.p + 2, line.n - 2));
    tar_make_end(&tar);
    if (volume) {
        struct sha256 hash;
        sha256_init(&hash);
        sha256_update(&hash, tar.data, buf_len(&tar));
        volume_archive_put_trailer(&tar, &hash, &(struct volume_archive_notes){0});
    }
    buf_truncate(&tar, buf_len(&tar) - cut);
    const int fd = memfd_create("layer", 0);
    ASSERT(pwrite(fd, tar.data, buf_len(&tar), 0) == (ssize_t)buf_len(&tar));
    return fd;
}

/* With a modification time of 0, which any write or new directory entry changes. */
static void create_outside(void)
{
    static const struct timespec epoch[2];
    ASSERT(mkdir("/r", 0700) == 0 && mkdir("/d", 0700) == 0);
    ASSERT(mknod("/f", S_IFREG | 0600, 0) == 0 && mknod("/d/f", S_IFREG | 0600, 0) == 0);
    for (size_t i = 0; i < sizeof outside / sizeof outside[0]; i++)
        ASSERT(utimensat(AT_FDCWD, outside[i], epoch, 0) == 0);
}

static const char *describe_outside(struct buf *out)
{
    buf_clear(out);
    for (size_t i = 0; i < sizeof outside / sizeof outside[0]; i++) {
        struct stat st;
        ASSERT(lstat(outside[i], &st) == 0);
        buf_printf(out, "%lu %o %u:%u %lu %ld %ld %zd\n", st.st_ino, st.st_mode, st.st_uid,
                   st.st_gid, st.st_nlink, st.st_size, st.st_mtime,
                   llistxattr(outside[i], NULL, 0));
    }
    return buf_cstr(out);
}

static int check_inside(const char *path, const struct stat *st, int type, struct FTW *at)
{
    static char names[65536];
    const ssize_t size = llistxattr(path, names, sizeof names);
    (void)type, (void)at;
    log_debug("%06o %s", st->st_mode, path);
    ASSERT(!bare || (st->st_uid == 0 && !(st->st_mode & S_ISUID) && !st->st_rdev));
    ASSERT(volume || has_whiteout || !S_ISCHR(st->st_mode) || st->st_rdev);
    for (ssize_t i = 0; i < size; i += (ssize_t)strlen(names + i) + 1) {
        const struct str name = str_of(names + i);
        ASSERT(!str_starts(name, STR("trusted.")));
        ASSERT(volume || !str_starts(name, STR("user.overlay.")) ||
               (has_whiteout && str_is(name, "user.overlay.opaque")));
    }
    return 0;
}

static int count_descriptors(void)
{
    int count = 0;
    for (int fd = 0; fd < FDS; fd++)
        count += fcntl(fd, F_GETFD) >= 0;
    return count;
}

static void unpack(struct str input)
{
    struct buf before CLEANUP_BUF, after CLEANUP_BUF;
    struct unpack_options o = {.in_fd = open_layer(input), .max_bytes = LAYER_BYTES};
    struct unpack_result result;
    struct err err = {0};
    buf_init(&before, 4096);
    buf_init(&after, 4096);
    create_outside();
    const char *expected = describe_outside(&before);
    o.bare = bare;
    o.root_fd = open("/r", O_RDONLY | O_DIRECTORY);
    o.volume = volume;
    o.strip = strip;
    o.disk_fd = o.root_fd;
    o.implied_fd = memfd_create("implied", 0);
    const int descriptors = count_descriptors();
    const int rc = unpack_layer(&o, &result, &err);
    log_debug("%s", rc ? err.text : "unpacked");
    ASSERT(rc || !(volume && cut));
    ASSERT(rc ? err.text[0] != 0 : result.bytes <= LAYER_BYTES);
    ASSERT(cstr_eq(describe_outside(&after), expected));
    nftw("/r", check_inside, FDS, FTW_PHYS); /* stops at paths beyond PATH_MAX */
    ASSERT(tree_clear(o.root_fd) == 0 && cstr_eq(describe_outside(&after), expected));
    ASSERT(rmdir("/r") == 0 && count_descriptors() == descriptors);
}

static void change_root(int fd)
{
    ASSERT(fchdir(fd) == 0 && chroot(".") == 0);
}

/* Reports need /proc and the program's symbols. */
void __asan_on_error(void)
{
    if (host_root_fd >= 0)
        change_root(host_root_fd);
    ASSERT(host_root_fd < 0 || fchdir(top_fd) == 0);
}

static void run_confined(struct str input)
{
    log_level_set(cstr_eq(getenv("TRACE"), "1") ? LOG_DEBUG : LOG_ERR);
    host_root_fd = open("/", O_RDONLY | O_DIRECTORY);
    change_root(top_fd);
    unpack(input);
    change_root(host_root_fd);
    ASSERT(mem_live_count() == 0);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    char top[] = "/var/tmp/layer-fuzz-XXXXXX"; /* tmpfs may lack user attributes */
    if (needs_skip("layer_fuzz", NEED_CHROOT | NEED_CHOWN))
        exit(0);
    ASSERT(mkdtemp(top));
    top_fd = open(top, O_RDONLY | O_DIRECTORY);
    const bool passed = child_run(run_confined, str_make(data, size));
    ASSERT(tree_clear(top_fd) == 0 && close(top_fd) == 0 && rmdir(top) == 0);
    ASSERT(passed);
    return 0;
}
