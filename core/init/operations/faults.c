/* Observes the machine's faults. See machine.h. */
#include "drivers/host/faults.h"

#include "config/config.h"
#include "init/operations/data_disks_int.h"
#include "init/operations/machine.h"
#include "port/findings.h"

static void observe_data_disks(const struct operation_call *call, const struct faults *f,
                               const struct json *settings, int64_t scan)
{
    for (const struct json *d = json_first(json_path(settings, "storage.data_disks")); d;
         d = d->next) {
        const char *directory =
            call->appliance
                ? arena_printf(call->arena, "%s/" DATA_DISKS_DIR "/%s", call->data_dir, d->key.p)
                : json_path_cstr(d, "mount_point");
        if (!directory || !directory[0] || !data_disk_is_mounted(directory))
            continue;
        if (scan == FINDINGS_SCAN_ERRORS)
            faults_observe_ext4_errors(f, directory, d->key.p, call->appliance);
        else
            faults_observe_repair(f, directory, d->key.p);
    }
}

int operation_faults(struct operation_call *call, struct err *err)
{
    const struct faults f = {call->arena, "", call->data_dir,
                             json_array_at(call->arena, call->result, "observations")};
    const int64_t scan = json_path_i64(call->arguments, "scan", -1);
    const struct json *settings;
    const int rc = config_settings(call->arena, call->settings, &settings, err);
    if (rc < 0)
        return rc;
    switch (scan) {
    case FINDINGS_SCAN_ERRORS:
        faults_observe_io_errors(&f);
        faults_observe_panic(&f);
        faults_observe_ext4_errors(&f, call->data_dir, NULL, call->appliance);
        observe_data_disks(call, &f, settings, scan);
        return 0;
    case FINDINGS_SCAN_STATE_REPAIRS:
        faults_observe_repair(&f, call->data_dir, NULL);
        return 0;
    case FINDINGS_SCAN_DATA_DISK_REPAIRS:
        observe_data_disks(call, &f, settings, scan);
        return 0;
    case FINDINGS_SCAN_SMART:
        faults_observe_smart(&f);
        return 0;
    default:
        return err_set(err, E_INVALID, "no such scan");
    }
}
