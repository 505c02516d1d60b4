/* Dumps and notifications of rtnetlink, and the choice of a node's addresses after each message. */
#include "kernel-glue/netlink/address_list.h"
#include "kernel-glue/netlink/netlink.h"
#include "lib/base/assert.h"
#include "machine/node_ip/address.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct address_input in = {.cluster = &cluster_net_default, .node_ip = ""};
    struct str rest = str_make(data, size), payload;
    struct address_state state = {0};
    struct address_report report;
    struct address_list list;
    struct machine_net net;
    address_list_init(&list);
    for (uint16_t type; netlink_next(&rest, &type, &payload); in.now_ms += ADDRESS_GRACE_MS / 2) {
        (void)address_list_is_affected(&list, type, payload);
        address_list_take(&list, type, payload);
        in.kernel = address_list_get(&list);
        address_choose(&state, &in, &net, &report);
        ASSERT(!net.secondary_count || net.secondary_count < net.addr_count);
        for (size_t i = 0; i < net.addr_count; i++)
            ASSERT(!net_addr_is_local(&net.addrs[i]));
    }
    address_list_done(&list);
    return 0;
}
