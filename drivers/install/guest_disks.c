/* See guest_disks.h. The registers are those of Serial ATA AHCI 1.3.1, chapter 3. */
#include "drivers/install/guest_disks.h"

#include <fcntl.h>
#include <sys/mman.h>
#include <unistd.h>

#include "drivers/boot/disk_layout.h"
#include "drivers/boot/modules.h"
#include "drivers/boot/sysfs.h"
#include "lib/base/arch.h"
#include "lib/port/file.h"

#define PCI_CLASS_AHCI "0x010601"

enum { ARENA_BYTES = 8 << 20, CPUID_HYPERVISOR_BIT = 31, PAGE_BYTES = 4096 };
enum { PORTS_IMPLEMENTED = 0x0c, PORT_STATUS = 0x128, PORT_BYTES = 0x80, DEVICE_DETECTED = 0xf };

#if defined(__x86_64__)
#include <cpuid.h>

static bool may_be_guest(void)
{
    unsigned eax, ebx, ecx, edx;
    return __get_cpuid(1, &eax, &ebx, &ecx, &edx) && (ecx >> CPUID_HYPERVISOR_BIT);
}
#else
/* An arm64 CPU does not tell. */
static bool may_be_guest(void)
{
    return true;
}
#endif

static const char *below(struct arena *a, const char *dir, const char *name)
{
    const char *path = arena_printf(a, "%s/%s", dir, name);
    return path ? path : "";
}

/* Many virtual machines have an AHCI controller that nothing is attached to, and its driver takes
 * longer to find that out than all the rest. On arm64, reading a device that is off can be fatal.
 */
static bool is_empty_ahci(struct arena *a, const char *dir)
{
    int fd = !ARCH_IS_ARM64 && cstr_eq(sysfs_text(a, dir, "class"), PCI_CLASS_AHCI)
                 ? open(below(a, dir, "resource5"), O_RDONLY | O_CLOEXEC)
                 : -1;
    if (fd < 0)
        return false;
    void *page = mmap(NULL, PAGE_BYTES, PROT_READ, MAP_SHARED, fd, 0);
    close(fd);
    if (page == MAP_FAILED)
        return false;
    const volatile uint32_t *registers = page;
    uint32_t ports = registers[PORTS_IMPLEMENTED / 4];
    bool empty = ports != 0;
    for (unsigned at = PORT_STATUS; ports && empty; ports >>= 1, at += PORT_BYTES)
        empty = !(ports & 1) || (at < PAGE_BYTES && !(registers[at / 4] & DEVICE_DETECTED));
    munmap(page, PAGE_BYTES);
    return empty;
}

static bool has_driver(struct arena *a, const char *dir)
{
    const char *virtio = *sysfs_list(a, below(a, dir, "virtio*"));
    return file_exists(FILE_HERE, below(a, virtio ? virtio : dir, "driver"));
}

int guest_disks_load_drivers(struct err *err)
{
    static const char *const disk[] = {"sd_mod", NULL}, *const cd[] = {"sr_mod", NULL};
    CLEANUP_ARENA struct arena a;
    int rc = 0;
    arena_init(&a, ARENA_BYTES);
    if (!may_be_guest())
        return 0;
    for (const char *const *dir = sysfs_list(&a, "/sys/bus/pci/devices/*"); *dir && rc == 0; dir++)
        if (str_starts(str_of(sysfs_text(&a, *dir, "class")), STR(PCI_CLASS_STORAGE)) &&
            !has_driver(&a, *dir) && !is_empty_ahci(&a, *dir))
            rc = modules_load_for_pci_device(*dir, err);
    for (const char *const *dir = sysfs_list(&a, "/sys/bus/scsi/devices/*:*:*:*"); *dir && rc == 0;
         dir++) {
        const char *type = has_driver(&a, *dir) ? "" : sysfs_text(&a, *dir, "type");
        if (cstr_eq(type, "0") || cstr_eq(type, "5"))
            rc = modules_load(cstr_eq(type, "0") ? disk : cd, err);
    }
    return rc;
}

const char *const *guest_disks_list(struct arena *a)
{
    static const char *const none[] = {NULL};
    const char *boot = *sysfs_list(a, DEVICE_DISK);
    const char *own = arena_printf(a, "/%s/", boot ? sysfs_name(boot) : "");
    const char *const *dirs = sysfs_list(a, "/sys/class/block/*");
    size_t count = 0;
    while (dirs[count])
        count++;
    const char **paths = arena_zalloc(a, (count + 1) * sizeof *paths);
    if (!own || !paths)
        return none;
    for (count = 0; *dirs; dirs++)
        if (!strstr(*dirs, "/virtual/block/") && !strstr(below(a, *dirs, ""), own))
            paths[count++] = below(a, "/dev", sysfs_name(*dirs));
    return paths;
}

struct str guest_disks_read_head(const char *path, char *p, size_t n)
{
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    ssize_t got = fd < 0 ? 0 : read(fd, p, n);
    if (fd >= 0)
        close(fd);
    return str_make(p, got > 0 ? (size_t)got : 0);
}
