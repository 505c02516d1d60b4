/* Frames from anybody on the link: who has the address, by ARP and by neighbour discovery. */
#include <stddef.h>
#include <stdint.h>

#include "wire/vip.h"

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
    }
    return 0;
}
