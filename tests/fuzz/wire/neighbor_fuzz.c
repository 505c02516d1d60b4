/* Frames from anybody on the link: who has the address, by ARP and by neighbour discovery. */
#include <stddef.h>
#include <stdint.h>

#include "lib/net/announcer.h"
#include "lib/net/vip.h"

static void check_sent(void *ctx, struct str frame)
{
    if (frame.n > 1514 || memcmp(frame.p + NEIGHBOR_MAC, ctx, NEIGHBOR_MAC) != 0)
        __builtin_trap();
}

static void announce(const struct net_addr *addr, struct str frame)
{
    struct announcer a = {.mac = {2}, .ipv6 = addr->family == 6, .send = check_sent, .ctx = a.mac};
    if (announcer_add(&a, addr, 0) < 0)
        return;
    for (int64_t now_ms = 0; now_ms < 3000; now_ms += 1000) {
        if (announcer_step(&a, now_ms) <= 0)
            __builtin_trap();
        announcer_hear(&a, frame, now_ms);
    }
    announcer_done(&a);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const uint8_t mac[NEIGHBOR_MAC] = {2};
    static const struct net_addr addrs[] = {{.family = 4, .ip = {192, 0, 2, 100}}, {.family = 6, .ip = {0x20, 1, [15] = 100}}};
    for (int i = 0; i < 2; i++) {
        struct vip v;
        struct vip_todo todo;
        vip_init(&v, &addrs[i], mac);
        vip_leads(&v, 10000);
        for (int64_t now_ms = 10000; now_ms < 10500; now_ms += 50) {
            vip_hear(&v, str_make(data, size), now_ms);
            if (vip_step(&v, now_ms, &todo) < 0 || (todo.hold && v.state != VIP_HELD))
                __builtin_trap();
        }
        announce(&addrs[i], str_make(data, size));
    }
    return 0;
}
