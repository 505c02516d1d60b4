/*
 * Each change of the disk key's files, with a power cut before each call that changes the disk, and
 * with each of these calls failing. This program takes the place of the calls in libc. A cut keeps
 * or loses the names that were not synced, and independently the contents.
 */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "tests/lib/tree.h"

#include "controlplane/keys/volume_key.h"
#include "kernel-glue/abi/path.h"
#include "lib/base/log.h"
#include "lib/port/file.h"

#define OLD "the old passphrase"
#define NEW "the new passphrase"

static const char *const names[] = {DISK_KEY_DIR "/sealed",
                                    DISK_KEY_DIR "/copy",
                                    DISK_KEY_PLAIN_FILE,
                                    DISK_PASSPHRASE_FILE,
                                    DISK_KEY_DIR "/" VOLUME_KEY_FILE,
                                    DISK_KEY_DIR "/" VOLUME_KEY_COPY};
enum { NAMES = sizeof names / sizeof names[0], FILES_MAX = 32, TEXT_BYTES = 1024 };

struct file {
    ino_t inode;
    int fd; /* keeps the content after the name is gone */
    struct str synced;
};

static struct {
    char root[64];
    int data_fd, after_cut_fd;
    struct file files[FILES_MAX];
    const struct file *synced_names[NAMES];
    bool watching;
    int steps, failing_step;
    uint8_t key[DISK_KEY_BYTES];
    void (*check)(int data_fd); /* what must hold after any cut */
} disk;

static int log_fd; /* /dev/null */

/* ---- a TPM that seals by putting its letter in front ---- */

static int seal(void *ctx, struct str secret, struct buf *out, struct err *why)
{
    (void)why;
    buf_putc(out, *(const char *)ctx);
    buf_append_str(out, secret);
    return 0;
}

static int unseal(void *ctx, struct str sealed, struct buf *out, struct err *why)
{
    if (!sealed.n || sealed.p[0] != *(const char *)ctx)
        return err_set(why, E_INVALID, "another TPM");
    buf_append(out, sealed.p + 1, sealed.n - 1);
    return 0;
}

static int open_key(int data_fd, const char *chip, const char *passphrase, bool sealing_off,
                    struct disk_key *ret_key)
{
    static const struct tpm_ops ops = {.seal = seal, .unseal = unseal};
    const struct disk_key_options o = {.tpm = {chip ? &ops : NULL, (void *)chip},
                                       .absent = "no TPM",
                                       .sealing_off = sealing_off,
                                       .passphrases = {str_of(passphrase)}};
    return disk_key_open(data_fd, &o, ret_key, &err);
}

static bool opens(int data_fd, const char *chip, const char *passphrase)
{
    struct disk_key key = {0};
    if (open_key(data_fd, chip, passphrase, false, &key) < 0)
        return false;
    assert_memory_equal(key.bytes, disk.key, sizeof key.bytes);
    return true;
}

/* ---- the disk ---- */

static struct str content_of(const struct file *f)
{
    char *text = arena_alloc(&arena, TEXT_BYTES);
    const ssize_t n = pread(f->fd, text, TEXT_BYTES, 0);
    assert_in_range(n, 0, TEXT_BYTES - 1);
    return str_make(text, (size_t)n);
}

static struct file *file_at(const char *path)
{
    struct stat st;
    struct file *f = disk.files;
    if (fstatat(disk.data_fd, path, &st, 0) < 0)
        return NULL;
    while (f->inode && f->inode != st.st_ino)
        assert_true(++f < disk.files + FILES_MAX);
    if (!f->inode)
        *f = (struct file){st.st_ino, openat(disk.data_fd, path, O_RDONLY | O_CLOEXEC), STR("")};
    return f;
}

static void cut_power(void)
{
    for (int kept = 0; kept < 4; kept++) {
        for (size_t i = 0; i < NAMES; i++) {
            const struct file *f = kept & 1 ? file_at(names[i]) : disk.synced_names[i];
            unlinkat(disk.after_cut_fd, names[i], 0);
            if (f)
                assert_int_equal(file_write_atomic(disk.after_cut_fd, names[i],
                                                   kept & 2 ? content_of(f) : f->synced, 0600,
                                                   &err),
                                 0);
        }
        disk.check(disk.after_cut_fd);
    }
}

/* False: the call fails. */
static bool step(int fd)
{
    if (!disk.watching || fd == log_fd)
        return true;
    disk.watching = false;
    if (disk.check)
        cut_power();
    disk.watching = true;
    if (++disk.steps != disk.failing_step)
        return true;
    errno = EIO;
    return false;
}

ssize_t write(int fd, const void *p, size_t n)
{
    return step(fd) ? syscall(SYS_write, fd, p, n) : -1;
}

ssize_t pwrite(int fd, const void *p, size_t n, off_t at)
{
    return step(fd) ? syscall(SYS_pwrite64, fd, p, n, at) : -1;
}

int unlinkat(int at_fd, const char *path, int flags)
{
    return step(at_fd) ? (int)syscall(SYS_unlinkat, at_fd, path, flags) : -1;
}

int renameat(int from_fd, const char *from, int to_fd, const char *to)
{
    return step(from_fd) ? (int)syscall(SYS_renameat, from_fd, from, to_fd, to) : -1;
}

int fsync(int fd)
{
    struct stat st;
    char path[256];
    if (!disk.watching)
        return 0;
    if (!step(fd))
        return -1;
    assert_true(fstat(fd, &st) == 0 && file_real_path(fd, path, sizeof path));
    if (S_ISREG(st.st_mode)) {
        struct file *f = file_at(arena_printf(&arena, "/proc/self/fd/%d", fd));
        f->synced = content_of(f);
    } else if (str_ends(str_of(path), STR(DISK_KEY_DIR))) {
        for (size_t i = 0; i < NAMES; i++)
            disk.synced_names[i] = file_at(names[i]);
    }
    return 0;
}

static int make_data_dir(const char *name)
{
    const char *path = arena_printf(&arena, "%s/%s", disk.root, name);
    int data_fd, fd;
    assert_int_equal(file_make_dir(FILE_HERE, path, 0700, (uid_t)-1, &data_fd, &err), 0);
    for (int i = 0; i < 2; i++) {
        assert_int_equal(
            file_make_dir(data_fd, i ? "keys" : DISK_KEY_DIR, 0700, (uid_t)-1, &fd, &err), 0);
        close(fd);
    }
    return data_fd;
}

static int store_passphrase(const char *text)
{
    return disk_passphrase_store(disk.data_fd, disk.key,
                                 (struct disk_passphrase){str_of(text), false}, 1, &err);
}

/* A key that the TPM "a" seals, with an encrypted file and the old passphrase. */
static void disk_open(void)
{
    struct disk_key key;
    memset(&disk, 0, sizeof disk);
    strcpy(disk.root, "/dev/shm/keelson-disk-key-XXXXXX");
    assert_non_null(mkdtemp(disk.root));
    disk.data_fd = make_data_dir("data");
    disk.after_cut_fd = make_data_dir("after-cut");
    disk.watching = true;
    assert_int_equal(open_key(disk.data_fd, "a", "", false, &key), 0);
    memcpy(disk.key, key.bytes, sizeof disk.key);
    assert_int_equal(store_passphrase(OLD), 0);
    disk.watching = false;
    assert_int_equal(secret_file_set_key(disk.key, "keys"), 0);
    assert_int_equal(secret_file_write(disk.data_fd, "keys/ca.key", STR("key"), &err), 0);
    assert_int_equal(secret_file_write(disk.after_cut_fd, "keys/ca.key", STR("key"), &err), 0);
}

static void disk_close(void)
{
    const int parent_fd = open("/dev/shm", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    for (const struct file *f = disk.files; f < disk.files + FILES_MAX && f->inode; f++)
        close(f->fd);
    close(disk.data_fd);
    close(disk.after_cut_fd);
    assert_int_equal(path_remove_tree(parent_fd, strrchr(disk.root, '/') + 1), 0);
    close(parent_fd);
}

/* The change is repeated after its failure, as the next boot does, and must then be complete. */
static void sweep(void (*prepare)(void), void (*change)(void), void (*always)(int data_fd),
                  void (*finally)(int data_fd))
{
    int steps = 1;
    for (int failing_step = 1; failing_step <= steps + 1; failing_step++) {
        arena_clear(&arena);
        disk_open();
        disk.watching = true;
        if (prepare)
            prepare();
        disk.check = always;
        disk.steps = 0;
        disk.failing_step = failing_step;
        change();
        steps = disk.steps > steps ? disk.steps : steps;
        disk.failing_step = 0;
        change();
        disk.watching = false;
        cut_power();
        finally(disk.data_fd);
        disk_close();
    }
    assert_true(steps >= 4);
}

/* ---- the changes ---- */

static void change_passphrase(void)
{
    (void)!store_passphrase(NEW);
}

static void either_passphrase_opens(int data_fd)
{
    assert_true(opens(data_fd, NULL, OLD) != opens(data_fd, NULL, NEW));
}

static void only_the_new_passphrase_opens(int data_fd)
{
    assert_true(opens(data_fd, NULL, NEW) && !opens(data_fd, NULL, OLD));
    assert_false(file_exists(data_fd, DISK_PASSPHRASE_FILE ".new"));
}

static void a_new_passphrase_leaves_the_old_or_the_new(void **state)
{
    (void)state;
    sweep(NULL, change_passphrase, either_passphrase_opens, only_the_new_passphrase_opens);
}

static void boot_with_another_tpm(void)
{
    assert_true(opens(disk.data_fd, "b", OLD));
}

static void the_passphrase_and_a_tpm_open(int data_fd)
{
    assert_true(opens(data_fd, NULL, OLD));
    assert_true(opens(data_fd, "a", "") || opens(data_fd, "b", ""));
}

static void only_the_new_tpm_opens(int data_fd)
{
    assert_true(!opens(data_fd, "a", "") && opens(data_fd, "b", ""));
}

static void sealing_to_another_tpm_loses_no_way_in(void **state)
{
    (void)state;
    sweep(NULL, boot_with_another_tpm, the_passphrase_and_a_tpm_open, only_the_new_tpm_opens);
}

static void boot_without_sealing(void)
{
    struct disk_key key;
    assert_int_equal(open_key(disk.data_fd, "a", "", true, &key), 0);
}

static void the_tpm_opens(int data_fd)
{
    assert_true(opens(data_fd, "a", ""));
}

static void the_disk_alone_opens(int data_fd)
{
    assert_true(opens(data_fd, NULL, ""));
}

static void turning_sealing_off_keeps_the_key(void **state)
{
    (void)state;
    sweep(NULL, boot_without_sealing, the_tpm_opens, the_disk_alone_opens);
}

static void boot_with_sealing(void)
{
    assert_true(opens(disk.data_fd, "b", ""));
}

static void the_new_tpm_opens(int data_fd)
{
    assert_true(opens(data_fd, "b", ""));
}

static void the_disk_alone_does_not_open(int data_fd)
{
    assert_false(opens(data_fd, NULL, "") || file_exists(data_fd, DISK_KEY_PLAIN_FILE ".new"));
}

static void the_plain_key_goes_only_once_the_tpm_has_sealed_it(void **state)
{
    (void)state;
    sweep(boot_without_sealing, boot_with_sealing, the_new_tpm_opens, the_disk_alone_does_not_open);
}

/* ---- the key of volumes, for which DISK_KEY_DIR stands in as their directory ---- */

static const uint8_t volume_key[VOLUME_KEY_BYTES] = {7};

static void store_volume_key(bool is_new)
{
    uint8_t record[DISK_PASSPHRASE_RECORD_BYTES];
    CLEANUP_FD const int fd = openat(disk.data_fd, DISK_KEY_DIR, O_RDONLY | O_CLOEXEC);
    assert_true(disk_passphrase_read_record(disk.data_fd, disk.key, record));
    (void)!volume_key_store(fd, volume_key, &(struct volume_key_owner){disk.key, record, is_new},
                            &err);
}

static bool volumes_open(int data_fd, const uint8_t *node_key, const char *passphrase)
{
    const struct volume_key_secrets secrets = {{node_key}, {str_of(passphrase)}};
    uint8_t key[VOLUME_KEY_BYTES];
    CLEANUP_FD const int fd = openat(data_fd, DISK_KEY_DIR, O_RDONLY | O_CLOEXEC);
    if (volume_key_open(fd, &secrets, key, &err) < 0)
        return false;
    assert_memory_equal(key, volume_key, sizeof key);
    return true;
}

static void create_volume_key(void)
{
    store_volume_key(true);
}

static void change_passphrase_of_volumes(void)
{
    change_passphrase();
    store_volume_key(false);
}

static void the_node_and_a_passphrase_open_volumes(int data_fd)
{
    assert_true(volumes_open(data_fd, disk.key, ""));
    assert_true(volumes_open(data_fd, NULL, OLD) || volumes_open(data_fd, NULL, NEW));
}

static void only_the_new_passphrase_opens_volumes(int data_fd)
{
    assert_true(volumes_open(data_fd, NULL, NEW) && !volumes_open(data_fd, NULL, OLD));
    assert_false(file_exists(data_fd, DISK_KEY_DIR "/" VOLUME_KEY_FILE ".new") ||
                 file_exists(data_fd, DISK_KEY_DIR "/" VOLUME_KEY_COPY ".new"));
}

static void volumes_stay_open_while_their_passphrase_changes(void **state)
{
    (void)state;
    sweep(create_volume_key, change_passphrase_of_volumes, the_node_and_a_passphrase_open_volumes,
          only_the_new_passphrase_opens_volumes);
}

int main(void)
{
#define TEST(f) cmocka_unit_test_setup_teardown(f, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(a_new_passphrase_leaves_the_old_or_the_new),
        TEST(sealing_to_another_tpm_loses_no_way_in),
        TEST(turning_sealing_off_keeps_the_key),
        TEST(the_plain_key_goes_only_once_the_tpm_has_sealed_it),
        TEST(volumes_stay_open_while_their_passphrase_changes),
    };
    log_fd = open("/dev/null", O_WRONLY | O_CLOEXEC);
    log_init("test", log_fd, LOG_ERR);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
