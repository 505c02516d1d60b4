/* Any Accept header for /statusz and /flagz: there is a body exactly if there is a content type. */
#include "lib/base/assert.h"
#include "lib/net/zpages.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    for (enum zpage page = ZPAGE_STATUS; page <= ZPAGE_FLAGS; page++) {
        CLEANUP_ARENA struct arena a;
        CLEANUP_BUF struct buf out;
        arena_init(&a, 1 << 20);
        buf_init(&out, 4096);
        const struct zpages z = {
            .component = "c", .paths = "/a /b", .flags = json_new(&a, JSON_OBJECT)};
        const char *type = zpages_write(&a, &z, page, str_make(data, size), &out);
        ASSERT(!out.failed && (type != NULL) == (buf_len(&out) > 0));
    }
    return 0;
}
