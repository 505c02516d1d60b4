/* A release's manifest, a version, or the name of a slot's file. */
#include "lib/base/assert.h"
#include "machine/boot_slots/slots.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_round_trip(const struct release_manifest *m)
{
    CLEANUP_BUF struct buf text;
    struct release_manifest again;
    buf_init(&text, RELEASE_MANIFEST_MAX_BYTES);
    release_manifest_write(m, &text);
    ASSERT(release_manifest_parse(buf_str(&text), &again, NULL) == 0);
    ASSERT(cstr_eq(m->version, again.version) && m->kernel.size_bytes == again.kernel.size_bytes);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct str text = str_make(data, size);
    struct release_manifest m;
    struct release_version version;
    struct slot slot;
    struct err err = {0};
    if (release_manifest_parse(text, &m, &err) == 0) {
        check_round_trip(&m);
        ASSERT(release_manifest_check(&m, "0.2.0", 1, &err) == 0 || err.code);
    }
    if (release_version_parse(text, &version, NULL) == 0)
        ASSERT(release_version_compare(&version, &version) == 0);
    if (slot_parse_name(text, &slot))
        ASSERT(release_version_parse(str_of(slot.version), &version, NULL) == 0);
    return 0;
}
