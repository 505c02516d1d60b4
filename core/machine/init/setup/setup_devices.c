/* The setup steps that configure the kernel, load its modules and name devices. See setup.h. */
#include "drivers/boot/device_access.h"
#include "drivers/boot/device_links.h"
#include "drivers/boot/efi_boot.h"
#include "drivers/boot/kernel_settings.h"
#include "drivers/boot/modules.h"
#include "drivers/boot/sysfs.h"
#include "drivers/boot/system_image.h"
#include "drivers/boot/unbound_devices.h"
#include "kernel-glue/boot/early.h"
#include "kernel-glue/boot/machine.h"
#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "lib/port/file.h"
#include "machine/init/setup/setup_int.h"

enum { ARENA_BYTES = 8 << 20, LIST_BYTES = 4096 };

/* A press before this is lost, so it must not wait for a step with a low priority. */
static void load_power_button(void)
{
    static const char *const names[] = {"button", NULL};
    struct err why = {0};
    if (modules_load(names, &why) < 0)
        log_info("no ACPI power button");
}

int setup_nics(struct setup *s, struct err *err)
{
    CLEANUP_ARENA struct arena a;
    int rc = 0;
    (void)s;
    load_power_button();
    arena_init(&a, ARENA_BYTES);
    for (const char *const *dir = sysfs_list(&a, "/sys/bus/pci/devices/*"); rc == 0 && *dir; dir++)
        if (str_starts(str_of(sysfs_text(&a, *dir, "class")), STR(PCI_CLASS_ETHERNET)))
            rc = modules_load_for_pci_device(*dir, err);
    machine_cards_up();
    return rc;
}

/* The kernel would ask for each of these while the runtime waits, and get the system image's copy,
 * which it has to decompress and verify. */
int setup_pod_modules(struct setup *s, struct err *err)
{
    static const char *const names[] = {"bridge",
                                        "nf_tables",
                                        "nft_chain_nat",
                                        "nft_masq",
                                        "nft_nat",
                                        "nft_numgen",
                                        "nft_reject_ipv4",
                                        "nft_fib_ipv4",
                                        "nft_meta_bridge",
                                        "veth",
                                        "overlay",
                                        "nft_ct",
                                        "nf_conntrack_netlink",
                                        NULL};
    (void)s;
    int rc = modules_load(names, err);
    early_limits(); /* some settings exist only with their module */
    return rc;
}

int setup_system(struct setup *s, struct err *err)
{
    struct err why = {0};
    int rc = s->in.directory ? system_image_mount(s->in.directory, err) : 0;
    if (rc == 0 && efi_boot_is_secure())
        rc = system_image_verify(err);
    if (modules_create_static_nodes(&why) < 0)
        log_warn("%s", why.text);
    if (kernel_settings_note_early_modules(&why) < 0)
        log_warn("%s", why.text);
    if (system_image_protect_root(&why) < 0)
        log_err("%s", why.text);
    return rc;
}

int setup_kernel(struct setup *s, struct err *err)
{
    CLEANUP_ARENA struct arena a;
    struct json *settings;
    arena_init(&a, ARENA_BYTES);
    const int rc = json_parse(&a, str_of(s->in.settings), NULL, &settings, err);
    return rc < 0 ? rc : kernel_settings_apply(&a, json_get(settings, "kernel"), err);
}

/* This driver belongs to no device, and can only be /dev/watchdog. */
static void load_ipmi_watchdog(void)
{
    static const char *const names[] = {"ipmi_watchdog", NULL};
    struct err why = {0};
    if (file_exists(FILE_HERE, "/sys/bus/platform/devices/ipmi_bmc.0") &&
        !file_exists(FILE_HERE, "/dev/watchdog") && modules_load(names, &why) < 0)
        log_warn("no IPMI watchdog: %s", why.text);
}

/* No device requests this driver. It needs a disk with the ATA Information page. */
static void load_drivetemp(void)
{
    static const char *const names[] = {"drivetemp", NULL};
    CLEANUP_ARENA struct arena a;
    struct err why = {0};
    arena_init(&a, ARENA_BYTES);
    if (*sysfs_list(&a, "/sys/bus/scsi/devices/*/vpd_pg89") && !modules_is_loaded(names[0]) &&
        modules_load(names, &why) < 0)
        log_warn("no temperatures of SATA disks: %s", why.text);
}

int setup_modules(struct setup *s, struct err *err)
{
    CLEANUP_BUF struct buf without;
    buf_init(&without, LIST_BYTES);
    int rc = modules_load_for_all_devices(err);
    load_ipmi_watchdog();
    load_drivetemp();
    unbound_devices_explain("", true, &without);
    step_result_put(s->result, &(struct boot_result){.problem = buf_str(&without)});
    return rc;
}

static bool has_volume(const char *label)
{
    char path[64];
    STR_MUST_FORMAT(path, sizeof path, "/dev/disk/by-label/%s", label);
    return file_exists(FILE_HERE, path);
}

int setup_links(struct setup *s, struct err *err)
{
    device_access_update();
    int rc = device_links_update(err);
    struct boot_result result = {.has_nocloud = has_volume("cidata") || has_volume("CIDATA")};
    if (has_volume("config-2") || has_volume("CONFIG-2"))
        result.problem = STR("config-2");
    else if (has_volume("CONTEXT"))
        result.problem = STR("CONTEXT");
    step_result_put(s->result, &result);
    return rc;
}
