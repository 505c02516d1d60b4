/* OCI configurations, as strangers write them. */
#include <stddef.h>
#include <stdint.h>

#include "lib/base/assert.h"
#include "drivers/prepare/prepare.h"
#include "node/oci/reader.h"
#include "node/oci/spec.h"

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n);

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n)
{
    struct arena a CLEANUP_ARENA;
    struct container_spec s;
    struct err err = {0};
    arena_init(&a, 16 * 1024 * 1024);
    if (oci_spec_decode(&a, str_make(p, n), &s, &err) < 0) {
        ASSERT(err.code);
        return 0;
    }
    ASSERT(s.args && s.env && s.mounts && s.masked_paths && s.root_path && s.user.name);
    ASSERT(s.user.uid >= -1 && s.user.uid < INT32_MAX);
    for (size_t i = 0; i < s.mount_count; i++)
        ASSERT(s.mounts[i].destination[0] == '/' && s.mounts[i].options);
    struct oci_reader r = {.a = &a, .err = &err};
    size_t count;
    const struct json *resources = json_path(oci_read_document(&r, str_make(p, n)), "linux.resources");
    const struct container_pair *limits = oci_read_limits(&r, resources, "max", &count);
    for (size_t i = 0; i < count; i++)
        ASSERT(!strchr(limits[i].name, '/') && limits[i].value);
    struct preparation w = {0};
    struct plan plan;
    buf_init(&w.plan, PREPARE_PLAN_BYTES);
    if (prepare_process(&w, &s, &err) == 0 && !w.plan.failed)
        ASSERT(plan_read(&a, buf_str(&w.plan), &plan) != -E_SYNTAX);
    buf_done(&w.plan);
    return 0;
}
