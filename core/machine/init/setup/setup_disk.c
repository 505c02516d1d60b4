/* The setup steps that find the boot disk and mount its state partition. See setup.h. */
#include "drivers/boot/boot_disk.h"
#include "drivers/boot/disk_layout.h"
#include "drivers/boot/efi_boot.h"
#include "drivers/boot/ext4_tools.h"
#include "drivers/boot/state_fs.h"
#include "drivers/boot/system_image.h"
#include "lib/base/log.h"
#include "lib/codec/backup_partition.h"
#include "machine/init/operations/boot_slots.h"
#include "machine/init/setup/setup_int.h"

enum { ARENA_BYTES = 4 << 20 };

/* A failure does not stop the boot: the try is taken again once the state partition is mounted. */
static bool take_try(void)
{
    CLEANUP_ARENA struct arena a;
    struct err why = {0};
    bool on_trial = false;
    arena_init(&a, ARENA_BYTES);
    if (boot_slots_take_try(&a, &on_trial, &why) < 0)
        log_warn("cannot count this boot in the boot slots: %s", why.text);
    return on_trial;
}

int setup_disk(struct setup *s, struct err *err)
{
    char path[BLOCK_PATH];
    uint64_t attributes;
    int rc = boot_disk_find(s->in.path, s->in.on_trial, path, err);
    if (rc < 0 || (rc = disk_layout_prepare(path, &attributes, err)) < 0)
        return rc;
    const struct boot_result r = {
        .in_use = attributes & STATE_ATTRIBUTE_IN_USE,
        .reset = attributes & STATE_ATTRIBUTE_RESET,
        .keep_configuration = attributes & STATE_ATTRIBUTE_KEEP_CONFIGURATION,
        .secure_boot = efi_boot_is_secure(),
        .on_trial = take_try(),
    };
    step_result_put(s->result, &r);
    return 0;
}

int setup_state(struct setup *s, struct err *err)
{
    int rc = state_fs_mount(s->in.directory, s->in.checked, err);
    if (rc == 0 && boot_slots_expect_trial(s->in.directory))
        step_result_put(s->result, &(struct boot_result){.on_trial = true});
    return rc;
}

int setup_check(struct setup *s, struct err *err)
{
    struct boot_result r = {0};
    const bool refuses_writes = ext4_tools_refuses_writes(DEVICE_STATE);
    int rc = refuses_writes ? 0 : state_fs_check(&r.repaired, err);
    if (refuses_writes) {
        r.problem = STR("the disk refuses writes");
        if ((rc = ext4_tools_mount_read_only(DEVICE_STATE, s->in.directory, err)) < 0)
            err_wrap(err, rc, "the disk refuses writes");
    } else if (rc == -E_CORRUPT &&
               ext4_tools_mount_read_only(DEVICE_STATE, s->in.directory, NULL) == 0) {
        r.problem = STR("e2fsck cannot repair the state partition"); /* more runs add damage */
        rc = 0;
    }
    if (rc == 0)
        step_result_put(s->result, &r);
    return rc;
}

/* The mark comes last, because this step runs only until it is set. */
int setup_mark_in_use(struct setup *s, struct err *err)
{
    (void)s;
    const int rc = disk_layout_remove_backup(err);
    return rc < 0 ? rc : disk_layout_change_attributes(STATE_ATTRIBUTE_IN_USE, 0, err);
}

int setup_open_backup(struct setup *s, struct err *err)
{
    int fd;
    if (!cstr_eq(s->in.path, BACKUP_PARTITION))
        return setup_open_esp(s, err);
    const int rc = disk_layout_open_backup(&fd, err);
    if (rc == 0)
        imsg_put_fd(s->result, fd); /* lives until this process ends */
    return rc;
}

int setup_boot_partition(struct setup *s, struct err *err)
{
    (void)s;
    return disk_layout_add_boot_partition(SYSTEM_DIR "/share/boot.fat", err);
}
