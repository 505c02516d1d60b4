/* Whatever the JSON reader accepts is written, read again, and must be the same. So must
 * what the lazy reader makes of it. */
#include "lib/base/assert.h"
#include "lib/codec/json_lazy.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct arena a;
    struct json *j, *again;
    struct err err;
    CLEANUP_BUF struct buf b;
    arena_init(&a, 64 << 20);
    buf_init(&b, 64 << 20);
    ASSERT(json_container_size(str_make(data, size)) <= size);
    if (json_parse(&a, str_make(data, size), NULL, &j, &err) == 0) {
        json_write(&b, j);
        ASSERT(!b.failed && json_parse(&a, buf_str(&b), NULL, &again, &err) == 0);
        ASSERT(json_equal(j, again));
        ASSERT(!json_count(j) || json_container_size(buf_str(&b)) == buf_len(&b));
        ASSERT(json_equal(json_clone(&a, j), j));
        ASSERT(json_parse_lazily(&a, str_make(data, size), &again) == 0 && json_equal(again, j));
    } else if (json_parse_lazily(&a, str_make(data, size), &j) == 0) {
        json_write_pretty(&b, j);
    }
    arena_done(&a);
    return 0;
}
