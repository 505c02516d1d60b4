/* A cluster's CIDRs and domain, as a node gets them from the API and PID 1 from a role. */
#include "lib/base/assert.h"
#include "lib/ipc/cluster_net.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_round_trips(const struct cluster_net *c)
{
    CLEANUP_BUF struct buf text;
    char packed[CLUSTER_NET_PACKED_BYTES];
    struct cluster_net again;
    const struct net_addr dns = cluster_net_dns(c);
    buf_init(&text, 4096);
    cluster_net_write(c, &text);
    ASSERT(cluster_net_parse(buf_str(&text), &again, NULL) == 0 && cluster_net_equal(c, &again));
    ASSERT(cluster_net_unpack(cluster_net_pack(c, packed), &again) && cluster_net_equal(c, &again));
    ASSERT(net_prefix_contains(&c->services, &dns) && !net_prefix_contains(&c->pods, &dns));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct cluster_net c;
    if (cluster_net_parse(str_make(data, size), &c, NULL) == 0)
        check_round_trips(&c);
    if (cluster_net_unpack(str_make(data, size), &c))
        check_round_trips(&c);
    return 0;
}
