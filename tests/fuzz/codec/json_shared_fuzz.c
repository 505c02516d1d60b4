/* A document must be the same after packing and unpacking, and any JSON may be unpacked. */
#include <stdlib.h>

#include "lib/base/limits.h"
#include "lib/codec/json_shared.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static bool has_reference(const struct json *j)
{
    for (const struct json *m = json_first(j); m; m = m->next)
        if (has_reference(m))
            return true;
    return json_is(json_get(j, "$"), JSON_INT);
}

static void round_trip(struct arena *a, const struct json *document)
{
    struct buf before CLEANUP_BUF = {0}, after CLEANUP_BUF = {0};
    uint32_t min_bytes;
    buf_init(&before, LIMIT_REQUEST_ARENA);
    buf_init(&after, LIMIT_REQUEST_ARENA);
    json_write(&before, document);
    json_write(&after, json_unpack(a, json_clone(a, json_pack(a, document, &min_bytes))));
    if (!a->failed && (!str_eq(buf_str(&before), buf_str(&after)) || min_bytes > buf_len(&before)))
        abort();
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct arena a CLEANUP_ARENA = {0};
    struct json *document;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    if (json_parse(&a, str_make(data, size), NULL, &document, NULL) < 0)
        return 0;
    if (!has_reference(document))
        round_trip(&a, document);
    json_unpack(&a, document);
    return 0;
}
