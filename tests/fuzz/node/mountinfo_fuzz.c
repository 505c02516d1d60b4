/* A line of the mount table, in which pods choose the paths and sources. */
#include "kernel-glue/abi/mountinfo.h"
#include "lib/base/assert.h"

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n);

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n)
{
    CLEANUP_ARENA struct arena a;
    struct mountinfo_entry e;
    arena_init(&a, 1 << 24);
    if (mountinfo_parse(&a, str_make(p, n), &e) == 0)
        ASSERT(strlen(e.device) + strlen(e.point) + strlen(e.type) + strlen(e.source) < n);
    return 0;
}
