/* See role.h. */
#include "lib/ipc/role.h"

#include <string.h>

#include "lib/base/assert.h"
#include "lib/ipc/start_msg.h"

#define LINK(peer)    (1u << ROLE_##peer)
#define SOCKET(which) (1u << ROLE_SOCKET_##which)

static bool front_wanted(enum role_id id, const struct role_start *start)
{
    return id == ROLE_FRONT || (uint64_t)(id - ROLE_FRONT2) + 1 < start->fronts;
}

static bool mdns_wanted(enum role_id id, const struct role_start *start)
{
    (void)id;
    return !start->network.mdns_off && !(start->listen.family == 4 && start->listen.ip[0] == 127);
}

static bool dns_wanted(enum role_id id, const struct role_start *start)
{
    (void)id;
    return !start->network.dns_off;
}

static bool vip_wanted(enum role_id id, const struct role_start *start)
{
    (void)id;
    return start->network.virtual_addr.family != 0;
}

#define FRONT(role_name, others)                     \
    {.name = role_name,                              \
     .on = ROLE_ON_CONTROL,                          \
     .links = LINK(KEYS) | LINK(CONTROL) | (others), \
     .sockets = SOCKET(API),                         \
     .oom_score_adj = -900,                          \
     .needs = NEED_DATA | NEED_ADDRESS,              \
     .wanted = front_wanted,                         \
     .supervised = true}

_Static_assert(ROLE__COUNT <= 32 && ROLE_SOCKET__COUNT <= 32, "links and sockets are bits");

static const struct role roles[ROLE__COUNT] = {
    [ROLE_INIT] = {.name = "init",
                   .on = ROLE_ON_CONTROL | ROLE_ON_NODE | ROLE_ON_WORKER,
                   .oom_score_adj = -1000},
    [ROLE_SETUP] = {.name = "setup", .on = ROLE_ON_APPLIANCE},
    [ROLE_LOG] = {.name = "journal",
                  .on = ROLE_ON_APPLIANCE,
                  .sockets = SOCKET(DIR),
                  .dir = "journal",
                  .oom_score_adj = -900,
                  .needs = NEED_STATE,
                  .stops = STOPS_LAST,
                  .supervised = true},
    [ROLE_KEYS] = {.name = "keys",
                   .on = ROLE_ON_CONTROL | ROLE_ON_NODE,
                   .sockets = SOCKET(DIR) | SOCKET(CA) | SOCKET(PASSPHRASE) | SOCKET(TPM) |
                              SOCKET(DISK_KEY),
                   .dir = "keys",
                   .oom_score_adj = -900,
                   .needs = NEED_DATA,
                   .stops = STOPS_WITH_KEYS,
                   .supervised = true},
    [ROLE_CONTROL] = {.name = "control",
                      .on = ROLE_ON_CONTROL,
                      .links = LINK(KEYS),
                      .sockets = SOCKET(DIR) | SOCKET(PEERS) | SOCKET(TOKEN) | SOCKET(ETCD) |
                                 SOCKET(DATASTORE) | SOCKET(OUTBOUND) | SOCKET(PROXY_ENV) |
                                 SOCKET(DISK_KEY) | SOCKET(AUDIT_WEBHOOK) | SOCKET(AUTH_WEBHOOKS),
                      .dir = "store",
                      .oom_score_adj = -900,
                      .memory_min_bytes = 64 * 1024 * 1024,
                      .needs = NEED_DATA | NEED_ADDRESS,
                      .stops = STOPS_WITH_STORE,
                      .supervised = true},
    [ROLE_FRONT] = FRONT("front", LINK(FRONT2) | LINK(FRONT3) | LINK(FRONT4)),
    [ROLE_FRONT2] = FRONT("front2", LINK(FRONT3) | LINK(FRONT4)),
    [ROLE_FRONT3] = FRONT("front3", LINK(FRONT4)),
    [ROLE_FRONT4] = FRONT("front4", 0),
    [ROLE_RUNTIME] = {.name = "runtime",
                      .on = ROLE_ON_NODE | ROLE_ON_WORKER,
                      .links = LINK(NODE),
                      .oom_score_adj = -999,
                      .sockets = SOCKET(REGISTRIES) | SOCKET(OUTBOUND) | SOCKET(PROXY_ENV) |
                                 SOCKET(API_FILTER),
                      .needs = NEED_DATA | NEED_CONTAINERS,
                      .stops = STOPS_WITH_RUNTIME,
                      .supervised = true},
    [ROLE_NODE] = {.name = "node",
                   .on = ROLE_ON_NODE | ROLE_ON_WORKER,
                   .links = LINK(KEYS) | LINK(RUNTIME) | LINK(DNS),
                   .sockets = SOCKET(KUBELET) | SOCKET(TOKEN) | SOCKET(DIR) | SOCKET(DISK_KEY) |
                              SOCKET(POD_NAMESPACES),
                   .dir = "node",
                   .oom_score_adj = -999,
                   .needs = NEED_DATA | NEED_ADDRESS | NEED_CONTAINERS,
                   .stops = STOPS_WITH_NODE,
                   .supervised = true},
    [ROLE_DNS] = {.name = "dns",
                  .on = ROLE_ON_NODE | ROLE_ON_WORKER,
                  .links = LINK(KEYS),
                  .sockets =
                      SOCKET(DNS_UDP) | SOCKET(DNS_TCP) | SOCKET(DIR) | SOCKET(POD_NAMESPACES),
                  .dir = "dns",
                  .oom_score_adj = -900,
                  .needs = NEED_DATA | NEED_ADDRESS | NEED_CALM,
                  .wanted = dns_wanted,
                  .supervised = true},
    [ROLE_BGP] = {.name = "bgp",
                  .on = ROLE_ON_NODE | ROLE_ON_WORKER,
                  .asked_by = ROLE_NODE,
                  .links = LINK(NODE),
                  .listens = true,
                  .sockets = SOCKET(BGP_PEERS),
                  .oom_score_adj = -900,
                  .needs = NEED_DATA | NEED_ADDRESS,
                  .supervised = true},
    [ROLE_INGRESS] = {.name = "ingress",
                      .on = ROLE_ON_NODE | ROLE_ON_WORKER,
                      .asked_by = ROLE_NODE,
                      .listens = true,
                      .links = LINK(NODE),
                      .sockets = SOCKET(DIR),
                      .dir = "ingress",
                      .needs = NEED_DATA,
                      .supervised = true},
    [ROLE_LEASE] = {.name = "lease",
                    .on = ROLE_ON_APPLIANCE,
                    .sockets = SOCKET(DIR),
                    .dir = "lease",
                    .oom_score_adj = -900,
                    .needs = NEED_CONFIG,
                    .supervised = true},
    [ROLE_TUNNEL] = {.name = "tunnel",
                     .on = ROLE_ON_NODE | ROLE_ON_WORKER,
                     .asked_by = ROLE_NODE,
                     .oom_score_adj = -999,
                     .needs = NEED_CONFIG,
                     .stops = STOPS_WITH_RUNTIME,
                     .supervised = true},
    [ROLE_MDNS] = {.name = "mdns",
                   .on = ROLE_ON_CONTROL,
                   .links = LINK(CONTROL),
                   .oom_score_adj = -900,
                   .needs = NEED_DATA | NEED_ADDRESS | NEED_CALM,
                   .wanted = mdns_wanted,
                   .supervised = true},
    [ROLE_VIP] = {.name = "vip",
                  .on = ROLE_ON_CONTROL,
                  .links = LINK(CONTROL),
                  .oom_score_adj = -900,
                  .needs = NEED_DATA | NEED_ADDRESS,
                  .wanted = vip_wanted,
                  .supervised = true},
    [ROLE_RESCUE] = {.name = "rescue",
                     .on = ROLE_ON_CONTROL | ROLE_ON_NODE | ROLE_ON_WORKER,
                     .activated_by = ROLE_SOCKET_RESCUE,
                     .sockets = SOCKET(RESCUE) | SOCKET(RESCUE_MEMORY),
                     .supervised = true},
    [ROLE_INSTALLER] = {.name = "installer",
                        .on = ROLE_ON_INSTALLER,
                        .asked_by = ROLE_INIT,
                        .sockets = SOCKET(API),
                        .supervised = true},
    [ROLE_PULL] = {.name = "pull", .on = ROLE_ON_NODE | ROLE_ON_WORKER},
    [ROLE_UNPACK] = {.name = "unpack", .on = ROLE_ON_NODE | ROLE_ON_WORKER},
};

const struct role *role_get(enum role_id id)
{
    return id > ROLE_NONE && id < ROLE__COUNT ? &roles[id] : NULL;
}

enum role_id role_find(const char *name)
{
    for (int i = 1; i < ROLE__COUNT; i++)
        if (strcmp(roles[i].name, name) == 0)
            return (enum role_id)i;
    return ROLE_NONE;
}

enum role_id role_front(unsigned n)
{
    ASSERT(n < ROLE_FRONTS);
    return n == 0 ? ROLE_FRONT : (enum role_id)(ROLE_FRONT2 + n - 1);
}

bool role_is_front(enum role_id id)
{
    return id == ROLE_FRONT || (id >= ROLE_FRONT2 && id <= ROLE_FRONT4);
}

bool role_linked(enum role_id a, enum role_id b)
{
    return (roles[a].links >> b & 1) || (roles[b].links >> a & 1);
}
