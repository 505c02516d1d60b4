/*
 * The encrypted files of a node: secret files, stored backups and the key of volumes. The input is
 * read as each kind of file. Then it is written as each, must read back whole, and must not read
 * back at all once a bit is flipped. Its first bytes choose the size of the backup, of its writes,
 * and the bit.
 */
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "controlplane/backup/sealed_backups.h"
#include "controlplane/keys/volume_key.h"
#include "controlplane/store/disk/format.h"
#include "lib/port/file.h"
#include "tests/unit/controlplane/store/sim_disk.c"

enum { CHOICE_BYTES = 8, MAX_BYTES = 256 * 1024, BACKUP_MAGIC_BYTES = 8 };
#define SECRET_LINE "keelson-sealed-1 keys\n"

static char output[MAX_BYTES + 1];

static void require(bool ok)
{
    if (!ok)
        abort();
}

static void write_file(struct disk disk, const char *name, struct str content, size_t step)
{
    struct disk_file *file;
    require(disk.ops->open(disk.ctx, name, true, &file) == 0);
    for (size_t at = 0; at < content.n; at += step)
        require(disk.ops->write(disk.ctx, file, at, content.p + at,
                                content.n - at < step ? content.n - at : step) == 0);
    disk.ops->close(disk.ctx, file);
}

static int read_file(struct disk disk, const char *name, size_t *ret_n)
{
    struct disk_file *file;
    uint64_t size = 0;
    require(disk.ops->open(disk.ctx, name, false, &file) == 0);
    require(disk.ops->size(disk.ctx, file, &size) == 0);
    const int rc = disk.ops->read(disk.ctx, file, 0, output, sizeof output, ret_n);
    require(rc < 0 || *ret_n == size);
    disk.ops->close(disk.ctx, file);
    return rc;
}

static void check_backup(struct str input, struct str content, size_t step, uint32_t bit)
{
    struct sim_disk *inner = sim_disk_new(1);
    struct disk backups;
    size_t n = 0;
    require(sealed_backups_open(sim_disk_port(inner), &backups) == 0);
    write_file(backups, "new", content, step);
    require(backups.ops->rename(backups.ctx, "new", "a.backup") == 0);
    require(read_file(backups, "a.backup", &n) == 0 && str_eq(str_make(output, n), content));

    if (cstr_eq(sim_disk_file_name(inner, 0), "a.backup.sealed")) { /* else it has a passphrase */
        char *stored = sim_disk_file_bytes(inner, 0, &n);
        stored[BACKUP_MAGIC_BYTES + bit / 8 % (n - BACKUP_MAGIC_BYTES)] ^= (char)(1 << bit % 8);
        require(read_file(backups, "a.backup", &n) == -E_CORRUPT);
    } else {
        require(sim_disk_file_bytes(inner, 0, &n) && n == content.n);
    }

    write_file(sim_disk_port(inner), "b.backup.sealed", input, MAX_BYTES);
    if (read_file(backups, "b.backup", &n) == 0)
        require(!n || str_eq(str_make(output, n), input));
    backups.ops->done(backups.ctx);
    sim_disk_free(inner);
}

static void check_secret_file(struct str input, uint32_t bit)
{
    char path[] = "/dev/shm/encrypted_files_fuzz.XXXXXX";
    struct err err = {0};
    size_t n = 0;
    char byte;
    require(mkdtemp(path));
    const int dir = open(path, O_RDONLY | O_DIRECTORY);
    require(secret_file_write(dir, "a", input, &err) == 0);
    require(secret_file_read(dir, "a", output, sizeof output, &n, &err) == 0);
    require(str_eq(str_make(output, n), input));

    const int fd = openat(dir, "a", O_RDWR);
    const off_t line = sizeof SECRET_LINE - 1;
    const off_t at = line + bit / 8 % (lseek(fd, 0, SEEK_END) - line);
    require(pread(fd, &byte, 1, at) == 1);
    byte ^= (char)(1 << bit % 8);
    require(pwrite(fd, &byte, 1, at) == 1);
    require(secret_file_read(dir, "a", output, sizeof output, &n, &err) == -E_CORRUPT);

    require(ftruncate(fd, 0) == 0 && pwrite(fd, input.p, input.n, 0) == (ssize_t)input.n);
    err_clear(&err);
    if (secret_file_read(dir, "a", output, sizeof output, &n, &err) == 0)
        require(str_eq(str_make(output, n), input) && !str_starts(input, STR(SECRET_LINE)));
    else
        require(err.text[0]);
    require(close(fd) == 0 && unlinkat(dir, "a", 0) == 0 && close(dir) == 0 && rmdir(path) == 0);
}

static void check_volume_key(struct str input, const uint8_t *node_key, uint32_t bit)
{
    static const uint8_t key[VOLUME_KEY_BYTES] = {2};
    const struct volume_key_secrets secrets = {.node_keys = {node_key}};
    char path[] = "/dev/shm/encrypted_files_fuzz.XXXXXX";
    uint8_t opened[VOLUME_KEY_BYTES];
    size_t n = 0;
    require(mkdtemp(path));
    const int dir = open(path, O_RDONLY | O_DIRECTORY);
    require(volume_key_store(dir, key, &(struct volume_key_owner){node_key, NULL, true}, NULL) > 0);
    require(file_write_atomic(dir, VOLUME_KEY_FILE, input, 0600, NULL) == 0);
    require(volume_key_open(dir, &secrets, opened, NULL) == 0 && !memcmp(opened, key, sizeof key));

    require(file_read(dir, VOLUME_KEY_COPY, output, sizeof output, &n, NULL) == 0 && n);
    output[bit / 8 % n] = (char)(output[bit / 8 % n] ^ 1 << bit % 8);
    require(unlinkat(dir, VOLUME_KEY_FILE, 0) == 0 &&
            file_write_atomic(dir, VOLUME_KEY_COPY, str_make(output, n), 0600, NULL) == 0);
    require(volume_key_open(dir, &secrets, opened, NULL) == -E_CORRUPT);
    require(unlinkat(dir, VOLUME_KEY_COPY, 0) == 0 && close(dir) == 0 && rmdir(path) == 0);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const uint8_t disk_key[DISK_KEY_BYTES] = {1};
    static char content[MAX_BYTES];
    if (size <= CHOICE_BYTES || size > MAX_BYTES / 2)
        return 0;
    const struct str input = str_make(data + CHOICE_BYTES, size - CHOICE_BYTES);
    const size_t length = (size_t)get_u16(data) * 4 + 1, step = get_u16(data + 2) + (size_t)4096;
    for (size_t i = 0; i < length; i++)
        content[i] = input.p[i % input.n];
    require(secret_file_set_key(disk_key, "keys") == 0);
    check_backup(input, str_make(content, length), step, get_u32(data + 4));
    check_secret_file(input, get_u32(data + 4));
    check_volume_key(input, disk_key, get_u32(data + 4));
    return 0;
}
