/* See member_addresses.h. The timer runs only while a member is missing or has moved. */
#include "controlplane/join/member_addresses.h"

#include <stdio.h>

#include "controlplane/api/local.h"
#include "controlplane/join/candidates.h"
#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "lib/codec/json_format.h"

#define MEMBERS "/apis/machine.keelson.dev/v1alpha1/members"

enum { CHECK_MS = 2000, SWAP_CHECKS = 4 };

struct member_addresses {
    struct role_env *env;
    struct store *store;
    struct peers *peers;
    struct api *api; /* NULL: not yet */
    struct client client;
    struct client_call *call;
    struct buf names;              /* store.peers */
    struct candidates *candidates; /* NULL: all members are connected */
    unsigned checks;               /* of this search */
    struct loop_timer timer;
};

/* ---- finding ---- */

static void hint(void *ctx, const struct net_addr *at, const struct mdns_service *service)
{
    struct member_addresses *m = ctx;
    struct net_addr peer = *at;
    if (service)
        peer.port = service->peer_port;
    if (!service || service->member)
        peers_hint(m->peers, service ? service->member : 0, &peer);
}

static void search(struct member_addresses *m, const struct raft_members *members)
{
    struct candidates_options o = {
        .env = m->env, .names = buf_cstr(&m->names), .found = hint, .ctx = m};
    for (uint32_t i = 0; i < members->count; i++) {
        struct net_addr at;
        if (net_addr_parse(str_of(members->at[i].address), true, &at) < 0)
            continue;
        o.lan |= !net_addr_is_local(&at);
        if (m->checks % SWAP_CHECKS == 0)
            peers_hint(m->peers, 0, &at);
    }
    m->checks++;
    if (!m->candidates && candidates_new(&o, &m->candidates) < 0)
        log_warn("cannot search for the other members: out of memory");
}

static void stop_searching(struct member_addresses *m)
{
    candidates_free(m->candidates);
    m->candidates = NULL;
    m->checks = 0;
}

/* ---- recording ---- */

static void patched(void *ctx, const struct client_reply *reply)
{
    struct member_addresses *m = ctx;
    m->call = NULL;
    if (reply->rc < 0 && reply->rc != -E_CONFLICT)
        log_warn("cannot record a member's new address: %s; will retry", reply->message);
}

static const char *new_address_of(const struct member_addresses *m, const struct json *member)
{
    const struct raft_members *members = store_members(m->store);
    for (uint32_t i = 0; i < members->count; i++) {
        char id[17];
        snprintf(id, sizeof id, "%016llx", (unsigned long long)members->at[i].id);
        if (str_is(json_path_str(member, "spec.id"), id))
            return peers_new_address(m->peers, members->at[i].id);
    }
    return NULL;
}

static void patch(struct member_addresses *m, struct arena *a, const struct json *member,
                  const char *address)
{
    const char *name = json_path_cstr(member, "metadata.name");
    const char *body = json_format_arena(
        a, "{\"metadata\":{\"resourceVersion\":\"%s\"},\"spec\":{\"address\":\"%s\"}}",
        json_path_cstr(member, "metadata.resourceVersion"), address);
    const struct client_request request = {.method = "PATCH",
                                           .path = arena_printf(a, MEMBERS "/%s", name),
                                           .content_type = "application/merge-patch+json",
                                           .body = str_of(body)};
    if (!a->failed && client_do(&m->client, &request, patched, m, &m->call) == 0)
        log_info("member %s has moved from %s to %s", name, json_path_cstr(member, "spec.address"),
                 address);
}

/* One Member at a time, as the membership changes. Without quorum the list fails. */
static void listed(void *ctx, const struct client_reply *reply)
{
    struct member_addresses *m = ctx;
    struct arena a CLEANUP_ARENA;
    struct json *list;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    m->call = NULL;
    if (reply->rc < 0 || json_parse(&a, reply->body, NULL, &list, NULL) < 0)
        return;
    for (const struct json *j = json_first(json_get(list, "items")); j && !m->call; j = j->next) {
        const char *address = new_address_of(m, j);
        if (address && !str_is(json_path_str(j, "spec.address"), address))
            patch(m, &a, j, address);
    }
}

static void record(struct member_addresses *m)
{
    static const char *const groups[] = {"system:masters", NULL};
    const struct client_request request = {.method = "GET", .path = MEMBERS};
    if (!m->api || m->call || !store_leader(m->store))
        return;
    int rc = m->client.ops ? 0 : api_local_client(m->api, "system:apiserver", groups, &m->client);
    if (rc < 0 || (rc = client_do(&m->client, &request, listed, m, &m->call)) < 0)
        log_warn("cannot record a member's new address: %s; will retry", err_text(rc));
}

/* ---- the timer ---- */

static void check(void *ctx)
{
    struct member_addresses *m = ctx;
    const struct raft_members *members = store_members(m->store);
    bool missing = false, moved = false;
    for (uint32_t i = 0; i < members->count && !store_removed(m->store); i++) {
        uint64_t id = members->at[i].id;
        missing |= id != store_id(m->store) && !peers_connected(m->peers, id);
        moved |= peers_new_address(m->peers, id) != NULL;
    }
    if (missing)
        search(m, members);
    else
        stop_searching(m);
    if (moved)
        record(m);
    if (missing || moved)
        loop_timer_set(m->env->loop, &m->timer, CHECK_MS);
}

static void check_later(void *ctx)
{
    struct member_addresses *m = ctx;
    if (!loop_timer_armed(&m->timer))
        loop_timer_set(m->env->loop, &m->timer, CHECK_MS);
}

int member_addresses_new(struct role_env *env, struct store *store, struct peers *peers,
                         struct member_addresses **ret_addresses)
{
    struct member_addresses *m = mem_alloc(sizeof *m);
    if (!m)
        return -E_NOMEM;
    *m = (struct member_addresses){.env = env, .store = store, .peers = peers};
    loop_timer_init(&m->timer, check, m);
    buf_init(&m->names, START_SETTINGS);
    const struct json *names = json_path(env->settings, "store.peers");
    for (const struct json *j = json_first(names); j; j = j->next)
        buf_printf(&m->names, "%s%s", buf_len(&m->names) ? "," : "", json_cstr(j));
    if (m->names.failed) {
        member_addresses_free(m);
        return -E_NOMEM;
    }
    peers_on_change(peers, check_later, m);
    check_later(m);
    *ret_addresses = m;
    return 0;
}

void member_addresses_set_api(struct member_addresses *m, struct api *api)
{
    if (m)
        m->api = api;
}

void member_addresses_free(struct member_addresses *m)
{
    if (!m)
        return;
    peers_on_change(m->peers, NULL, NULL);
    loop_timer_cancel(m->env->loop, &m->timer);
    stop_searching(m);
    if (m->call)
        client_cancel(&m->client, m->call);
    if (m->client.ops)
        m->client.ops->close(m->client.self);
    buf_done(&m->names);
    mem_free(m);
}
