/*
 * Members: the replicas of the store follow the Member objects of machine.keelson.dev. One that is
 * new gets the cluster's keys, sealed for it alone, and is added as a learner; a learner that has
 * caught up votes; one whose object is deleted leaves; one whose spec.address changes is moved. A
 * change a time, as Raft wants it (raft.h, RAFT_CHANGE). The first member's object is made here.
 *
 * Also the addresses of default/kubernetes: those of the voters that can be reached; and the label by which
 * `kubectl get nodes` names the role of their nodes.
 */
#include <stdio.h>

#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "controlplane/controllers/ctl_int.h"
#include "controlplane/controllers/nodes/maintenance.h"
#include "controlplane/controllers/objects/question.h"

enum { LOOK_MS = 1000, LOST_S = 5, TELL_AGAIN_S = 30, KEY_MOST = 512, SEALED_MOST = 64 * 1024 };

static const char group[] = "machine.keelson.dev", version[] = "v1alpha1", all[] = "members";
static const char merge[] = "application/merge-patch+json";

struct members {
    struct ctl_unit unit;
    struct cache *members, *nodes;
    struct questions questions;
    struct api_seen { /* when a member was last connected */
        uint64_t id;
        int64_t at_s;
    } seen[RAFT_NODES_MAX];
    char told[RAFT_NODES_MAX * NET_ADDR_TEXT + 1]; /* addresses of default/kubernetes, */
    int64_t told_s;                            /* written then */
};

/* A Member object, and the replica that it is about. */
struct entry {
    struct object *object;
    struct json *tree;
    uint64_t id;
    const char *address;
    bool lacks_keys; /* as stored; `tree` may have keys whose write then fails */
};

static const struct ctl_replicas *replicas_of(const struct members *m)
{
    return m->unit.ctl->replicas;
}

static uint64_t id_of(struct str text)
{
    uint64_t id = 0;
    for (size_t i = 0; i < text.n; i++) {
        char c = text.p[i];
        id = id << 4 | (uint64_t)(c <= '9' ? c - '0' : c - 'a' + 10);
    }
    return id;
}

struct entries {
    struct arena *a;
    struct entry *at; /* room for all in the cache */
    size_t count;
};

static bool gather(void *ctx, struct object *o)
{
    struct entries *e = ctx;
    struct json *tree = object_json(o, e->a);
    if (tree)
        e->at[e->count++] = (struct entry){o, tree, id_of(json_path_str(tree, "spec.id")),
                                           json_path_cstr(tree, "spec.address"),
                                           json_path_str(tree, "spec.key").n && !json_path_str(tree, "status.keys").n};
    return true;
}

static const struct entry *find(const struct entries *e, uint64_t id)
{
    for (size_t i = 0; i < e->count; i++)
        if (e->at[i].id == id && !e->at[i].object->deleting)
            return &e->at[i];
    return NULL;
}

/* ---- the membership ---- */

static void change(struct members *m, const struct raft_members *to, uint64_t id, const char *what)
{
    const struct ctl_replicas *r = replicas_of(m);
    int rc = r->change(r->ctx, to);
    if (rc == 0)
        log_info("members: %016llx: %s", (unsigned long long)id, what);
    else if (rc != -E_BUSY && rc != -E_CONFLICT)
        log_warn("members: %016llx: %s: %s", (unsigned long long)id, what, err_text(rc));
}

/* The first of those that left, if any; never the last voter. */
static bool remove_one(struct members *m, const struct entries *e, const struct raft_members *now)
{
    struct raft_members to = *now;
    struct maintenance voters = {0};
    ctl_maintenance_add_voters(&voters, replicas_of(m));
    for (uint32_t i = 0; i < now->count; i++) {
        if (find(e, now->at[i].id) || !maintenance_has_quorum_without(&voters, now->at[i].id))
            continue;
        to.at[i] = to.at[--to.count];
        change(m, &to, now->at[i].id, "leaves: its Member was deleted");
        return true;
    }
    return false;
}

static bool set_address(struct raft_member *to, const struct entry *x)
{
    bool fits = strlen(x->address) < sizeof to->address;
    if (fits)
        STR_MUST_COPY(to->address, sizeof to->address, str_of(x->address));
    else
        log_warn("member %s: spec.address is longer than %zu bytes", x->object->name, sizeof to->address - 1);
    return fits;
}

static bool move_or_promote_one(struct members *m, const struct entries *e, const struct raft_members *now)
{
    const struct ctl_replicas *r = replicas_of(m);
    struct raft_members to = *now;
    for (uint32_t i = 0; i < now->count; i++) {
        const struct entry *x = find(e, now->at[i].id);
        if (x && x->address[0] && !cstr_eq(x->address, now->at[i].address) && set_address(&to.at[i], x)) {
            change(m, &to, x->id, "moves to another address");
            return true;
        }
        if (now->at[i].learner && r->caught_up(r->ctx, now->at[i].id)) {
            to.at[i].learner = false;
            change(m, &to, now->at[i].id, "has caught up and votes");
            return true;
        }
    }
    return false;
}

static void add_one(struct members *m, const struct entries *e, const struct raft_members *now)
{
    const struct ctl_replicas *r = replicas_of(m);
    const struct raft_member *self = raft_members_find(now, r->self(r->ctx));
    struct raft_members to = *now;
    if (!self || !self->address[0])
        return; /* nobody could answer this one */
    for (size_t i = 0; i < e->count; i++) {
        const struct entry *x = &e->at[i];
        if (x->object->deleting || !x->id || raft_members_find(now, x->id) || x->lacks_keys)
            continue;
        if (now->count == RAFT_NODES_MAX) {
            log_warn("members: the limit of %d is reached: %016llx cannot join yet", RAFT_NODES_MAX, (unsigned long long)x->id);
            return;
        }
        to.at[to.count] = (struct raft_member){.id = x->id, .learner = true};
        if (!set_address(&to.at[to.count], x))
            continue;
        to.count++;
        change(m, &to, x->id, "joins and is sent the state");
        return;
    }
}

/* ---- the keys of who joins ---- */

static int ask_keys(struct members *m, const struct entry *x, struct str key64)
{
    const struct ctl_replicas *r = replicas_of(m);
    char der[KEY_MOST];
    size_t n;
    if (key64.n > KEY_MOST || base64_decode(der, &n, key64) < 0)
        return 0; /* nobody could open it */
    struct question *q = question_new(&m->questions, all, json_path_cstr(x->tree, "metadata.uid"), SEALED_MOST);
    if (!q)
        return -E_NOMEM;
    int rc = r->hand_over(r->ctx, str_make(der, n), question_on_response, q);
    if (rc < 0)
        question_free(q);
    return rc;
}

static void put_status(struct members *m, struct plan *p, struct arena *a, const struct entry *x)
{
    char *path = ctl_object_path(a, group, version, "members", x->tree, "status");
    if (path)
        plan_update(p, path, x->tree, m->members);
}

static void take_keys(const struct entry *x, struct arena *a, const struct question *q)
{
    struct json *status = json_object_at(a, x->tree, "status");
    struct str bytes = buf_str(&q->text);
    char *text = arena_alloc(a, base64_encoded_size(bytes.n));
    if (q->rc < 0 || !text)
        json_set_cstr(a, status, "message", q->why[0] ? q->why : err_text(q->rc));
    else
        json_set_str(a, status, "keys", str_make(text, base64_encode(text, bytes.p, bytes.n)));
}

/* ---- what is said of them ---- */

static void tell(struct members *m, struct plan *p, struct arena *a, const struct entry *x,
                 const struct raft_members *now, const struct question *q)
{
    const struct ctl_replicas *r = replicas_of(m);
    const struct raft_member *member = raft_members_find(now, x->id);
    struct json *before = json_clone(a, json_get(x->tree, "status")), *status = json_object_at(a, x->tree, "status");
    bool self = x->id == r->self(r->ctx), connected = self || r->connected(r->ctx, x->id);
    if (q && cstr_eq(q->uid, json_path_cstr(x->tree, "metadata.uid")))
        take_keys(x, a, q);
    json_set_cstr(a, status, "role", !member ? "Joining" : self ? "Leader" : member->learner ? "Learner" : "Voter");
    json_set_bool(a, status, "connected", connected);
    if (member && connected && json_get(status, "keys")) /* taken long since, and of no use to others */
        json_remove(status, "keys");
    if (!before || !json_equal(before, status))
        put_status(m, p, a, x);
}

/* ---- default/kubernetes ---- */

static bool reachable(struct members *m, const struct raft_member *r, int64_t now_s)
{
    const struct ctl_replicas *ops = replicas_of(m);
    struct api_seen *s = NULL;
    for (size_t i = 0; i < RAFT_NODES_MAX && !s; i++)
        if (m->seen[i].id == r->id || !m->seen[i].id)
            s = &m->seen[i];
    if (!s) { /* of members that left */
        memset(m->seen, 0, sizeof m->seen);
        s = &m->seen[0];
    }
    s->id = r->id;
    if (r->id == ops->self(ops->ctx) || ops->connected(ops->ctx, r->id))
        s->at_s = now_s;
    return !r->learner && s->at_s && now_s - s->at_s < LOST_S;
}

/* The EndpointSlice is of type IPv4, and the API rejects loopback and link-local endpoints. */
static bool valid_endpoint(const struct net_addr *at)
{
    return at->family == 4 && at->ip[0] != 127 && !(at->ip[0] == 169 && at->ip[1] == 254);
}

/* Sorted, so that the same members are the same text. */
static size_t addresses(struct members *m, struct arena *a, const struct raft_members *now, int64_t now_s,
                        const char **ret)
{
    size_t n = 0;
    for (uint32_t i = 0; i < now->count; i++) {
        struct net_addr at;
        char text[NET_ADDR_TEXT];
        if (!reachable(m, &now->at[i], now_s) || net_addr_parse(str_of(now->at[i].address), true, &at) < 0 ||
            !valid_endpoint(&at))
            continue;
        const char *ip = arena_strdup(a, net_addr_format(&at, false, text));
        size_t k = n++;
        for (; ip && k && strcmp(ret[k - 1], ip) > 0; k--)
            ret[k] = ret[k - 1];
        ret[k] = ip ? ip : "";
    }
    return n;
}

static void keep_endpoints(struct members *m, struct plan *p, struct arena *a, const struct raft_members *now)
{
    const char *ip[RAFT_NODES_MAX];
    char text[sizeof m->told] = "";
    size_t n = addresses(m, a, now, plan_now_s(p), ip);
    struct json *subset = json_new(a, JSON_OBJECT), *slice = json_new(a, JSON_OBJECT), *old = json_new(a, JSON_OBJECT),
                *list = json_array_at(a, subset, "addresses"), *endpoints = json_array_at(a, slice, "endpoints"),
                *port = json_append(a, json_array_at(a, subset, "ports"), json_new(a, JSON_OBJECT));
    for (size_t i = 0; i < n; i++) {
        struct json *e = json_append(a, endpoints, json_new(a, JSON_OBJECT));
        STR_MUST_FIT(str_append(text, sizeof text, "%s ", ip[i]));
        json_set_cstr(a, json_append(a, list, json_new(a, JSON_OBJECT)), "ip", ip[i]);
        json_append(a, json_array_at(a, e, "addresses"), json_new_str(a, str_of(ip[i])));
        json_set_bool(a, json_object_at(a, e, "conditions"), "ready", true);
    }
    json_set_cstr(a, port, "name", "https");
    json_set_i64(a, port, "port", replicas_of(m)->port);
    json_set_cstr(a, port, "protocol", "TCP");
    json_append(a, json_array_at(a, old, "subsets"), subset);
    if (!n || (cstr_eq(text, m->told) && plan_now_s(p) - m->told_s < TELL_AGAIN_S))
        return;
    STR_MUST_COPY(m->told, sizeof m->told, str_of(text));
    m->told_s = plan_now_s(p);
    plan_patch(p, "/api/v1/namespaces/default/endpoints/kubernetes", merge, old, NULL, PLAN_TOLERATE_ANY);
    plan_patch(p, "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices/kubernetes", merge, slice, NULL,
               PLAN_TOLERATE_ANY);
}

/* ---- a cluster that begins ---- */

/* Members of a cluster that this one went on without, as "ID ADDRESS". */
static void put_former(struct arena *a, struct json *spec, const struct entries *e)
{
    struct json *list = json_array_at(a, spec, "former");
    for (size_t i = 0; i < e->count; i++)
        if (e->at[i].id && e->at[i].address[0])
            json_append(a, list, json_new_str(a, str_of(arena_printf(a, "%016llx %s", (unsigned long long)e->at[i].id,
                                                                     e->at[i].address))));
}

/* Of a former cluster. A finalizer would keep its name taken. */
static void delete(struct members *m, struct plan *p, struct arena *a, const struct entry *x)
{
    char *path = ctl_object_path(a, group, version, all, x->tree, NULL);
    if (path && json_count(json_path(x->tree, "metadata.finalizers"))) {
        struct json *body = json_new(a, JSON_OBJECT);
        json_set_path(a, body, "metadata.finalizers", json_new(a, JSON_NULL));
        plan_patch(p, path, merge, body, m->members, PLAN_TOLERATE_NOT_FOUND);
        plan_barrier(p);
    }
    if (path)
        plan_delete(p, path, x->object, NULL, m->members);
}

/* Of the only replica: its own Member. Others that are there then are of a former cluster: of the one
 * whose backup was restored, or of that without which a survivor goes on. */
static void begin(struct members *m, struct plan *p, struct arena *a, const struct entries *e, const struct raft_members *now)
{
    const struct ctl_replicas *r = replicas_of(m);
    struct json *o = json_new(a, JSON_OBJECT), *spec = json_object_at(a, o, "spec");
    struct entries others = {.a = a, .at = arena_alloc(a, (e->count + 1) * sizeof *others.at)};
    char id[17];
    if (!others.at)
        return;
    for (size_t i = 0; i < e->count; i++)
        if (cstr_eq(json_path_cstr(e->at[i].tree, "metadata.name"), r->node_name))
            delete(m, p, a, &e->at[i]);
        else if (!cstr_eq(json_path_cstr(e->at[i].tree, "status.role"), "Joining"))
            others.at[others.count++] = e->at[i];
    /* Once the own Member exists, only its spec.former tells the others from nodes that join. */
    const bool dismisses = r->former(r->ctx) && others.count;
    for (size_t i = 0; !dismisses && i < others.count; i++)
        delete(m, p, a, &others.at[i]);
    plan_barrier(p);
    snprintf(id, sizeof id, "%016llx", (unsigned long long)now->at[0].id);
    json_set_cstr(a, o, "apiVersion", "machine.keelson.dev/v1alpha1");
    json_set_cstr(a, o, "kind", "Member");
    json_set_cstr(a, json_object_at(a, o, "metadata"), "name", r->node_name);
    json_set_cstr(a, spec, "id", id);
    json_set_cstr(a, spec, "address", now->at[0].address);
    if (dismisses)
        put_former(a, spec, &others);
    plan_create(p, "/apis/machine.keelson.dev/v1alpha1/members", o, m->members, PLAN_TOLERATE_EXISTS);
}

/* True: one of them still has a Member, which the plan deletes. */
static bool dismiss_former(struct members *m, struct plan *p, const struct entries *e)
{
    const struct ctl_replicas *r = replicas_of(m);
    const struct entry *own = find(e, r->self(r->ctx));
    bool remains = false;
    const struct json *list = own ? json_path(own->tree, "spec.former") : NULL;
    for (const struct json *x = json_first(list); x; x = x->next) {
        struct str address = json_str(x), id;
        char text[NET_ADDR_TEXT];
        if (!str_split(&address, ' ', &id) || !str_copy(text, sizeof text, address))
            continue;
        r->dismiss(r->ctx, id_of(id), text);
        const struct entry *former = find(e, id_of(id));
        if (former && former != own) {
            delete(m, p, e->a, former);
            remains = true;
        }
    }
    return remains;
}

/* An only replica's address is its machine's, which may be another one at each start: the store knows it. */
static bool follow_address(struct members *m, struct plan *p, struct arena *a, const struct entries *e,
                           const struct raft_members *now)
{
    const struct entry *own = now->count == 1 ? find(e, now->at[0].id) : NULL;
    if (!own || !now->at[0].address[0] || cstr_eq(own->address, now->at[0].address))
        return false;
    struct json *body = json_new(a, JSON_OBJECT);
    json_set_cstr(a, json_object_at(a, body, "spec"), "address", now->at[0].address);
    char *path = ctl_object_path(a, group, version, all, own->tree, NULL);
    if (path)
        plan_patch(p, path, merge, body, m->members, PLAN_TOLERATE_NOTHING);
    return true;
}

/* ---- what `kubectl get nodes` says of them ---- */

static void name_role(struct members *m, struct plan *p, struct arena *a, const char *name)
{
    static const char label[] = "node-role.kubernetes.io/control-plane";
    struct object *node = cache_get(m->nodes, "", name);
    struct json *tree = node ? object_json(node, a) : NULL;
    char *path = tree ? ctl_object_path(a, "", "v1", "nodes", tree, NULL) : NULL;
    if (!path || json_get(json_path(tree, "metadata.labels"), label))
        return;
    struct json *body = json_new(a, JSON_OBJECT);
    json_set_cstr(a, json_object_at(a, json_object_at(a, body, "metadata"), "labels"), label, "");
    plan_patch(p, path, merge, body, m->nodes, PLAN_TOLERATE_ANY);
}

/* ---- the controller ---- */

static int reconcile(void *ctx, const char *key, struct arena *a, struct plan *p, struct err *err)
{
    struct members *m = ctx;
    const struct ctl_replicas *r = replicas_of(m);
    struct raft_members now = *r->members(r->ctx);
    struct entries e = {.a = a, .at = arena_alloc(a, (cache_count(m->members) + 1) * sizeof *e.at)};
    if (e.at)
        cache_each(m->members, gather, &e);
    if (a->failed) /* one that is missing would be removed */
        return err_set(err, E_NOMEM, "out of memory");
    if (now.count == 1 && !find(&e, now.at[0].id)) {
        name_role(m, p, a, r->node_name);
        if (now.at[0].address[0]) /* without one nobody can join */
            begin(m, p, a, &e, &now);
        return 0;
    }
    if (dismiss_former(m, p, &e))
        return 0;
    struct question *q = question_find(&m->questions, key);
    bool waits = q && !q->answered;
    for (size_t i = 0; i < e.count; i++) {
        struct str wanted = json_path_str(e.at[i].tree, "spec.key");
        tell(m, p, a, &e.at[i], &now, waits ? NULL : q);
        if (!q && wanted.n && !json_path_str(e.at[i].tree, "status.keys").n && !raft_members_find(&now, e.at[i].id)) {
            int rc = ask_keys(m, &e.at[i], wanted);
            if (rc < 0)
                return rc;
            waits = true;
            q = question_find(&m->questions, key);
        }
    }
    if (q && !waits)
        question_free(q);
    for (size_t i = 0; i < e.count; i++)
        if (raft_members_find(&now, e.at[i].id))
            name_role(m, p, a, e.at[i].object->name);
    if (!follow_address(m, p, a, &e, &now) && !remove_one(m, &e, &now) && !move_or_promote_one(m, &e, &now))
        add_one(m, &e, &now);
    if (now.count > 1)
        keep_endpoints(m, p, a, &now);
    if (now.count > 1 || e.count > 1)
        plan_requeue(p, LOOK_MS);
    return 0;
}

static void changed(void *unit, struct object *old, struct object *new)
{
    struct ctl_unit *u = unit;
    (void)old;
    (void)new;
    controller_enqueue(u->controller, all);
}

static void done(struct ctl_unit *u)
{
    struct members *m = (struct members *)u;
    questions_done(&m->questions, &u->client);
}

int members_start(struct ctl *c)
{
    struct ctl_unit *u;
    if (!c->replicas)
        return 0;
    int rc = ctl_unit_new(c, sizeof(struct members), "members", reconcile, &u);
    if (rc < 0)
        return rc;
    struct members *m = (struct members *)u;
    questions_init(&m->questions, u->client.loop, u->controller);
    u->done = done;
    rc = ctl_unit_listen(u, "/apis/machine.keelson.dev/v1alpha1/members", changed, &m->members);
    if (rc == 0)
        rc = ctl_unit_listen(u, "/api/v1/nodes", changed, &m->nodes);
    if (rc == 0)
        controller_enqueue(u->controller, all);
    return rc;
}
