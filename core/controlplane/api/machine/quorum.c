/* See quorum.h. */
#include "controlplane/api/machine/quorum.h"

#include <stdio.h>
#include <string.h>

#include "controlplane/api/machine/machine.h"
#include "controlplane/api/reply.h"
#include "controlplane/api/server.h"
#include "controlplane/api/status.h"
#include "lib/codec/json_format.h"
#include "controlplane/store/survivor.h"

enum { TEXT_MOST = 8 * 1024, WORK_MOST = 1024 * 1024 };

/* ---- who is there ---- */

bool quorum_is_connected(const struct api *api, const struct raft_member *m)
{
    const struct api_replicas *r = &api->replicas;
    return m->id == store_id(api->store) || (r->connected && r->connected(r->ctx, m->id));
}

static void count_voters(const struct api *api, unsigned *ret_here, unsigned *ret_all)
{
    const struct raft_members *m = store_members(api->store);
    *ret_here = *ret_all = 0;
    for (uint32_t i = 0; i < m->count; i++) {
        *ret_all += !m->at[i].learner;
        *ret_here += !m->at[i].learner && quorum_is_connected(api, &m->at[i]);
    }
}

/* Its Member's name, if that is known here. */
struct naming {
    struct arena arena;
    char id[17];
    const char *name;
};

static bool name_one(void *ctx, struct store_value *v)
{
    struct naming *n = ctx;
    struct json *o;
    if (json_parse(&n->arena, store_value_bytes(v), NULL, &o, NULL) < 0)
        return false;
    if (cstr_eq(json_path_cstr(o, "spec.id"), n->id))
        n->name = json_path_cstr(o, "metadata.name");
    return !n->name;
}

static void put_member(struct api *api, const struct raft_member *m, struct buf *out)
{
    struct naming n = {.name = NULL};
    struct store_snapshot *snap;
    snprintf(n.id, sizeof n.id, "%016llx", (unsigned long long)m->id);
    arena_init(&n.arena, WORK_MOST);
    if (store_snapshot_take(api->store, &snap) == 0) {
        store_snapshot_range(snap, STR("/" MACHINE_GROUP "/members/"), STR("/" MACHINE_GROUP "/members0"), name_one, &n);
        store_snapshot_release(snap);
    }
    buf_printf(out, "%s%s%s", n.name ? n.name : n.id, m->address[0] ? " at " : "", m->address);
    arena_done(&n.arena);
}

/* Addresses of all but this one, as `lost` has them; in their order, so that it is one text everywhere. */
static void put_others(const struct api *api, struct buf *out)
{
    const struct raft_members *m = store_members(api->store);
    const char *at[RAFT_NODES_MAX];
    size_t n = 0;
    for (uint32_t i = 0; i < m->count; i++) {
        size_t k = n;
        if (m->at[i].id == store_id(api->store))
            continue;
        for (n++; k && strcmp(at[k - 1], m->at[i].address) > 0; k--)
            at[k] = at[k - 1];
        at[k] = m->at[i].address;
    }
    for (size_t i = 0; i < n; i++)
        buf_printf(out, "%s%s", i ? "," : "", at[i]);
}

/* ---- what is said ---- */

static void explain_removed(const struct api *api, struct buf *out)
{
    buf_printf(out, "%s was removed from its cluster: wipe its disk and join it again; until then, use another "
                    "control plane node", api->node_name);
}

static void explain_leader(struct api *api, unsigned here, unsigned all, struct buf *out)
{
    const struct raft_member *m = raft_members_find(store_members(api->store), store_leader(api->store));
    struct store_stats stats;
    store_stats(api->store, &stats);
    if (m)
        put_member(api, m, out);
    buf_printf(out, "%s is the leader, %u of %u voting members are connected to %s, revision %lld, %llu MB free "
                    "for its store",
               m ? "" : "another", here, all, api->node_name, (long long)store_revision(api->store),
               (unsigned long long)(stats.free_bytes / 1000000));
    if (store_disk_full(api->store))
        buf_puts(out, "; " STORE_DISK_FULL);
}

static void explain_missing(struct api *api, unsigned here, unsigned all, struct buf *out)
{
    const struct raft_members *m = store_members(api->store);
    const char *between = "";
    uint64_t term, index;
    survivor_log_end(api->store, &term, &index);
    buf_printf(out, "the store has lost quorum: only %u of %u voting members are reachable from %s, whose log "
                    "ends at %llu.%llu. Missing: ", here, all, api->node_name, (unsigned long long)term, (unsigned long long)index);
    for (uint32_t i = 0; i < m->count; i++)
        if (!quorum_is_connected(api, &m->at[i])) {
            buf_append_str(out, str_of(between));
            put_member(api, &m->at[i], out);
            between = ", ";
        }
    buf_printf(out, ". Restart them. If one was restored from a backup, wipe %s and add it again instead. "
                    "If they run with new addresses that multicast DNS does not reach, list those in "
                    "store.peers of keelson.yaml. Only if they are permanently lost, recover with this node as the only member, "
                    "losing writes that only they had: kubectl create --raw '/apis/" MACHINE_GROUP "/v1alpha1/members/%s/recover?lost=",
               api->node_name, api->node_name);
    put_others(api, out);
    buf_printf(out, "' -f /dev/null");
}

/* It reaches the others, and they look for it where it was. */
static bool moved(const struct api *api)
{
    const struct raft_member *self = raft_members_find(store_members(api->store), store_id(api->store));
    const char *address = api->replicas.address;
    return self && address && address[0] && !cstr_eq(self->address, address);
}

/* A full etcd grants no lease, so nobody may lead although it responds. */
static void explain_external(const struct api *api, struct buf *out)
{
    struct store_stats s;
    store_stats(api->store, &s);
    buf_puts(out, s.etcd.full                ? STORE_ETCD_FULL
                  : store_leader(api->store) ? "the external store responds"
                                             : "the external store does not respond");
}

void quorum_explain(struct api *api, struct buf *out)
{
    unsigned here, all;
    count_voters(api, &here, &all);
    if (store_removed(api->store))
        explain_removed(api, out);
    else if (!all)
        explain_external(api, out);
    else if (store_leader(api->store))
        explain_leader(api, here, all, out);
    else if (here < all / 2 + 1)
        explain_missing(api, here, all, out);
    else if (moved(api))
        json_format(out, "the other members have not connected to the new address of %s yet. If that lasts, check the "
                         "firewall. Members that run release 0.1.0 must be told, through the API server of "
                         "one of them: kubectl patch member %s --type merge -p '{\"spec\":{\"address\":\"%s\"}}'", api->node_name, api->node_name,
                    api->replicas.address);
    else
        buf_printf(out, "the store has no leader yet: %u of %u voting members are connected and an election is "
                        "in progress", here, all);
}

void quorum_fail(struct api_request *r)
{
    CLEANUP_BUF struct buf text;
    buf_init(&text, TEXT_MOST);
    if (store_leader(r->api->store) && !store_removed(r->api->store))
        buf_puts(&text, "this member is not up to date; try again, or run `keelson health` against another one: ");
    quorum_explain(r->api, &text);
    fail_code(r, -E_UNAVAILABLE, text.failed ? NULL : buf_cstr(&text));
}

/* ---- recovery ---- */

static int refuse(struct api_request *r, const char *why)
{
    return fail_conflict(r, r->resource, r->url.name, why);
}

bool quorum_is_recovery(const struct api_request *r)
{
    return r->resource && cstr_eq(schema_resource_group(r->resource), MACHINE_GROUP) &&
           cstr_eq(schema_resource_subresource(r->resource), "recover");
}

static bool names_all_others(const struct api *api, struct str lost)
{
    const struct raft_members *m = store_members(api->store);
    struct str one;
    uint32_t named = 0;
    while (lost.n && str_split(&lost, ',', &one)) {
        uint32_t i = 0;
        while (i < m->count && (m->at[i].id == store_id(api->store) || !str_is(one, m->at[i].address)))
            i++;
        if (i == m->count)
            return false;
        named |= 1u << i;
    }
    return named && (uint32_t)__builtin_popcount(named) + 1 == m->count;
}

/* 0, or answered. */
static int check(struct api_request *r)
{
    struct api *api = r->api;
    unsigned here, all;
    if (!str_is(r->url.name, api->node_name))
        return refuse(r, arena_printf(&r->arena, "this is the API server of %s: send the request to the node that "
                                                 "is to be recovered", api->node_name));
    if (store_removed(api->store))
        return refuse(r, "this node was removed from the cluster");
    if (store_leader(api->store))
        return refuse(r, "the control plane has quorum: remove a failed member with `kubectl delete member`");
    count_voters(api, &here, &all);
    if (here >= all / 2 + 1)
        return refuse(r, "a quorum of the members is connected and is electing a leader");
    if (store_damaged(api->store))
        return refuse(r, "this node has lost part of its log: recover from another surviving node, or restore a "
                         "backup");
    if (names_all_others(api, url_param(&r->url, "lost")))
        return 0;
    CLEANUP_BUF struct buf others;
    buf_init(&others, TEXT_MOST);
    put_others(api, &others);
    return fail_bad_request(r, "lost must list all other members; they are removed, and writes that only they had "
                               "are lost: lost=%s",
                            buf_cstr(&others));
}

void quorum_recover(struct api_request *r)
{
    struct api *api = r->api;
    if (check(r) != 0)
        return;
    int rc = api->replicas.go_on_alone ? api->replicas.go_on_alone(api->replicas.ctx) : -E_UNSUPPORTED;
    if (rc < 0) {
        fail_code(r, rc, NULL);
        return;
    }
    struct json *status = json_new(&r->arena, JSON_OBJECT);
    json_set_cstr(&r->arena, status, "kind", "Status");
    json_set_cstr(&r->arena, status, "apiVersion", "v1");
    json_set_cstr(&r->arena, status, "status", "Success");
    json_set_cstr(&r->arena, status, "message",
                  arena_printf(&r->arena, "%s continues as the only member and will respond again in a few "
                                          "seconds. Wipe the disks of the lost members before they rejoin", api->node_name));
    reply_tree(r, 200, status);
}
