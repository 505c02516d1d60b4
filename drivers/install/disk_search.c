/* See disk_search.h. */
#include "drivers/install/disk_search.h"

#include <unistd.h>

#include "drivers/boot/device_links.h"
#include "drivers/boot/sysfs.h"
#include "drivers/host/inventory.h"
#include "lib/base/log.h"

enum { SETTLE_S = 5, SETTLE_ROUNDS_MAX = 24 };

void disk_search_settle(struct arena *a)
{
    const struct json *before = NULL, *now = inventory_disks(a, "", 0);
    for (int round = 0; round < SETTLE_ROUNDS_MAX && (!before || !json_equal(before, now));
         round++) {
        sleep(SETTLE_S);
        before = now;
        now = inventory_disks(a, "", 0);
    }
}

void disk_search_resolve(struct arena *a, char *path, size_t size)
{
    if (str_starts(str_of(path), STR("/dev/disk/")) && device_links_update(NULL) < 0)
        log_warn("some links in /dev/disk are missing");
    const char *const *resolved = sysfs_list(a, path);
    if (path[0] && resolved[0] && !resolved[1] && !str_copy(path, size, str_of(resolved[0])))
        path[0] = 0;
}

const char *const *disk_search_list(struct arena *a)
{
    const struct json *disks = inventory_disks(a, "", 0);
    const char **paths = arena_zalloc(a, (json_count(disks) + 1) * sizeof *paths);
    size_t count = 0;
    for (const struct json *d = json_first(disks); d && paths; d = d->next)
        paths[count++] = arena_printf(a, "/dev/%s", json_path_cstr(d, "name"));
    return a->failed ? NULL : paths;
}
