/* Observes the machine's faults. See machine.h. */
#include "drivers/host/faults.h"

#include "lib/port/findings.h"
#include "machine/config/config.h"
#include "machine/init/operations/data_disks_int.h"
#include "machine/init/operations/machine.h"

enum { PROBE_MS = 240 * 1000 }; /* within the limit of the operation */

/* {NAME: DIRECTORY} */
static const struct json *mounted_data_disks(const struct operation_call *call,
                                             const struct json *settings)
{
    struct json *mounted = json_new(call->arena, JSON_OBJECT);
    for (const struct json *d = json_first(json_path(settings, "storage.data_disks")); d;
         d = d->next) {
        const char *directory =
            call->appliance
                ? arena_printf(call->arena, "%s/" DATA_DISKS_DIR "/%s", call->data_dir, d->key.p)
                : json_path_cstr(d, "mount_point");
        if (directory && directory[0] && data_disk_is_mounted(directory))
            json_set_cstr(call->arena, mounted, d->key.p, directory);
    }
    return mounted;
}

int operation_faults(struct operation_call *call, struct err *err)
{
    const struct faults f = {call->arena, "", call->data_dir,
                             json_array_at(call->arena, call->result, "observations"), PROBE_MS};
    const int64_t scan = json_path_i64(call->arguments, "scan", -1);
    const struct json *settings;
    const int rc = config_settings(call->arena, call->settings, &settings, err);
    if (rc < 0)
        return rc;
    switch (scan) {
    case FINDINGS_SCAN_ERRORS:
        faults_observe_kernel_log(&f);
        faults_observe_shutdown(&f, str_is(json_path_str(settings, "node.power_loss"), "note"));
        faults_observe_panic(&f);
        faults_observe_ext4_errors(&f, call->data_dir, NULL, call->appliance);
        for (const struct json *d = json_first(mounted_data_disks(call, settings)); d; d = d->next)
            faults_observe_ext4_errors(&f, json_cstr(d), d->key.p, call->appliance);
        return 0;
    case FINDINGS_SCAN_STATE_REPAIRS:
        faults_observe_repair(&f, call->data_dir, NULL);
        return 0;
    case FINDINGS_SCAN_DATA_DISK_REPAIRS:
        json_set_bool(call->arena, call->result, "incomplete",
                      !faults_observe_data_disk_repairs(&f, mounted_data_disks(call, settings)));
        return 0;
    case FINDINGS_SCAN_SMART:
        json_set_bool(call->arena, call->result, "incomplete", !faults_observe_smart(&f));
        return 0;
    default:
        return err_set(err, E_INVALID, "no such scan");
    }
}
