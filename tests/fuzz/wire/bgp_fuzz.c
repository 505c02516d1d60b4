/* Fuzzes the BGP message parser. Whatever it accepts must survive encoding and parsing again. */
#include <stdlib.h>

#include "node/bgp/update.h"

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

static void read_routes(const struct bgp_message *m, bool internal, bool four_byte_as)
{
    struct bgp_update u;
    struct net_prefix to;
    if (bgp_update_read(m, &(struct bgp_receiver){65001, 1, internal, four_byte_as}, &u))
        return;
    for (int i = 0; i < 4; i++)
        while (bgp_prefixes_next(&u.parts[i], &to))
            if (to.bits > (to.addr.family == 6 ? 128 : 32))
                abort();
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct bgp_message m;
    for (int n; (n = bgp_read(str_make(data, size), &m)); data += n, size -= (size_t)n) {
        write_back(&m, n > 0 && m.type == BGP_OPEN);
        if (n < 0)
            break;
        for (int kind = 0; kind < 4 && m.type == BGP_UPDATE; kind++)
            read_routes(&m, kind & 1, kind & 2);
        if ((size_t)n > size)
            abort();
    }
    return 0;
}
