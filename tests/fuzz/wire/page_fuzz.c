/* Any bytes as a page: however they come in pieces the result is one, and without addresses nothing changes. */
#include "lib/base/assert.h"
#include "controlplane/frontend/page.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void seen(void *ctx, struct str url, struct buf *out)
{
    buf_puts(out, ctx ? "/P" : "");
    buf_append_str(out, url);
}

static void read_all(const uint8_t *data, size_t size, size_t piece, void *ctx, struct buf *out)
{
    struct page p;
    buf_init(out, 1 << 24);
    page_init(&p, seen, ctx);
    for (size_t at = 0; at < size; at += piece)
        page_write(&p, str_make(data + at, size - at < piece ? size - at : piece), out);
    page_end(&p, out);
    page_done(&p);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct buf whole CLEANUP_BUF, pieces CLEANUP_BUF, same CLEANUP_BUF;
    read_all(data, size, size + 1, &whole, &whole);
    read_all(data, size, 3, &whole, &pieces);
    read_all(data, size, size + 1, NULL, &same);
    ASSERT(str_eq(buf_str(&whole), buf_str(&pieces)));
    ASSERT(str_eq(buf_str(&same), str_make(data, size)));
    return 0;
}
