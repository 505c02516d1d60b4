/* See port_holders.h. */
#include "node/service_proxy/port_holders.h"

#include <stdlib.h>

#include "kube/machine_api/port_conflicts.h"
#include "lib/base/limits.h"
#include "lib/base/mem.h"

#define STORED_SHARED "shared" /* in the record: the ports with `was_own_endpoint` */

static const struct {
    const char *stored; /* in the record */
    const char *name;   /* of a user without a claim */
} users[PORT_USERS] = {
    [PORT_PROGRAM] = {"program", "a program in the host's network"},
    [PORT_INGRESS] = {"ingress", "the ingress proxy"},
    [PORT_BALANCER] = {"balancer", "a LoadBalancer Service"},
    [PORT_NODE_PORT] = {"nodePort", "a node port"},
    [PORT_HOST_PORT] = {"hostPort", "a pod's hostPort"},
};

struct port {
    char name[PORT_NAME_BYTES];
    enum port_user holder;
    bool awaited;    /* its holder from before the start has not been seen yet */
    int64_t left_ms; /* when the holder was first missed; -1: it is there */
    bool ingress_listens;
    bool is_own_endpoint;  /* of the load balancer that claims it */
    bool was_own_endpoint; /* at some time during that claim */
    struct net_addr host_ip;

    struct {
        unsigned count;
        char *name; /* of the last one */
        int64_t created_ms;
    } claims[PORT_USERS];
};

static void port_free(void *value)
{
    struct port *p = value;
    for (enum port_user user = 0; user < PORT_USERS; user++)
        mem_free(p->claims[user].name);
    mem_free(p);
}

void port_holders_done(struct port_holders *h)
{
    map_done(&h->ports, port_free);
}

/* Without a result for what is no port's name: anything can be written to a status. */
static int port_at(struct port_holders *h, struct str name, struct port **ret_port)
{
    struct port *p = map_get(&h->ports, name);
    if (!p && name.n < PORT_NAME_BYTES && str_find_byte(name, 0) < 0) {
        if (!(p = mem_zalloc(sizeof *p)) || map_set(&h->ports, name, p, NULL) < 0) {
            mem_free(p);
            return -E_NOMEM;
        }
        memcpy(p->name, name.p, name.n);
        p->left_ms = -1;
    }
    *ret_port = p;
    return 0;
}

/* ---- the start ---- */

static int await_holder(struct port_holders *h, struct str list, enum port_user holder)
{
    struct str name;
    struct port *p;
    while (port_list_next(&list, &name)) {
        if (port_at(h, name, &p) < 0)
            return -E_NOMEM;
        if (!p || (p->holder && p->holder != PORT_BALANCER))
            continue;
        p->holder = holder;
        p->awaited = true;
    }
    return 0;
}

int port_holders_load(struct port_holders *h, const struct json *record)
{
    int rc = 0;
    for (enum port_user user = PORT_PROGRAM; user < PORT_USERS && rc == 0; user++)
        rc = await_holder(h, json_str(json_get(record, users[user].stored)), user);
    struct str shared = json_str(json_get(record, STORED_SHARED)), name;
    while (port_list_next(&shared, &name)) {
        struct port *p = map_get(&h->ports, name);
        if (p)
            p->was_own_endpoint = true;
    }
    return rc;
}

int port_holders_deny_balancers(struct port_holders *h, struct str ports)
{
    return await_holder(h, ports, PORT_NOBODY);
}

void port_holders_start(struct port_holders *h, int64_t now_ms)
{
    if (!h->started)
        h->started_ms = now_ms;
    h->started = true;
}

static bool is_starting(const struct port_holders *h, int64_t now_ms)
{
    return !h->started || now_ms - h->started_ms < PORT_START_MS;
}

bool port_holders_complete(const struct port_holders *h, int64_t now_ms)
{
    return h->ingress_known || !is_starting(h, now_ms);
}

/* ---- claims ---- */

int port_holders_claim(struct port_holders *h, struct str port, const struct port_claim *claim)
{
    struct port *p;
    CLEANUP_FREE char *name = mem_strdup(claim->name);
    if (!name || port_at(h, port, &p) < 0)
        return -E_NOMEM;
    if (!p)
        return 0;
    if (claim->user == PORT_INGRESS)
        p->ingress_listens = claim->listens;
    if (claim->user == PORT_HOST_PORT && !p->claims[PORT_HOST_PORT].count)
        p->host_ip = claim->host_ip;
    else if (claim->user == PORT_HOST_PORT && !net_addr_same_ip(&p->host_ip, &claim->host_ip))
        p->host_ip = (struct net_addr){0};
    char *former = p->claims[claim->user].name;
    p->claims[claim->user].count++;
    p->claims[claim->user].name = name;
    p->claims[claim->user].created_ms = claim->created_ms;
    name = former;
    return 0;
}

static void clear_claims(struct port *p, enum port_user user)
{
    mem_free(p->claims[user].name);
    p->claims[user].name = NULL;
    p->claims[user].count = 0;
    if (user == PORT_INGRESS)
        p->ingress_listens = false;
    if (user == PORT_BALANCER)
        p->is_own_endpoint = p->was_own_endpoint = false;
    if (user == PORT_HOST_PORT)
        p->host_ip = (struct net_addr){0};
}

void port_holders_withdraw(struct port_holders *h, struct str port, enum port_user user)
{
    struct port *p = map_get(&h->ports, port);
    if (p && p->claims[user].count && !--p->claims[user].count)
        clear_claims(p, user);
}

void port_holders_withdraw_all(struct port_holders *h, enum port_user user)
{
    struct map_iter it;
    void *p;
    for (map_iter_init(&h->ports, &it); map_iter_next(&h->ports, &it, NULL, &p);)
        clear_claims(p, user);
}

bool port_holders_set_own_endpoint(struct port_holders *h, struct str port, bool has_one)
{
    struct port *p = map_get(&h->ports, port);
    if (!p || p->is_own_endpoint == has_one)
        return false;
    p->is_own_endpoint = has_one;
    p->was_own_endpoint |= has_one;
    return true;
}

/* ---- the rule ---- */

static bool may_share(const struct port *p, enum port_user user)
{
    return p->is_own_endpoint && !p->ingress_listens &&
           (user == PORT_PROGRAM || user == PORT_BALANCER);
}

static bool is_kept_for_program(const struct port *p)
{
    return p->holder == PORT_PROGRAM || (p->holder == PORT_BALANCER && p->was_own_endpoint);
}

bool port_holders_is_shared(const struct port_holders *h, struct str port)
{
    const struct port *p = map_get(&h->ports, port);
    return p && may_share(p, p->holder);
}

static bool wants(const struct port_holders *h, const struct port *p, enum port_user user)
{
    if (user == PORT_PROGRAM)
        return !p->ingress_listens && h->listens(h->ctx, str_of(p->name), &p->host_ip);
    return p->claims[user].count > 0;
}

static bool can_serve(const struct port_holders *h, const struct port *p, enum port_user user)
{
    return user == PORT_INGRESS ? p->ingress_listens : wants(h, p, user);
}

static bool has_claim(const struct port *p)
{
    for (enum port_user user = PORT_INGRESS; user < PORT_USERS; user++)
        if (p->claims[user].count)
            return true;
    return false;
}

static bool is_lost_by(const struct port_holders *h, const struct port *p, enum port_user user)
{
    if (user == PORT_INGRESS && !p->ingress_listens)
        return wants(h, p, user);
    if (may_share(p, user) && may_share(p, p->holder))
        return false;
    return user != p->holder && wants(h, p, user);
}

static bool has_loser(const struct port_holders *h, const struct port *p)
{
    for (enum port_user user = PORT_PROGRAM; user < PORT_USERS; user++)
        if (is_lost_by(h, p, user))
            return true;
    return false;
}

static void give(struct port_holders *h, struct port *p, enum port_user user)
{
    h->changed |= p->holder != user;
    p->holder = user;
    p->awaited = false;
    p->left_ms = -1;
}

static bool is_adopted(const struct port_holders *h, const struct port *p, enum port_user user,
                       int64_t now_ms)
{
    return wants(h, p, user) && p->claims[user].created_ms < h->adopts_before_ms &&
           is_starting(h, now_ms);
}

/* The ingress proxy does not try to bind a program's port, so after one it needs no socket. */
static enum port_user choose(const struct port_holders *h, const struct port *p, bool after_program,
                             int64_t now_ms)
{
    const bool denied = p->awaited && is_starting(h, now_ms);
    enum port_user oldest = PORT_NOBODY;
    if (is_adopted(h, p, PORT_NODE_PORT, now_ms))
        return PORT_NODE_PORT;
    if (is_adopted(h, p, PORT_HOST_PORT, now_ms))
        return PORT_HOST_PORT;
    if (has_claim(p) && wants(h, p, PORT_PROGRAM))
        return PORT_PROGRAM;
    for (enum port_user user = PORT_INGRESS; user < PORT_USERS; user++)
        if ((after_program ? wants : can_serve)(h, p, user) && !(user == PORT_BALANCER && denied) &&
            (!oldest || p->claims[user].created_ms < p->claims[oldest].created_ms))
            oldest = user;
    if (oldest == PORT_BALANCER && (h->sockets_unknown || !port_holders_complete(h, now_ms)))
        return PORT_NOBODY;
    return oldest;
}

static void assign_if_free(struct port_holders *h, struct port *p, bool after_program,
                           int64_t now_ms)
{
    const enum port_user user = p->holder ? PORT_NOBODY : choose(h, p, after_program, now_ms);
    if (user)
        give(h, p, user);
}

enum port_user port_holders_get(struct port_holders *h, struct str port, int64_t now_ms)
{
    struct port *p = map_get(&h->ports, port);
    if (p)
        assign_if_free(h, p, false, now_ms);
    return p ? p->holder : PORT_NOBODY;
}

/* Between two sockets, the kernel has decided. */
static void follow_socket(struct port_holders *h, struct port *p, int64_t now_ms)
{
    if (p->holder != PORT_PROGRAM && p->holder != PORT_INGRESS)
        return;
    if (is_adopted(h, p, PORT_HOST_PORT, now_ms))
        give(h, p, PORT_HOST_PORT);
    else if (p->ingress_listens)
        give(h, p, PORT_INGRESS);
    else if (h->ingress_known && wants(h, p, PORT_PROGRAM))
        give(h, p, PORT_PROGRAM);
}

/* Of a holder that is not there. */
static bool may_return(const struct port_holders *h, const struct port *p, int64_t now_ms)
{
    if (p->holder == PORT_INGRESS)
        return !h->ingress_known ||
               (wants(h, p, PORT_INGRESS) && now_ms - p->left_ms < PORT_GRACE_MS);
    if (p->holder != PORT_PROGRAM && p->holder != PORT_HOST_PORT)
        return false;
    if (h->stopping)
        return true;
    if (p->awaited)
        return is_starting(h, now_ms);
    return has_loser(h, p) && now_ms - p->left_ms < PORT_GRACE_MS;
}

static void settle_port(struct port_holders *h, struct port *p, int64_t now_ms)
{
    follow_socket(h, p, now_ms);
    const bool of_program = p->holder == PORT_PROGRAM;
    if (p->holder && can_serve(h, p, p->holder)) {
        give(h, p, of_program && !has_claim(p) ? PORT_NOBODY : p->holder);
        return;
    }
    if (p->holder && p->left_ms < 0)
        p->left_ms = now_ms;
    if (p->holder && !may_return(h, p, now_ms))
        give(h, p, PORT_NOBODY);
    assign_if_free(h, p, of_program, now_ms);
}

void port_holders_settle(struct port_holders *h, int64_t now_ms)
{
    struct map_iter it;
    struct str name;
    void *value;
    h->contested = false;
    for (map_iter_init(&h->ports, &it); map_iter_next(&h->ports, &it, &name, &value);) {
        struct port *p = value;
        settle_port(h, p, now_ms);
        p->awaited &= is_starting(h, now_ms);
        if (p->holder || p->awaited || has_claim(p))
            h->contested |= p->awaited || has_loser(h, p);
        else
            port_free(map_remove(&h->ports, name));
    }
}

/* ---- results ---- */

static int by_name(const void *a, const void *b)
{
    const char *x = (*(const struct port *const *)a)->name,
               *y = (*(const struct port *const *)b)->name;
    return strlen(x) != strlen(y) ? (int)strlen(x) - (int)strlen(y) : strcmp(x, y);
}

/* Ends in NULL. NULL: the arena has failed. */
static const struct port *const *sorted_ports(const struct port_holders *h, struct arena *a)
{
    const struct port **all = arena_zalloc(a, (h->ports.count + 1) * sizeof(void *));
    struct map_iter it;
    size_t count = 0;
    void *p;
    if (!all)
        return NULL;
    for (map_iter_init(&h->ports, &it); map_iter_next(&h->ports, &it, NULL, &p);)
        all[count++] = p;
    qsort((void *)all, count, sizeof(void *), by_name);
    return all;
}

static void put_list(struct arena *a, struct json *object, const char *member, struct buf *list)
{
    a->failed |= list->failed;
    if (buf_len(list))
        json_set_str(a, object, member, buf_str(list));
}

struct json *port_holders_record(const struct port_holders *h, struct arena *a)
{
    const struct port *const *all = sorted_ports(h, a);
    struct json *record = json_new(a, JSON_OBJECT);
    for (enum port_user user = PORT_PROGRAM; all && user < PORT_USERS; user++) {
        CLEANUP_BUF struct buf list = {.max_bytes = LIMIT_BODY_BYTES};
        for (const struct port *const *p = all; *p; p++)
            if ((*p)->holder == user)
                port_list_add(&list, str_of((*p)->name));
        put_list(a, record, users[user].stored, &list);
    }
    CLEANUP_BUF struct buf shared = {.max_bytes = LIMIT_BODY_BYTES};
    for (const struct port *const *p = all; p && *p; p++)
        if ((*p)->was_own_endpoint)
            port_list_add(&shared, str_of((*p)->name));
    put_list(a, record, STORED_SHARED, &shared);
    return record;
}

static const char *name_of(const struct port *p, enum port_user user)
{
    return p->claims[user].name ? p->claims[user].name : users[user].name;
}

static void add_loss(struct arena *a, struct json *conflicts, const struct port *p,
                     enum port_user loser)
{
    struct json *lost = json_array_at(a, conflicts, "lost");
    if (json_count(lost) == PORT_CONFLICTS_NAMED) {
        json_set_i64(a, conflicts, "more", json_path_i64(conflicts, "more", 0) + 1);
        return;
    }
    struct json *loss = json_append(a, lost, json_new(a, JSON_OBJECT));
    json_set_cstr(a, loss, "port", p->name);
    json_set_cstr(a, loss, "loser", name_of(p, loser));
    if (p->holder && p->holder != loser)
        json_set_cstr(a, loss, "holder", name_of(p, p->holder));
}

/* A load balancer's loss is reported in its own status. */
struct json *port_holders_conflicts(const struct port_holders *h, struct arena *a)
{
    CLEANUP_BUF struct buf ingress = {.max_bytes = LIMIT_BODY_BYTES};
    struct json *conflicts = json_new(a, JSON_OBJECT);
    for (const struct port *const *p = sorted_ports(h, a); p && *p; p++) {
        for (enum port_user user = PORT_PROGRAM; user < PORT_USERS; user++)
            if (user != PORT_BALANCER && is_lost_by(h, *p, user))
                add_loss(a, conflicts, *p, user);
        if (is_lost_by(h, *p, PORT_INGRESS))
            port_list_add(&ingress, str_of((*p)->name));
    }
    put_list(a, conflicts, "ingress", &ingress);
    return conflicts;
}

struct json *port_holders_for_ingress(const struct port_holders *h, struct arena *a)
{
    struct json *all = json_new(a, JSON_ARRAY);
    for (const struct port *const *at = sorted_ports(h, a); at && *at; at++) {
        const struct port *p = *at;
        if (!is_kept_for_program(p) &&
            (!p->holder || p->holder == PORT_INGRESS || !wants(h, p, PORT_INGRESS)))
            continue;
        struct json *entry = json_append(a, all, json_new(a, JSON_OBJECT));
        json_set_cstr(a, entry, "port", p->name);
        json_set_cstr(a, entry, "holder", name_of(p, p->holder));
        json_set_bool(a, entry, "socket", is_kept_for_program(p));
    }
    return all;
}
