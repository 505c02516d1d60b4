/* See machine.h. */
#include "machine/init/operations/machine.h"

#include <sys/stat.h>

#include "drivers/boot/disk_layout.h"
#include "drivers/host/faults.h"
#include "drivers/host/inventory.h"
#include "kernel-glue/boot/clock.h"
#include "lib/codec/time.h"
#include "lib/port/file.h"
#include "machine/init/operations/rescue_disk.h"
#include "machine/init/setup/setup_int.h"

int operation_hardware(struct operation_call *call, struct err *err)
{
    struct arena *a = call->arena;
    struct stat data;
    char boot_time[TIME_TEXT];
    if (stat(call->data_dir, &data) < 0)
        return err_set_errno(err, "%s", call->data_dir);
    time_format(clock_boot_time_s() * 1000000, boot_time);
    json_set_cstr(a, call->result, "bootTime", boot_time);
    json_set(a, call->result, "hardware", inventory_hardware(a, ""));
    json_set(a, call->result, "disks", inventory_disks(a, "", data.st_dev));
    json_set(a, call->result, "interfaces", inventory_interfaces(a, ""));
    json_set_bool(a, call->result, "clockSynchronized", clock_is_synchronized());
    json_set_bool(a, call->result, "hasSensors", inventory_has_sensors(a, ""));
    json_set_i64(
        a, call->result, "faultsFingerprint",
        faults_fingerprint(&(struct faults){.arena = a, .root = "", .data_dir = call->data_dir}));
    return 0;
}

int operation_install_hardware(struct operation_call *call, struct err *err)
{
    const int rc = operation_hardware(call, err);
    if (rc < 0)
        return rc;
    json_set_bool(call->arena, json_get(call->result, "hardware"), "tpm",
                  file_exists(FILE_HERE, "/dev/tpmrm0"));
    const char *rescue_disk = rescue_disk_path(call->arena);
    if (rescue_disk)
        json_set_cstr(call->arena, call->result, "rescueDisk", rescue_disk);
    return setup_install_list_disks(call->arena, call->result, err);
}

int operation_temperatures(struct operation_call *call, struct err *err)
{
    (void)err;
    json_set(call->arena, call->result, "temperatures", inventory_temperatures(call->arena, ""));
    return 0;
}

int operation_shut_down(struct operation_call *call, struct err *err)
{
    (void)call;
    (void)err;
    return 0;
}

int operation_reset(struct operation_call *call, struct err *err)
{
    bool keep = json_path_bool(call->arguments, "keepConfiguration", false);
    if (!file_exists(FILE_HERE, "/dev/keelson"))
        return 0; /* without a disk, the restart erases everything */
    return disk_layout_change_attributes(STATE_ATTRIBUTE_RESET |
                                             (keep ? STATE_ATTRIBUTE_KEEP_CONFIGURATION : 0),
                                         STATE_ATTRIBUTE_KEEP_CONFIGURATION, err);
}
