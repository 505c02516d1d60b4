/* A router that connects, sends, closes and waits as it likes. The node writes only what can be
 * read, has routes on one connection at most, and never stops dialling. The first byte: is it
 * passive? Each step: a byte for verb and wire, a number, and that many bytes to send. */
#include "lib/base/assert.h"
#include "tests/unit/node/bgp/router.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { SEND, CONNECT, CLOSE, WAIT, VERBS };

static void check(struct router *r, bool routed[ROUTER_WIRES])
{
    int sessions = 0;
    for (int i = 0; i < r->wire_count; i++) {
        struct buf *said = &r->wires[i].from_node;
        for (struct bgp_message m; buf_len(said);) {
            const int n = bgp_read(buf_str(said), &m);
            ASSERT(n > 0);
            routed[i] |= m.type == BGP_UPDATE;
            buf_consume(said, (size_t)n);
        }
        sessions += routed[i] && r->wires[i].open;
    }
    ASSERT(sessions <= 1);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const bool passive = size && data[0] & 1;
    bool routed[ROUTER_WIRES] = {0};
    struct router *r = router_open(passive);
    for (size_t at = 1; at + 2 <= size;) {
        struct wire *w = &r->wires[data[at] / VERBS % ROUTER_WIRES];
        const int verb = data[at++] % VERBS;
        const size_t n = data[at++];
        if (verb == SEND && w->open && at + n <= size)
            buf_append(&w->to_node, data + at, n);
        else if (verb == CONNECT)
            router_connect();
        w->ended |= verb == CLOSE;
        at += verb == SEND ? n : 0;
        router_pass(verb == WAIT ? (int64_t)n * 100 : 0);
        check(r, routed);
    }
    const int before = r->wire_count;
    for (int i = 0; i < before; i++)
        r->wires[i].ended = true;
    router_pass(0);
    router_pass(8000);
    ASSERT(before == ROUTER_WIRES || (r->wire_count == before) == passive);
    router_close();
    return 0;
}
