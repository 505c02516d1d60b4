/* Applies SMALL_THRESHOLDS_FILE of guest.h, through the linker's --wrap. */
#include <unistd.h>

#include "cmd/main/control/standby.h"
#include "tests/sim/world/guest.h"

enum { KIB = 1024 };

typeof(standby_new) __real_standby_new, __wrap_standby_new;
typeof(store_open) __real_store_open, __wrap_store_open;

int __wrap_standby_new(const struct standby_options *o, struct standby **ret_standby,
                       struct err *err)
{
    struct standby_options changed = *o;
    if (access(SMALL_THRESHOLDS_FILE, F_OK) == 0)
        changed.min_pods = 4;
    return __real_standby_new(&changed, ret_standby, err);
}

int __wrap_store_open(const struct store_options *o, struct store **ret_store, struct err *err)
{
    struct store_options changed = *o;
    if (access(SMALL_THRESHOLDS_FILE, F_OK) == 0) {
        changed.packing.from_bytes = 256 * KIB;
        changed.snapshot_after_bytes = 512 * KIB;
        changed.segment_bytes = 1024 * KIB;
    }
    return __real_store_open(&changed, ret_store, err);
}
