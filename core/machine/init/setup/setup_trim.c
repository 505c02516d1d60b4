/* The setup step that tells the node's own disks once a week which blocks are free. See setup.h. */
#include <time.h>

#include "drivers/boot/sysfs.h"
#include "kernel-glue/boot/disks.h"
#include "lib/base/log.h"
#include "lib/port/file.h"
#include "machine/init/operations/data_disks_int.h"
#include "machine/init/setup/setup_int.h"

enum { INTERVAL_S = 7 * 24 * 3600, ARENA_BYTES = 1 << 20 };

static void trim(const char *mount_point)
{
    log_info("%s %s", mount_point,
             disks_discard_free_space(mount_point) ? "is trimmed" : "cannot be trimmed");
}

/* A file has the time of the last attempt, so one that hangs is not repeated at each boot. */
int setup_trim(struct setup *s, struct err *err)
{
    CLEANUP_ARENA struct arena a;
    arena_init(&a, ARENA_BYTES);
    const char *stamp = arena_printf(&a, "%s/trimmed", s->in.directory);
    const char *data_disks = arena_printf(&a, "%s/" DATA_DISKS_DIR "/*", s->in.directory);
    if (!stamp || !data_disks)
        return err_set(err, E_NOMEM, "out of memory");
    const bool first = !file_exists(FILE_HERE, stamp);
    const int64_t age_s = time(NULL) - file_time(FILE_HERE, stamp);
    if (!first && age_s > -INTERVAL_S && age_s < INTERVAL_S)
        return 0;
    const int rc = file_write_atomic(FILE_HERE, stamp, STR(""), 0600, err);
    if (rc < 0 || first)
        return rc;
    trim(s->in.directory);
    for (const char *const *dir = sysfs_list(&a, data_disks); *dir; dir++)
        if (data_disk_is_mounted(*dir))
            trim(*dir);
    return 0;
}
