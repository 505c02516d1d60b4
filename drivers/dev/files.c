/* The files in a node's root directory. The host's are copied, because a mount would keep showing a
 * file that the host has replaced. Nothing is synced: each start writes them again. */
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "drivers/dev/dev_int.h"
#include "kernel-glue/abi/path.h"
#include "lib/base/str_buffer.h"
#include "lib/port/crypto.h"
#include "lib/port/fd.h"
#include "lib/port/file.h"

#define RESOLV_CONF "/etc/resolv.conf"
#define LOCALTIME   "/etc/localtime"

enum { COPY_MAX_BYTES = 256 * 1024 * 1024 };

/* Of the first, only the search domains are taken. Those that the host lacks are left out. */
static const char *const copied[] = {RESOLV_CONF,       LOCALTIME,       "/etc/hosts",
                                     "/etc/os-release", FILE_CA_BUNDLES, NULL};

/* RFC 8536, version 1: a header that counts one type and four characters, and then these. */
static const char utc[] = {'T', 'Z', 'i', 'f', [39] = 1, [43] = 4, [50] = 'U', 'T', 'C', 0};

/* In place, for pods that have mounted it. A pod may have put anything at the path. */
static int put_file(int root, const char *path, mode_t mode, struct str text, struct err *err)
{
    CLEANUP_FD int made = -1, fd = -1;
    if (path_make_file(root, path, mode, &made) < 0 ||
        path_open_in(root, path, O_WRONLY | O_NONBLOCK, 0, &fd) < 0 ||
        fd_write_all(fd, text, NULL) < 0 || ftruncate(fd, (off_t)text.n) < 0)
        return err_set_errno(err, "cannot write %s", path);
    return 0;
}

static int copy_file(int root, const struct dev_plan *plan, const char *path, struct err *err)
{
    CLEANUP_BUF struct buf text = {0};
    CLEANUP_FD int fd = -1;
    int rc = 0;
    buf_init(&text, COPY_MAX_BYTES);
    if (cstr_eq(path, RESOLV_CONF)) {
        for (int i = 1; i <= DEV_NAME_SERVERS; i++)
            buf_printf(&text, "nameserver " DEV_NETWORK "%d\n", i);
        plan->resolver_settings(&text);
    } else if (file_open_nonblocking(FILE_HERE, path, &fd, NULL) == 0 && fd_size(fd) >= 0) {
        rc = fd_read_to_buf(fd, &text, err);
    } else if (cstr_eq(path, LOCALTIME)) {
        buf_append(&text, utc, sizeof utc);
    } else {
        return 0;
    }
    return rc < 0 ? err_wrap(err, rc, "%s", path) : put_file(root, path, 0644, buf_str(&text), err);
}

static int copy_files(int root, const struct dev_plan *plan, struct err *err)
{
    int rc = 0;
    for (const char *const *path = copied; rc == 0 && *path; path++)
        rc = copy_file(root, plan, *path, err);
    return rc;
}

/* Where a file was missing, a hostPath volume may have left a directory. */
static void remove_directories(int root)
{
    CLEANUP_FD int etc = -1;
    if (path_open_in(root, "/etc", O_PATH, 0, &etc) < 0)
        return;
    unlinkat(etc, "localtime", AT_REMOVEDIR);
    unlinkat(etc, "hostname", AT_REMOVEDIR);
}

int dev_files_write(int root_fd, const struct dev_plan *plan, unsigned index, struct err *err)
{
    CLEANUP_FD int existing = -1, tmp = -1;
    uint8_t id[16];
    char id_text[2 * sizeof id + 1], name[16], path[PATH_FD_TEXT];
    crypto_random(id, sizeof id);
    hex_encode(id_text, id, sizeof id);
    STR_MUST_FORMAT(name, sizeof name, "node%u\n", index + 1);
    remove_directories(root_fd);
    if (path_make_dirs(root_fd, "/tmp", 0755, 0, 0, &tmp) < 0 ||
        chmod(path_of_fd(tmp, path), 01777) < 0)
        return err_set_errno(err, "cannot create /tmp");
    const char *config = index ? plan->worker_config : plan->control_config;
    int rc = put_file(root_fd, DEV_CONFIG_FILE, 0600, str_of(config), err);
    if (rc == 0 && path_open_in(root_fd, "/etc/machine-id", O_PATH, 0, &existing) < 0)
        rc = put_file(root_fd, "/etc/machine-id", 0644, str_of(id_text), err);
    if (rc == 0)
        rc = put_file(root_fd, "/etc/hostname", 0644, str_of(name), err);
    return rc < 0 ? rc : copy_files(root_fd, plan, err);
}

uint64_t dev_files_stamp(void)
{
    struct {
        uint64_t inode, size_bytes, changed_s, changed_ns;
    } states[sizeof copied / sizeof copied[0]] = {0};
    struct stat st;
    for (size_t i = 0; copied[i]; i++) {
        if (stat(copied[i], &st) < 0)
            continue;
        states[i].inode = st.st_ino;
        states[i].size_bytes = (uint64_t)st.st_size;
        states[i].changed_s = (uint64_t)st.st_ctim.tv_sec;
        states[i].changed_ns = (uint64_t)st.st_ctim.tv_nsec;
    }
    return str_hash(str_make((const char *)states, sizeof states));
}

int dev_files_update(const struct dev_plan *plan, struct err *err)
{
    char path[PATH_MAX];
    int rc = 0;
    for (unsigned i = 1; i <= plan->nodes; i++) {
        CLEANUP_FD int root = -1;
        if (str_format(path, sizeof path, "%s/node%u", plan->dir, i) &&
            file_open_dir(FILE_HERE, path, &root, NULL) == 0 && copy_files(root, plan, err) < 0)
            rc = err_wrap(err, -err->code, "node%u", i);
    }
    return rc;
}
