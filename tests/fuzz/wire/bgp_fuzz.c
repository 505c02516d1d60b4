/* Fuzzes the BGP message parser. Whatever it accepts must survive encoding and parsing again. */
#include <stdlib.h>

#include "bgp/message.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void write_back(const struct bgp_message *m, bool open)
{
    struct buf out CLEANUP_BUF;
    struct bgp_message again;
    buf_init(&out, 2 * BGP_MESSAGE_MOST);
    if (open)
        bgp_write_open(&out, &m->open);
    else
        bgp_write_notification(&out, &m->notification);
    if (bgp_read(buf_str(&out), &again) != (int)buf_len(&out) ||
        (open && again.open.as != m->open.as) ||
        !cstr_eq(bgp_error_text(again.notification.error), bgp_error_text(m->notification.error)))
        abort();
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct bgp_message m;
    for (int n; (n = bgp_read(str_make(data, size), &m)); data += n, size -= (size_t)n) {
        write_back(&m, n > 0 && m.type == BGP_OPEN);
        if (n < 0)
            break;
        if ((size_t)n > size)
            abort();
    }
    return 0;
}
