/* See start_problems.h. */
#include "cmd/main/control/start_problems.h"

#include "controlplane/join/join_member.h"
#include "lib/ipc/own_address.h"

/* The Service `kubernetes` has each member at the address of its store. */
static void check_addresses(struct api *api, const struct role_env *env, bool alone)
{
    const struct net_addr *listen = &env->start.listen;
    char peers_text[NET_ADDR_TEXT], listen_text[NET_ADDR_TEXT];
    struct net_addr peers;
    own_address_for_peers(env, peers_text);
    if (own_address_is_wildcard(listen) || net_addr_parse(str_of(peers_text), true, &peers) < 0 ||
        net_addr_same_ip(&peers, listen))
        return;
    api_problem_set(api, "listen", alone ? API_WARNING : API_PROBLEM,
                    "the API listens on %s, but the store on %s. With several control plane nodes, "
                    "pods look for the API at the store's address: set --listen 0.0.0.0:%u, or "
                    "give --listen and --peer-listen the same address",
                    net_addr_format(listen, true, listen_text), peers_text, listen->port);
}

void start_problems_report(struct api *api, const struct role_env *env, struct store *store,
                           int dir_fd, struct str ca_pem)
{
    const bool alone = store_members(store)->count == 1;
    check_addresses(api, env, alone);
    if (join_member_is_ignored(&env->start.join, dir_fd, ca_pem, alone))
        api_problem_set(api, "join", API_WARNING, JOIN_MEMBER_IGNORED);
}
