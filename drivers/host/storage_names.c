/* See storage_names.h. */
#include "drivers/host/storage_names.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "kernel-glue/abi/path.h"
#include "lib/base/str_buffer.h"
#include "lib/port/crypto.h"
#include "lib/port/file.h"

enum { UUID_BYTES = 16, UUID_TEXT = 37, LINE_BYTES = 128 };

static const struct {
    const char *path, *prefix; /* the UUID follows */
} files[] = {
    {"etc/iscsi/initiatorname.iscsi", "InitiatorName=iqn.2016-04.com.open-iscsi:"},
    {"etc/nvme/hostnqn", "nqn.2014-08.org.nvmexpress:uuid:"},
    {"etc/nvme/hostid", ""},
    {"etc/modprobe.d/nfs.conf", "options nfs nfs4_unique_id="},
};

/* The machine ID alone is not enough: that of a node from release 0.1.0 is a hash of its name. */
static void derive_uuid(int root_fd, const char *machine_id, char ret_uuid[UUID_TEXT])
{
    char firmware[LINE_BYTES], text[2 * LINE_BYTES], hex[2 * UUID_BYTES + 1] = "";
    uint8_t digest[SHA256_BYTES];
    size_t n;
    if (file_read(root_fd, "sys/class/dmi/id/product_uuid", firmware, sizeof firmware, &n, NULL) <
        0)
        firmware[0] = 0;
    STR_MUST_FORMAT(text, sizeof text, "storage/%s/%s", machine_id, firmware);
    sha256_of(str_of(text), digest);
    digest[6] = (digest[6] & 0x0f) | 0x40; /* RFC 9562: version and variant */
    digest[8] = (digest[8] & 0x3f) | 0x80;
    hex_encode(hex, digest, UUID_BYTES);
    STR_MUST_FORMAT(ret_uuid, UUID_TEXT, "%.8s-%.4s-%.4s-%.4s-%.12s", hex, hex + 8, hex + 12,
                    hex + 16, hex + 20);
}

/* Pods write to /etc, so the path may be anything, such as a FIFO. */
static bool needs_content(int root_fd, const char *path)
{
    struct stat st;
    int fd;
    if (path_open_in(root_fd, path, O_PATH, 0, &fd) < 0)
        return true;
    bool empty = fstat(fd, &st) == 0 && S_ISREG(st.st_mode) && st.st_size == 0;
    close(fd);
    return empty;
}

static int write_line(int root_fd, const char *path, const char *line, struct err *err)
{
    int fd, rc = path_make_file(root_fd, path, 0644, &fd);
    if (rc == 0) {
        close(fd);
        rc = path_open_in(root_fd, path, O_WRONLY, 0, &fd);
    }
    if (rc < 0)
        return err_set_errno(err, "/%s", path);
    if (write(fd, line, strlen(line)) != (ssize_t)strlen(line))
        rc = err_set_errno(err, "/%s", path);
    close(fd);
    return rc;
}

int storage_names_write(const char *root, const char *machine_id, struct err *err)
{
    char uuid[UUID_TEXT] = "", line[LINE_BYTES];
    int root_fd, rc = file_open_dir(FILE_HERE, root, &root_fd, err);
    if (rc < 0)
        return rc;
    for (size_t i = 0; i < sizeof files / sizeof files[0] && rc == 0; i++) {
        if (!needs_content(root_fd, files[i].path))
            continue;
        if (!uuid[0])
            derive_uuid(root_fd, machine_id, uuid);
        STR_MUST_FORMAT(line, sizeof line, "%s%s\n", files[i].prefix, uuid);
        rc = write_line(root_fd, files[i].path, line, err);
    }
    close(root_fd);
    return rc;
}
