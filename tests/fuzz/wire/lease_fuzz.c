/* DHCP, ARP and SNTP messages from the network. */
#include <stddef.h>
#include <stdint.h>

#include "drivers/net/lwip/conflict.h"
#include "drivers/net/lwip/dhcp.h"
#include "lib/base/assert.h"
#include "lib/base/mem.h"
#include "lib/net/sntp.h"

#define LABEL "abcdefghijklmnopqrstuvwxyz0123456789-"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_lease(const struct dhcp_lease *l)
{
    ASSERT(l->address.bits > 0 && l->address.bits <= 32 && l->route_count <= DHCP_MAX_ROUTES);
    for (size_t i = 0; i < l->route_count; i++)
        ASSERT(l->routes[i].to.bits <= 32);
    ASSERT(!l->search[strspn(l->search, LABEL ". ")]);
    ASSERT(!l->host_name[strspn(l->host_name, LABEL)]);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct str m = str_make(data, size);
    struct dhcp_lease lease;
    struct sntp_response response;
    struct conflict_check check = {.address = {{.family = 4, .ip = {192, 0, 2, 7}}, 24}};
    if (conflict_check_input(&check, m, 0) == CONFLICT_STARTED)
        ASSERT(conflict_check_step(&check, 0) == CONFLICT_PROBE);
    if (dhcp_parse_ack(m, &lease) == 0)
        check_lease(&lease);
    CLEANUP_FREE unsigned char *copy = mem_alloc(size + DHCP_EXTRA_BYTES);
    if (copy && size) {
        memcpy(copy, data, size);
        dhcp_request_options(copy, size, LABEL LABEL, &check.address.addr);
    }
    uint64_t nonce = 0;
    for (size_t i = 24; i < 32 && size >= 32; i++)
        nonce = nonce << 8 | data[i];
    if (sntp_parse(m, nonce, 1000000, &response) == 0)
        ASSERT(response.error_ns >= 0 && response.error_ns <= 500000);
    return 0;
}
