/* See lib/port/machine_size.h. */
#include "lib/port/machine_size.h"

#include <unistd.h>

static uint64_t value_or_zero(int name)
{
    const long value = sysconf(name);
    return value > 0 ? (uint64_t)value : 0;
}

struct machine_size machine_size_read(void)
{
    const uint64_t memory_bytes = value_or_zero(_SC_PHYS_PAGES) * value_or_zero(_SC_PAGESIZE);
    return (struct machine_size){(unsigned)value_or_zero(_SC_NPROCESSORS_ONLN), memory_bytes};
}
