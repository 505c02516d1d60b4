/* Multicast DNS from anybody on the LAN: what is heard never makes a responder or an asker err, and what
 * a responder then says can be read. The first byte chooses who speaks. */
#include <stddef.h>
#include <stdint.h>

#include "lib/net/mdns.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check(const struct buf *b)
{
    struct dns_reader m;
    struct dns_entry e;
    int rc = 0;
    if (b->failed || (buf_len(b) && dns_reader_open(buf_str(b), &m) < 0))
        __builtin_trap();
    while (buf_len(b) && (rc = dns_reader_next(&m, &e)) == 1)
        continue;
    if (rc < 0)
        __builtin_trap();
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const struct mdns_service own = {.instance = "node1", .host = "node1-aa", .ca_hash = "sha256:11", .port = 6443,
                                            .addrs = {{.family = 4, .ip = {192, 0, 2, 1}}}, .addr_count = 1};
    struct mdns_responder r;
    struct mdns_service found;
    struct buf out CLEANUP_BUF, reply CLEANUP_BUF;
    buf_init(&out, MDNS_MESSAGE);
    buf_init(&reply, MDNS_MESSAGE + size);
    if (size < 3)
        return 0;
    struct str message = str_make(data + 1, size - 1);
    struct net_addr from = {.family = 4, .ip = {192, 0, 2, 9}, .port = data[0] & 1 ? MDNS_PORT : 40000};
    mdns_responder_start(&r, &own, 1000, data[0]);
    int64_t now_ms = 1000;
    for (int i = 0; i < (data[0] >> 1 & 7); i++, now_ms += 1000) {
        buf_clear(&out);
        mdns_responder_step(&r, now_ms, &out);
    }
    mdns_responder_hear(&r, message, &from, now_ms, &reply);
    check(&reply);
    for (int i = 0; i < 8; i++, now_ms += 500) {
        buf_clear(&out);
        mdns_responder_step(&r, now_ms, &out);
        check(&out);
    }
    (void)!mdns_answer(message, (uint16_t)(data[1] << 8 | data[2]), &found);
    return 0;
}
