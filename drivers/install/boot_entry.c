/* See boot_entry.h, and Documentation/filesystems/efivarfs.rst of Linux. */
#include "drivers/install/boot_entry.h"

#include <fcntl.h>
#include <unistd.h>

#include "drivers/boot/sysfs.h"
#include "drivers/install/tree_copy.h"
#include "kernel-glue/boot/disks.h"
#include "lib/base/arch.h"
#include "lib/base/buf.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/little_endian.h"
#include "lib/port/file.h"

#define VARIABLES "/run/keelson-install/efivars"
#define GLOBAL    "-8be4df61-93ca-11d2-aa0d-00e098032b8c"
#define SYSTEMD   "-4a67b082-0a4c-41cf-b6c7-440b29bb8c4f"
#define TITLE     "Keelson"
#define LOADER    "\\EFI\\BOOT\\" ARCH_EFI_LOADER

enum { ARENA_BYTES = 4 << 20, VARIABLE_BYTES = 4096, ENTRIES_MAX = 256, NAME_BYTES = 64 };
enum { ATTRIBUTE_BYTES = 4, PERSISTENT_AND_ACCESSIBLE = 7, OPTION_ACTIVE = 1, TITLE_AT = 6 };
enum { PARTITION_NODE_BYTES = 42, FILE_NODE_BYTES = 4 + 2 * sizeof LOADER, END_NODE_BYTES = 4 };
enum { NODE_PARTITION = 0x0104, NODE_FILE = 0x0404, NODE_END = 0xff7f, GPT_WITH_GUID = 0x0202 };

static void put_number(struct buf *out, int bytes, uint64_t value)
{
    uint8_t p[8];
    le_put(p, bytes, value);
    buf_append(out, p, (size_t)bytes);
}

static void put_utf16(struct buf *out, const char *text)
{
    do
        put_number(out, 2, (uint8_t)*text);
    while (*text++);
}

static void put_option(struct buf *out, unsigned number, const struct gpt_partition *esp)
{
    put_number(out, 4, OPTION_ACTIVE);
    put_number(out, 2, PARTITION_NODE_BYTES + FILE_NODE_BYTES + END_NODE_BYTES);
    put_utf16(out, TITLE);
    put_number(out, 2, NODE_PARTITION);
    put_number(out, 2, PARTITION_NODE_BYTES);
    put_number(out, 4, number);
    put_number(out, 8, esp->first);
    put_number(out, 8, esp->last - esp->first + 1);
    buf_append(out, esp->guid, GPT_GUID);
    put_number(out, 2, GPT_WITH_GUID);
    put_number(out, 2, NODE_FILE);
    put_number(out, 2, FILE_NODE_BYTES);
    put_utf16(out, LOADER);
    put_number(out, 2, NODE_END);
    put_number(out, 2, END_NODE_BYTES);
}

static struct str get(struct arena *a, const char *name)
{
    struct str s = sysfs_bytes(a, VARIABLES, name);
    return s.n > ATTRIBUTE_BYTES ? str_make(s.p + ATTRIBUTE_BYTES, s.n - ATTRIBUTE_BYTES) : STR("");
}

static int set(struct arena *a, const char *name, struct str value, struct err *err)
{
    CLEANUP_BUF struct buf content;
    char path[sizeof VARIABLES + NAME_BYTES];
    buf_init(&content, ATTRIBUTE_BYTES + VARIABLE_BYTES);
    put_number(&content, ATTRIBUTE_BYTES, PERSISTENT_AND_ACCESSIBLE);
    buf_append_str(&content, value);
    if (content.failed || a->failed || !value.n)
        return err_set(err, E_NOMEM, "out of memory");
    if (str_eq(get(a, name), value))
        return 0;
    STR_MUST_FORMAT(path, sizeof path, VARIABLES "/%s", name);
    disks_clear_immutable(path);
    int fd = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0644), rc = 0;
    if (fd < 0 || write(fd, content.data, buf_len(&content)) != (ssize_t)buf_len(&content))
        rc =
            err_set_errno(err, "cannot write the EFI variable %.*s", (int)strcspn(name, "-"), name);
    if (fd >= 0)
        close(fd);
    return rc;
}

static const char *entry_name(int entry, char ret_name[NAME_BYTES])
{
    STR_MUST_FORMAT(ret_name, NAME_BYTES, "Boot%04X" GLOBAL, (unsigned)entry);
    return ret_name;
}

/* That of an earlier installation, else the first that is unused; -1: none. */
static int choose_entry(struct arena *a, struct str option)
{
    char name[NAME_BYTES];
    int unused = -1;
    for (int entry = 0; entry < ENTRIES_MAX; entry++) {
        struct str other = get(a, entry_name(entry, name));
        if (other.n >= TITLE_AT + 2 * sizeof TITLE &&
            memcmp(other.p + TITLE_AT, option.p + TITLE_AT, 2 * sizeof TITLE) == 0)
            return entry;
        if (!other.n && unused < 0)
            unused = entry;
    }
    return unused;
}

static int write_variables(struct str option, struct err *err)
{
    CLEANUP_ARENA struct arena a;
    CLEANUP_BUF struct buf order;
    char name[NAME_BYTES];
    arena_init(&a, ARENA_BYTES);
    buf_init(&order, VARIABLE_BYTES);
    int entry = choose_entry(&a, option);
    if (entry < 0)
        return err_set(err, E_NO_SPACE, "the firmware has no unused boot entry");
    struct str old = get(&a, "BootOrder" GLOBAL);
    put_number(&order, 2, (uint64_t)entry);
    for (size_t at = 0; at + 2 <= old.n; at += 2)
        if (le_get((const uint8_t *)old.p + at, 2) != (uint64_t)entry)
            buf_append(&order, old.p + at, 2);
    if (order.failed)
        return err_set(err, E_NOMEM, "out of memory");
    int rc = set(&a, entry_name(entry, name), option, err);
    if (rc == 0)
        rc = set(&a, "BootNext" GLOBAL, str_make(order.data, 2), err);
    return rc < 0 ? rc : set(&a, "BootOrder" GLOBAL, buf_str(&order), err);
}

static int mount_variables(struct err *err)
{
    if (!file_exists(FILE_HERE, "/sys/firmware/efi/efivars"))
        return err_set(err, E_UNSUPPORTED, "the machine has no EFI variables");
    return tree_mount("efivarfs", "efivarfs", VARIABLES, false, err);
}

int boot_entry_select(unsigned number, const struct gpt_partition *esp, struct err *err)
{
    CLEANUP_BUF struct buf option;
    buf_init(&option, VARIABLE_BYTES);
    put_option(&option, number, esp);
    if (option.failed)
        return err_set(err, E_NOMEM, "out of memory");
    int rc = mount_variables(err);
    return rc < 0 ? rc : tree_unmount(VARIABLES, write_variables(buf_str(&option), err), err);
}

static int set_text(struct arena *a, const char *name, const char *text, struct err *err)
{
    CLEANUP_BUF struct buf value;
    char path[sizeof VARIABLES + NAME_BYTES];
    buf_init(&value, VARIABLE_BYTES);
    put_utf16(&value, text);
    if (text[0])
        return set(a, name, buf_str(&value), err);
    STR_MUST_FORMAT(path, sizeof path, VARIABLES "/%s", name);
    if (!file_exists(FILE_HERE, path))
        return 0;
    disks_clear_immutable(path);
    const int rc = file_remove(FILE_HERE, path);
    return rc < 0 ? err_set(err, -rc, "cannot remove the EFI variable %.*s: %s",
                            (int)strcspn(name, "-"), name, err_text(rc))
                  : 0;
}

/* An ISO that stays first in the boot order starts the installer's entry through BootNext. Its own
 * systemd-boot would consume LoaderEntryOneShot, so the next boot must skip it. */
static int skip_installer(struct arena *a, struct err *err)
{
    CLEANUP_BUF struct buf title;
    buf_init(&title, NAME_BYTES);
    char name[NAME_BYTES];
    const struct str current = get(a, "BootCurrent" GLOBAL);
    if (current.n != 2)
        return 0;
    const struct str option = get(a, entry_name((int)le_get((const uint8_t *)current.p, 2), name));
    put_utf16(&title, TITLE);
    return str_find(option, buf_str(&title)) == TITLE_AT ? set(a, "BootNext" GLOBAL, current, err)
                                                         : 0;
}

int boot_entry_choose(const char *once, const char *afterwards, struct err *err)
{
    CLEANUP_ARENA struct arena a;
    arena_init(&a, ARENA_BYTES);
    int rc = mount_variables(err);
    if (rc < 0)
        return rc;
    rc = once[0] ? skip_installer(&a, err) : 0;
    if (rc == 0 && (rc = set_text(&a, "LoaderEntryOneShot" SYSTEMD, once, err)) == 0)
        rc = set_text(&a, "LoaderEntryDefault" SYSTEMD, afterwards, err);
    return tree_unmount(VARIABLES, rc, err);
}
