/* See problem_reports.h. */
#include "controlplane/api/about/problem_reports.h"

#include "controlplane/api/auth/signing/key_store.h"
#include "controlplane/api/machine/quorum.h"
#include "controlplane/api/problems.h"
#include "controlplane/api/reply.h"
#include "controlplane/api/server.h"
#include "controlplane/api/status.h"
#include "lib/base/str_buffer.h"
#include "lib/port/net.h"

#define PREFIX     "!problems/"
#define PREFIX_END "!problems0"
#define SERVING    "servesVirtualIP"
#define LEADING    "leading"

enum {
    REPORT_BYTES = 8192,
    MESSAGES_BYTES = REPORT_BYTES - 1024, /* the rest is for the name and the omitted counts */
    CHANGE_MS = 2000,                     /* between writes, if a fault began or ended */
    REWORD_MS = 30 * 1000,                /* if only a message changed */
    RENEW_MS = 10 * 60 * 1000,
    EXPIRY_S = 15 * 60,
    MAX_OPS = 8,
};

struct problem_reports {
    struct api *api; /* NULL: freed while a write is in flight */
    char key[sizeof PREFIX + 20];
    char address[NET_ADDR_TEXT];
    bool writing;
    int64_t written_ms;
    int64_t revision;               /* at which the stored report matched `state`; 0: unknown */
    struct api_problem_state state; /* as last written */
    enum member_serving serving, written_serving;
};

static uint64_t member_of(const struct store_value *v)
{
    const struct str key = store_value_key(v), prefix = STR(PREFIX);
    uint64_t id;
    return str_to_u64(str_make(key.p + prefix.n, key.n - prefix.n), &id) == 0 ? id : 0;
}

static int each_report(struct api *api, bool (*fn)(void *ctx, struct store_value *v), void *ctx)
{
    struct store_snapshot *snap;
    const int rc = store_snapshot_take(api->store, &snap);
    if (rc < 0)
        return rc;
    store_snapshot_range(snap, STR(PREFIX), STR(PREFIX_END), fn, ctx);
    store_snapshot_release(snap);
    return 0;
}

static struct json *own_report(struct api *api, struct arena *a)
{
    struct json *report = json_new(a, JSON_OBJECT);
    json_set_cstr(a, report, "member", api->node_name);
    api_problems_list(api, a, MESSAGES_BYTES, report);
    return report;
}

struct update {
    const struct raft_members *members;
    struct store_op ops[MAX_OPS];
    size_t count;
};

static bool delete_if_removed(void *ctx, struct store_value *v)
{
    struct update *u = ctx;
    if (!raft_members_find(u->members, member_of(v)))
        u->ops[u->count++] = (struct store_op){.is_delete = true, .key = store_value_key(v)};
    return u->count < MAX_OPS - 1;
}

static void written(void *ctx, const struct store_result *r)
{
    struct problem_reports *p = ctx;
    p->writing = false;
    p->revision = r->rc == 0 ? r->revision : 0;
    if (!p->api)
        mem_free(p);
}

static void publish(struct problem_reports *p, const struct store_value *stored)
{
    struct api *api = p->api;
    struct update u = {.members = key_store_members(api->store)};
    CLEANUP_ARENA struct arena a;
    CLEANUP_BUF struct buf text;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    buf_init(&text, 2 * REPORT_BYTES);
    struct json *report = own_report(api, &a);
    p->state = api_problems_state(api);
    p->written_ms = loop_now_ms(api->loop);
    p->revision = 0;
    if (p->state.count)
        json_set_i64(&a, report, "expires", api_now_us(api) / 1000000 + EXPIRY_S);
    if (json_get(report, "reconciles") && store_leader(api->store) == store_id(api->store))
        json_set_bool(&a, report, LEADING, true);
    json_set_cstr(&a, report, "address", p->address);
    if (!u.members)
        json_set_i64(&a, report, "renewed", api_now_us(api) / 1000000);
    p->written_serving = p->serving;
    if (p->serving != MEMBER_MAY_SERVE)
        json_set_bool(&a, report, SERVING, p->serving == MEMBER_SERVES);
    json_write(&text, report);
    while (!text.failed && buf_len(&text) < REPORT_BYTES)
        buf_putc(&text, ' ');
    if (a.failed || text.failed || (u.members && each_report(api, delete_if_removed, &u) < 0))
        return;
    if (stored && str_eq(store_value_bytes(stored), buf_str(&text))) {
        p->revision = stored->mod_revision;
        return;
    }
    u.ops[u.count++] = (struct store_op){.key = str_of(p->key), .value = buf_str(&text)};
    p->writing = store_txn(api->store, NULL, 0, u.ops, u.count, written, p) == 0;
}

void problem_reports_tick(struct api *api)
{
    struct problem_reports *p = api->problem_reports;
    if (!p || p->writing || !store_leader(api->store))
        return;
    const struct store_value *stored = store_get(api->store, str_of(p->key));
    const struct api_problem_state now = api_problems_state(api);
    const int64_t age_ms = loop_now_ms(api->loop) - p->written_ms;
    const bool outdated = !stored || stored->mod_revision != p->revision ||
                          now.changes != p->state.changes || p->serving != p->written_serving;
    if ((outdated && age_ms >= CHANGE_MS) ||
        (now.rewordings != p->state.rewordings && age_ms >= REWORD_MS) ||
        ((now.count || !key_store_members(api->store)) && age_ms >= RENEW_MS))
        publish(p, stored);
}

int problem_reports_start(struct api *api, const char *address)
{
    struct problem_reports *p = mem_zalloc(sizeof *p);
    if (!p)
        return -E_NOMEM;
    p->api = api;
    STR_MUST_COPY(p->address, sizeof p->address, str_of(address));
    p->written_ms = loop_now_ms(api->loop) - CHANGE_MS;
    STR_MUST_FORMAT(p->key, sizeof p->key, PREFIX "%llu", (unsigned long long)store_id(api->store));
    api->problem_reports = p;
    problem_reports_tick(api);
    return 0;
}

void problem_reports_free(struct api *api)
{
    struct problem_reports *p = api->problem_reports;
    api->problem_reports = NULL;
    if (p && p->writing)
        p->api = NULL;
    else
        mem_free(p);
}

void problem_reports_set_serving(struct api *api, enum member_serving serving)
{
    api->problem_reports->serving = serving;
    problem_reports_tick(api);
}

static enum member_serving serving_of(const struct store_value *v)
{
    CLEANUP_ARENA struct arena a;
    struct json *report;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    if (!v || json_parse(&a, store_value_bytes(v), NULL, &report, NULL) < 0 ||
        !json_get(report, SERVING))
        return MEMBER_MAY_SERVE;
    return json_path_bool(report, SERVING, false) ? MEMBER_SERVES : MEMBER_CANNOT_SERVE;
}

static const struct store_value *report_of(struct api *api, uint64_t member)
{
    char key[sizeof api->problem_reports->key];
    STR_MUST_FORMAT(key, sizeof key, PREFIX "%llu", (unsigned long long)member);
    return store_get(api->store, str_of(key));
}

enum member_serving problem_reports_serving(struct api *api, uint64_t member)
{
    return serving_of(report_of(api, member));
}

struct search {
    uint64_t own_id;
    bool found;
};

static bool find_server(void *ctx, struct store_value *v)
{
    struct search *s = ctx;
    s->found = member_of(v) != s->own_id && serving_of(v) != MEMBER_CANNOT_SERVE;
    return !s->found;
}

bool problem_reports_others_may_serve(struct api *api)
{
    struct search s = {.own_id = store_id(api->store)};
    return each_report(api, find_server, &s) == 0 && s.found;
}

struct listing {
    struct api_request *request;
    struct json *items;
};

/* A member that is down cannot withdraw its report. An external etcd does not tell who is. */
static bool is_running(struct api *api, uint64_t id)
{
    const struct raft_members *members = key_store_members(api->store);
    const struct raft_member *member = members ? raft_members_find(members, id) : NULL;
    return !members || (member && quorum_is_connected(api, member));
}

struct member_list {
    struct api *api;
    struct arena *a;
    struct json *items;
};

static void add_member(struct member_list *l, uint64_t id, const struct store_value *v)
{
    struct json *report = NULL;
    const bool own = id == store_id(l->api->store);
    if (v && json_parse(l->a, store_value_bytes(v), NULL, &report, NULL) < 0)
        report = NULL;
    if (!own && !key_store_members(l->api->store) &&
        json_path_i64(report, "renewed", 0) < api_now_us(l->api) / 1000000 - EXPIRY_S)
        return;
    struct json *m = json_append(l->a, l->items, json_new(l->a, JSON_OBJECT));
    json_set_i64(l->a, m, "id", (int64_t)id);
    json_set_cstr(l->a, m, "name", own ? l->api->node_name : json_path_cstr(report, "member"));
    json_set_cstr(l->a, m, "address", json_path_cstr(report, "address"));
    json_set_bool(l->a, m, "running", own || is_running(l->api, id));
    json_set_bool(l->a, m, "leader", id == store_leader(l->api->store));
}

static bool add_other_member(void *ctx, struct store_value *v)
{
    struct member_list *l = ctx;
    if (member_of(v) != store_id(l->api->store))
        add_member(l, member_of(v), v);
    return true;
}

struct json *problem_reports_members(struct api *api, struct arena *a)
{
    const struct raft_members *members = key_store_members(api->store);
    struct member_list l = {api, a, json_new(a, JSON_ARRAY)};
    add_member(&l, store_id(api->store), NULL);
    if (!members && each_report(api, add_other_member, &l) < 0)
        return NULL;
    for (uint32_t i = 0; members && i < members->count; i++)
        if (members->at[i].id != store_id(api->store))
            add_member(&l, members->at[i].id, report_of(api, members->at[i].id));
    return a->failed ? NULL : l.items;
}

static bool add_report(void *ctx, struct store_value *v)
{
    struct listing *l = ctx;
    struct api *api = l->request->api;
    struct arena *a = &l->request->arena;
    struct json *report;
    if (member_of(v) != store_id(api->store) && is_running(api, member_of(v)) &&
        json_parse(a, store_value_bytes(v), NULL, &report, NULL) == 0 &&
        json_path_i64(report, "expires", 0) > api_now_us(api) / 1000000) {
        /* A leader's controllers end with its term, even if it cannot say so. */
        if (json_remove(report, LEADING) && member_of(v) != store_leader(api->store))
            json_remove(report, "reconciles");
        json_remove(report, "expires");
        json_remove(report, "address");
        json_remove(report, "renewed");
        json_remove(report, SERVING);
        json_append(a, l->items, report);
    }
    return true;
}

int problem_reports_list(struct api_request *r, struct json **ret_list)
{
    struct arena *a = &r->arena;
    struct json *list = json_new(a, JSON_OBJECT);
    struct listing l = {r, json_array_at(a, list, "items")};
    if (api_problems_state(r->api).count)
        json_append(a, l.items, own_report(r->api, a));
    if (each_report(r->api, add_report, &l) < 0 || a->failed)
        return -E_NOMEM;
    *ret_list = list;
    return 0;
}

void problem_reports_serve(struct api_request *r)
{
    struct json *list;
    if (!cstr_eq(r->url.verb, "get"))
        fail_method(r);
    else if (problem_reports_list(r, &list) < 0)
        fail_memory(r);
    else
        reply_tree(r, 200, list);
}
