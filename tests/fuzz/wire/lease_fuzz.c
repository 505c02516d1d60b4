/* What servers on the network say to a machine without an address: leases and the time. */
#include <stddef.h>
#include <stdint.h>

#include "base/mem.h"
#include "drivers/net/lwip/dhcp.h"
#include "drivers/net/lwip/sntp.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct str m = str_make(data, size);
    struct dhcp_more more;
    enum sntp_kiss kiss;
    int64_t ns;
    if (size >= 8 && dhcp_read_more(m, (uint32_t)data[4] << 24 | (uint32_t)data[5] << 16 | (uint32_t)data[6] << 8 | data[7], &more) == 0)
        for (size_t i = 0; i < more.route_count; i++)
            if (more.routes[i].to.bits == 0 || more.routes[i].to.bits > 32)
                __builtin_trap();
    unsigned char *copy = mem_alloc(size + DHCP_ADDED);
    if (copy) {
        if (size)
            memcpy(copy, data, size);
        dhcp_ask_more(copy, size);
        mem_free(copy);
    }
    uint64_t number = 0;
    for (size_t i = 24; i < 32 && size >= 32; i++)
        number = number << 8 | data[i];
    (void)!sntp_read(m, number, &kiss, &ns);
    return 0;
}
