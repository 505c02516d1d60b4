/* See crash_record.h. */
#include "drivers/boot/crash_record.h"

#include <stdlib.h>
#include <unistd.h>

#include "drivers/boot/efi_boot.h"
#include "drivers/boot/sysfs.h"
#include "drivers/boot/tool.h"
#include "kernel-glue/boot/disks.h"
#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/fault_text.h"
#include "lib/port/file.h"

#define STORED_PANICS "/state/journal/boot-*.panic" /* see kube/logs/log_files.h */

enum { ARENA_BYTES = 1 << 20, RECORD_BYTES = 256 << 10, REASON_BYTES = 200 };
enum { WATCHDOG_CAUSED_RESET = 0x20 }; /* WDIOF_CARDRESET */

/* Not through modules_load, which takes no parameters and honours the blacklist. */
static int load(const char *module, const char *parameter, struct err *err)
{
    const char *const argv[] = {"/sbin/modprobe", module, parameter, NULL};
    if (!file_exists(FILE_HERE, "/proc/modules"))
        return 0;
    return tool_run_logged(argv, err) == 0 ? 0 : -E_IO;
}

static void load_efi_store(void)
{
    struct err err = {0};
    if (load("efi-pstore", NULL, &err) < 0)
        log_info("kernel panics are not stored in EFI variables: %s", err.text);
}

/* A machine that panics in every boot would otherwise fill its firmware's storage. */
int crash_record_start(struct err *err)
{
    if (!file_exists(FILE_HERE, "/sys/firmware/efi") || efi_boot_has_crash_dump())
        return 0;
    return load("efi-pstore", NULL, err);
}

/* It stays mounted, because another process may be reading it. */
int crash_record_mount(struct err *err)
{
    load_efi_store();
    int rc = disks_mount("pstore", "pstore", CRASH_RECORD_DIR, false, NULL, err);
    return rc == -E_BUSY ? 0 : rc;
}

int crash_record_prepare(struct err *err)
{
    int rc = load("softdog", "soft_panic=1", err);
    load_efi_store();
    return rc;
}

static void read_panic(const char *path, char reason[REASON_BYTES])
{
    CLEANUP_FREE char *text = mem_alloc(RECORD_BYTES);
    struct str line, why;
    size_t n;
    if (!text || file_read(FILE_HERE, path, text, RECORD_BYTES, &n, NULL) < 0)
        return;
    if (fault_text_panic(str_make(text, n), &line, &why))
        str_shorten(reason, REASON_BYTES, why);
}

/* A record is stored with the log before it is removed, so in this order none is missed. */
static void find_panic(struct arena *a, int64_t since_s, char reason[REASON_BYTES])
{
    struct err err = {0};
    if (crash_record_mount(&err) < 0)
        log_info("%s", err.text);
    for (const char *const *path = sysfs_list(a, CRASH_RECORD_DIR "/dmesg-*"); *path; path++)
        if (str_starts(str_of(sysfs_name(*path)), STR("dmesg-efi")) ||
            file_time(FILE_HERE, *path) >= since_s)
            read_panic(*path, reason);
    for (const char *const *path = sysfs_list(a, STORED_PANICS); *path && !reason[0]; path++)
        if (file_time(FILE_HERE, *path) >= since_s)
            read_panic(*path, reason);
}

bool crash_record_has_watchdog_reset(void)
{
    CLEANUP_ARENA struct arena a;
    arena_init(&a, ARENA_BYTES);
    for (const char *const *dir = sysfs_list(&a, "/sys/class/watchdog/*"); *dir; dir++)
        if (strtoul(sysfs_text(&a, *dir, "bootstatus"), NULL, 0) & WATCHDOG_CAUSED_RESET)
            return true;
    return false;
}

void crash_record_find(int64_t since_s, struct buf *out)
{
    CLEANUP_ARENA struct arena a;
    char reason[REASON_BYTES] = "";
    arena_init(&a, ARENA_BYTES);
    find_panic(&a, since_s, reason);
    if (strstr(reason, "Software Watchdog"))
        buf_puts(out, "the node hung, and the software watchdog restarted it");
    else if (reason[0])
        buf_printf(out, "kernel panic: %s", reason);
    else if (crash_record_has_watchdog_reset())
        buf_puts(out, "the node hung, and the hardware watchdog restarted it");
}
