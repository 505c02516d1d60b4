/*
 * See policies.h. Each sync sends the runtime the difference from the last. The policies of
 * namespaces with local pods are recompiled when one of them or of those pods changes; pods of
 * other nodes change only the members of address groups.
 */
#include "node/kubelet/policy/policies.h"

#include <stdlib.h>

#include "kube/machine_api/address_group.h"
#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "lib/ipc/disable.h"
#include "lib/net/pool_notes.h"
#include "node/kubelet/context.h"
#include "node/kubelet/network/network.h"
#include "node/kubelet/pod.h"
#include "node/kubelet/policy/group_members.h"
#include "node/kubelet/policy/policy_table.h"
#include "node/kubelet/policy/proxy_sources.h"
#include "node/kubelet/sandbox.h"
#include "node/kubelet/status/events.h"

enum { GATHER_MS = 10, GATHER_MAX_MS = 1000, GROUPS_PER_MS = 2, APART_MS = 100, RETRY_MS = 5000 };
enum { REPEAT_EVENTS_MS = 30 * 60 * 1000 }; /* events last an hour */
enum { ENTRIES_MAX = 300000, MAX_RULE_ENTRIES = 250000, ROUND_BYTES = 256 * 1024 * 1024 };

struct subject { /* a pod with an address */
    struct pod *pod;
    uint64_t seen;    /* hash of its labels and its address */
    uint64_t awaited; /* the round that its sandbox waits for; 0: none */
    char *isolation;  /* what its event says; NULL: no policy selects it */
    bool unreported;
};

struct policies {
    struct node *node;
    struct cache *policies, *groups; /* NULL: the part is disabled; until one is needed */
    struct map subjects;             /* by uid */
    struct loop_timer timer, gather, repeat_events, retry, remind;
    struct client_pool entries; /* only reports: each round divides them afresh */
    struct holder_name refused; /* the largest namespace whose rules do not fit, or "" */
    int64_t requested_ms;
    uint64_t begun, enforced; /* rounds */
    struct members members;
    struct proxy_sources proxies;
    struct buf given; /* the entries of the policies */
    bool in_step;     /* the runtime has them, and the members */
    bool stale;       /* they are to be read again */
    bool requesting, again, requested_whole;
};

static struct subject *next_subject(struct policies *w, struct map_iter *it)
{
    struct str uid;
    void *value;
    return map_iter_next(&w->subjects, it, &uid, &value) ? value : NULL;
}

static void schedule(void *ctx)
{
    struct policies *w = ctx;
    const int64_t since = loop_now_ms(w->node->loop) - w->requested_ms;
    w->again = w->requesting;
    if (!w->requesting && !loop_timer_armed(&w->timer))
        loop_timer_set(w->node->loop, &w->timer, since > APART_MS ? GATHER_MS : APART_MS - since);
}

static void reread(void *ctx)
{
    ((struct policies *)ctx)->stale = true;
    schedule(ctx);
}

/* True also when memory runs out. */
static bool has_addresses(const struct object *group)
{
    struct arena a CLEANUP_ARENA;
    arena_init(&a, ROUND_BYTES);
    const struct json *tree = object_read(group, &a);
    return json_count(json_get(tree, "addresses")) || (group && !tree);
}

/* A round visits all groups, so the more there are, the longer their changes are gathered. */
static void group_changed(void *ctx, struct object *old, struct object *new)
{
    struct policies *w = ctx;
    const int64_t delay_ms = (int64_t)w->members.groups.count / GROUPS_PER_MS;
    if (!members_uses(&w->members, new ? new : old) || !(has_addresses(new) || has_addresses(old)))
        return;
    if (delay_ms < APART_MS)
        schedule(w);
    else if (!loop_timer_armed(&w->gather))
        loop_timer_set(w->node->loop, &w->gather,
                       delay_ms < GATHER_MAX_MS ? delay_ms : GATHER_MAX_MS);
}

static void policy_changed(void *ctx, struct object *old, struct object *new)
{
    struct policies *w = ctx;
    struct map_iter it;
    map_iter_init(&w->subjects, &it);
    for (const struct subject *s; (s = next_subject(w, &it));)
        if (cstr_eq(s->pod->namespace, (new ? new : old)->namespace))
            reread(w);
}

static const struct cache_handlers of_policies = {policy_changed, reread},
                                   of_groups = {group_changed, schedule};

static int watch(struct policies *w, const char *path, const struct cache_handlers *handlers,
                 struct cache **ret_cache)
{
    struct cache_listener *listener;
    struct cache *c;
    int rc = cache_new(w->node->client, path, NULL, NULL, &c);
    if (rc == 0 && ((rc = offline_track(w->node->o.offline, c)) < 0 ||
                    (rc = cache_listen(c, handlers, w, &listener)) < 0))
        cache_free(c);
    if (rc == 0)
        *ret_cache = c;
    return rc;
}

/* ---- pods ---- */

static void subject_free(void *value)
{
    struct subject *s = value;
    mem_free(s->isolation);
    mem_free(s);
}

/* While the part is disabled no pod is, and so the runtime gets an empty table. */
static bool is_subject(const struct pod *p)
{
    return p->node->policies->policies && !network_is_host(p) && network_addrs(p).count > 0 &&
           p->state != POD_GONE;
}

/* NULL: out of memory. */
static struct subject *subject_of(struct pod *p)
{
    struct policies *w = p->node->policies;
    struct subject *s = map_get(&w->subjects, str_of(p->uid));
    if (!s &&
        (!(s = mem_zalloc(sizeof *s)) || map_set(&w->subjects, str_of(p->uid), s, NULL) < 0)) {
        mem_free(s);
        return NULL;
    }
    s->pod = p;
    return s;
}

/* One that has ended may still name an address that is another's by now. */
static size_t held_addrs(const struct pod *p)
{
    return sandbox_is_running(p) || p->state < POD_ENDED ? network_addrs(p).count : 0;
}

static uint64_t hash_addr(uint64_t h, const struct net_addr *a)
{
    return (h * 31 + str_hash(str_make(a->ip, a->family == 6 ? 16 : 4))) * 65599 + a->port;
}

void policies_sync(struct step *s)
{
    if (!is_subject(s->pod)) {
        policies_forget(s->pod);
        return;
    }
    struct subject *subject = subject_of(s->pod);
    uint64_t seen = hash_addr(held_addrs(s->pod), &network_addrs(s->pod).at[0]);
    for (const struct json *j = json_first(json_path(s->tree, "metadata.labels")); j; j = j->next)
        seen = (seen * 31 + str_hash(j->key)) * 31 + str_hash(json_str(j));
    if (!subject || subject->seen != seen)
        reread(s->pod->node->policies);
    if (subject)
        subject->seen = seen;
}

void policies_forget(struct pod *p)
{
    struct subject *s = map_remove(&p->node->policies->subjects, str_of(p->uid));
    if (!s)
        return;
    subject_free(s);
    reread(p->node->policies);
}

struct search {
    const struct json *pod;
    bool found;
};

static bool find_selecting(void *ctx, struct object *policy)
{
    struct search *s = ctx;
    struct arena a CLEANUP_ARENA = {0};
    arena_init(&a, LIMIT_REQUEST_ARENA);
    s->found = policy_selects(&a, object_read(policy, &a), s->pod);
    return !s->found;
}

bool policies_enforced(struct step *s)
{
    struct policies *w = s->pod->node->policies;
    struct search search = {.pod = s->tree};
    if (!is_subject(s->pod))
        return true;
    struct subject *subject = subject_of(s->pod);
    if (!subject) {
        pod_retry_later(s->pod);
        return false;
    }
    cache_index_each(w->policies, "namespace", s->pod->namespace, find_selecting, &search);
    if ((cache_synced(w->policies) && !search.found) ||
        (subject->awaited && subject->awaited <= w->enforced)) {
        subject->awaited = 0;
        return true;
    }
    if (!subject->awaited) {
        subject->awaited = w->begun + 1;
        reread(w);
    }
    return false;
}

/* ---- a round ---- */

struct round {
    struct policies *w;
    struct arena arena;
    struct policy_input in;
    struct json *namespaces; /* that have pods here and policies */
    struct buf former;
    bool overflows;
};

static uint32_t use_group(void *ctx, const char *namespace, const struct json *spec)
{
    struct round *r = ctx;
    if (!r->w->groups && watch(r->w, ADDRESS_GROUPS_PATH, &of_groups, &r->w->groups) < 0)
        r->arena.failed = true;
    struct arena a CLEANUP_ARENA;
    arena_init(&a, ROUND_BYTES);
    const char *name = address_group_name(&a, spec);
    r->arena.failed |= a.failed;
    const uint32_t number = r->arena.failed ? 0 : members_use(&r->w->members, namespace, name);
    r->arena.failed |= !number;
    return number;
}

static bool note_namespace(void *ctx, struct object *policy)
{
    struct round *r = ctx;
    json_set_bool(&r->arena, r->namespaces, policy->namespace, true);
    return false;
}

/* On the policy, and on the pods here that it selects. */
static void warn_closed(struct policies *w, struct object *policy, const char *reason)
{
    struct arena a CLEANUP_ARENA = {0};
    char message[EVENTS_MESSAGE_BYTES];
    struct map_iter it;
    str_shorten_format(message, sizeof message,
                       "NetworkPolicy %s isolates its pods on node %s but allows no traffic: %s",
                       policy->name, w->node->o.node_name, reason);
    log_err("%s: %s", policy->namespace, message);
    events_warn(w->node, "NetworkPolicy", policy, "FailedNetworkPolicy", message);
    arena_init(&a, ROUND_BYTES);
    const struct json *tree = object_read(policy, &a);
    map_iter_init(&w->subjects, &it);
    for (const struct subject *s; (s = next_subject(w, &it));) {
        struct arena scratch CLEANUP_ARENA = {.cap_bytes = ROUND_BYTES};
        if (cstr_eq(s->pod->namespace, policy->namespace) &&
            policy_selects(&scratch, tree, pod_tree(s->pod, &scratch)))
            events_pod(s->pod, NULL, "Warning", "FailedNetworkPolicy", "%s", message);
    }
}

/* As policy_table_add. The tree is freed at once, or large policies would fail the whole round. */
static bool compile_policy(struct round *r, const struct object *policy)
{
    struct arena a CLEANUP_ARENA;
    arena_init(&a, ROUND_BYTES);
    const bool fits = policy_table_add(&r->in, object_json(policy, &a));
    r->in.arena->failed |= a.failed;
    return fits;
}

static bool add_policy(void *ctx, struct object *policy)
{
    struct round *r = ctx;
    if (!compile_policy(r, policy))
        warn_closed(r->w, policy, "its rules exceed the node's limit of addresses and ports");
    return !r->arena.failed;
}

static bool try_policy(void *ctx, struct object *policy)
{
    struct round *r = ctx;
    r->overflows = !compile_policy(r, policy);
    return !r->overflows && !r->in.arena->failed;
}

static void clear_table(struct round *r)
{
    buf_clear(&r->in.entries);
    r->in.admits_proxies = r->overflows = false;
    for (size_t i = 0; i < r->in.pod_count; i++)
        r->in.pods[i].isolated_by[0] = r->in.pods[i].isolated_by[1] = NULL;
    members_unuse(&r->w->members);
}

struct demand {
    const char *namespace;
    size_t bytes;
};

static struct demand demand_of(struct round *r, const char *namespace)
{
    CLEANUP_ARENA struct arena scratch;
    arena_init(&scratch, ROUND_BYTES);
    r->in.arena = &scratch;
    cache_index_each(r->w->policies, "namespace", namespace, try_policy, r);
    const size_t bytes = r->overflows || scratch.failed ? SIZE_MAX : buf_len(&r->in.entries);
    r->in.arena = &r->arena;
    clear_table(r);
    return (struct demand){namespace, bytes};
}

static int compare_demands(const void *a, const void *b)
{
    const struct demand *x = a, *y = b;
    if (x->bytes != y->bytes)
        return x->bytes < y->bytes ? -1 : 1;
    return strcmp(x->namespace, y->namespace);
}

/* So it is the largest namespaces whose policies do not fit. */
static void add_smallest_first(struct round *r)
{
    struct demand *all = arena_alloc(&r->arena, json_count(r->namespaces) * sizeof *all);
    size_t count = 0;
    if (!all)
        return;
    clear_table(r);
    for (const struct json *j = json_first(r->namespaces); j; j = j->next)
        all[count++] = demand_of(r, j->key.p);
    qsort(all, count, sizeof *all, compare_demands);
    for (size_t i = 0; i < count; i++) {
        cache_index_each(r->w->policies, "namespace", all[i].namespace, add_policy, r);
        r->w->refused = holder_of_namespace(str_of(all[i].namespace));
    }
}

/* Those that run since before the kubelet started may not have been looked at yet. */
static bool find_subjects(struct node *n)
{
    struct map_iter it;
    struct str uid;
    void *pod;
    map_iter_init(&n->pods, &it);
    while (map_iter_next(&n->pods, &it, &uid, &pod))
        if (is_subject(pod) && !subject_of(pod))
            return false;
    return true;
}

static void note_isolation(struct arena *a, struct subject *s, const struct policy_pod *pod)
{
    const char *in = pod->isolated_by[POLICY_INGRESS], *out = pod->isolated_by[POLICY_EGRESS];
    const char *text =
        in || out ? arena_printf(a, "Ingress is %s%s; egress is %s%s", in ? "limited by " : "open",
                                 in ? in : "", out ? "limited by " : "open", out ? out : "")
                  : NULL;
    if (!pod->addr_count)
        return;
    s->unreported |= !cstr_eq(text ? text : "", s->isolation ? s->isolation : "");
    node_text_set(&s->isolation, text);
}

/* The arena's limit grows by what a pod takes, or one namespace's pods could fail the round. */
static struct policy_pod read_pod(struct round *r, const struct pod *p)
{
    struct arena a CLEANUP_ARENA = {.cap_bytes = ROUND_BYTES};
    struct policy_pod pod = {
        .namespace = p->namespace, .addrs = network_addrs(p).at, .addr_count = held_addrs(p)};
    const size_t before = r->arena.used_bytes;
    if (json_get(r->namespaces, p->namespace))
        policy_pod_read(&pod, &r->arena, pod_tree(p, &a));
    r->arena.cap_bytes += r->arena.used_bytes - before;
    r->arena.failed |= a.failed;
    return pod;
}

static bool make_table(struct round *r)
{
    struct policies *w = r->w;
    struct map_iter it;
    struct subject *s;
    if (!find_subjects(w->node))
        return false;
    r->namespaces = json_new(&r->arena, JSON_OBJECT);
    members_unuse(&w->members);
    r->in.pods = arena_zalloc(&r->arena, (w->subjects.count + 1) * sizeof *r->in.pods);
    for (map_iter_init(&w->subjects, &it); !r->arena.failed && (s = next_subject(w, &it));) {
        const struct pod *p = s->pod;
        cache_index_each(w->policies, "namespace", p->namespace, note_namespace, r);
        r->in.pods[r->in.pod_count++] = read_pod(r, p);
    }
    w->refused = (struct holder_name){0};
    for (const struct json *j = json_first(r->namespaces); j && !r->overflows; j = j->next)
        cache_index_each(w->policies, "namespace", j->key.p, try_policy, r);
    if (r->overflows)
        add_smallest_first(r);
    const struct policy_pod *pod = r->in.pods;
    for (map_iter_init(&w->subjects, &it); !r->arena.failed && (s = next_subject(w, &it));)
        note_isolation(&r->arena, s, pod++);
    return !r->arena.failed && !r->in.entries.failed &&
           proxy_sources_want(&w->proxies, r->in.admits_proxies) == 0;
}

static void report(struct policies *w, const struct subject *s)
{
    events_pod(s->pod, NULL, "Normal", "NetworkPolicy", "%s",
               s->isolation ? s->isolation : "Ingress and egress are open");
    if (s->isolation && !loop_timer_armed(&w->repeat_events))
        loop_timer_set(w->node->loop, &w->repeat_events, REPEAT_EVENTS_MS);
}

static void warn_if_omitted(struct policies *w)
{
    if (w->members.omitted)
        events_node(w->node, "Warning", "FailedNetworkPolicy",
                    "The NetworkPolicies of this node's pods have more than 300,000 addresses and "
                    "ports, so the widest selectors match no peer; narrow those in namespace %s",
                    w->members.omitted);
}

/* A report expires, but this state lasts. */
static void report_if_full(void *ctx)
{
    struct policies *w = ctx;
    if (!w->refused.text[0] && !w->members.omitted)
        return;
    const struct holder_name largest =
        w->refused.text[0] ? w->refused : holder_of_namespace(str_of(w->members.omitted));
    client_pool_report(&w->entries, largest.text);
    loop_timer_set(w->node->loop, &w->remind, SHARE_REPORTED_MS / 2);
}

static void repeat_events(void *ctx)
{
    struct policies *w = ctx;
    struct map_iter it;
    warn_if_omitted(w);
    map_iter_init(&w->subjects, &it);
    for (const struct subject *s; (s = next_subject(w, &it));)
        if (s->isolation && !s->unreported && held_addrs(s->pod))
            report(w, s);
}

struct rejection {
    struct policies *w;
    uint64_t number;
    const char *reason;
};

static bool warn_if_rejected(void *ctx, struct object *policy)
{
    const struct rejection *r = ctx;
    if (str_hash_stable(str_of(policy->uid)) == r->number)
        warn_closed(r->w, policy, r->reason);
    return true;
}

/* A whole table begins with `given`; what follows are the members of groups. */
static void rejected(void *ctx, size_t index, const char *reason)
{
    struct policies *w = ctx;
    const struct policy_table t = policy_table_of(&w->given, NULL);
    w->in_step = false;
    loop_timer_set(w->node->loop, &w->retry, RETRY_MS);
    if (index < t.count)
        cache_each(w->policies, warn_if_rejected,
                   &(struct rejection){w, t.at[index].number, reason});
    else
        events_node(w->node, "Warning", "FailedNetworkPolicy",
                    "Pod and namespace selectors of NetworkPolicies match no peer: %s", reason);
}

static void done(void *ctx, const struct runtime_result *r)
{
    struct policies *w = ctx;
    struct map_iter it;
    struct subject *s;
    const bool was_change = w->requesting && !w->requested_whole;
    w->requesting = false;
    if (r->rc < 0 &&
        was_change) { /* only in a whole table can the runtime close what is rejected */
        log_warn("network policies: a change failed, the whole table follows: %s", r->message);
        w->in_step = false;
        schedule(w);
        return;
    }
    if (r->rc < 0) {
        log_err("network policies: %s", r->message);
        w->in_step = false;
        loop_timer_set(w->node->loop, &w->retry, RETRY_MS);
    } else {
        w->enforced = w->begun;
    }
    for (map_iter_init(&w->subjects, &it); (s = next_subject(w, &it));) {
        if (r->rc < 0 && s->isolation)
            events_pod(s->pod, NULL, "Warning", "FailedNetworkPolicy", "%s", r->message);
        else if (r->rc == 0 && s->unreported)
            report(w, s);
        s->unreported &= r->rc < 0;
        if (s->awaited && r->rc == 0)
            pod_wake(s->pod);
    }
    if (w->again)
        schedule(w);
}

/* Leaves the policies in both lists if they have changed, else in neither. False: a family has got
 * its first or lost its last pod. */
static bool compare_policies(struct round *r)
{
    struct policies *w = r->w;
    const struct policy_table t = policy_table_of(&r->in.entries, &w->given);
    if (w->in_step && t.count == t.former_count && policy_entries_equal(t.at, t.former, t.count)) {
        buf_clear(&r->in.entries);
        return true;
    }
    for (uint8_t family = 4; family <= 6 && w->in_step; family += 2)
        if (policy_entries_isolate(t.at, t.count, family) !=
            policy_entries_isolate(t.former, t.former_count, family))
            return false;
    buf_done(&r->former);
    r->former = w->given;
    buf_init(&w->given, r->former.max_bytes);
    buf_append_str(&w->given, buf_str(&r->in.entries));
    return true;
}

static void add_fresh(struct round *r)
{
    struct map_iter it;
    map_iter_init(&r->w->subjects, &it);
    for (const struct subject *s; (s = next_subject(r->w, &it));) {
        const bool fresh =
            s->isolation && s->awaited > r->w->enforced && !sandbox_is_running(s->pod);
        for (size_t i = 0; fresh && i < network_addrs(s->pod).count; i++) {
            const struct policy_entry e = {.kind = POLICY_FRESH,
                                           .first = network_addrs(s->pod).at[i]};
            buf_append(&r->in.entries, &e, sizeof e);
        }
    }
}

/* Groups get the room that all else leaves in a whole table, where each pod may be fresh. */
static void add_members(struct round *r)
{
    struct policies *w = r->w;
    const bool warned = w->members.omitted;
    const size_t used =
        policy_table_of(&w->given, NULL).count + w->proxies.given.count + 2 * w->subjects.count;
    members_take(&w->members, w->groups, used < ENTRIES_MAX ? ENTRIES_MAX - used : 0, &r->former,
                 &r->in.entries);
    if (!warned)
        warn_if_omitted(w);
    report_if_full(w);
}

/* False: out of memory, or too many entries. */
static bool give(struct round *r)
{
    struct policies *w = r->w;
    if (w->stale && !make_table(r))
        return false;
    if (w->groups && !cache_synced(w->groups))
        return true;
    if (w->stale && !compare_policies(r)) {
        w->in_step = false;
        loop_timer_set(w->node->loop, &w->timer, 0);
        return true;
    }
    proxy_sources_take(&w->proxies, &r->former, &r->in.entries);
    add_members(r);
    add_fresh(r);
    if (w->given.failed || r->former.failed || r->in.entries.failed)
        return false;
    const struct policy_table t = policy_table_of(&r->in.entries, w->in_step ? &r->former : NULL);
    w->begun++;
    w->stale = false;
    if (t.partial && !t.count && !t.former_count) {
        done(w, &(struct runtime_result){0, ""});
        return true;
    }
    w->requesting = w->in_step = true;
    w->requested_whole = !t.partial;
    w->requested_ms = loop_now_ms(w->node->loop);
    w->node->runtime->ops->policy_apply(w->node->runtime->self, &t, rejected, done, w);
    return true;
}

/* Until all is known, the kernel keeps what it has from before the kubelet started. */
static void run_round(void *ctx)
{
    struct policies *w = ctx;
    struct round r = {
        .w = w,
        .in = {.arena = &r.arena, .group = use_group, .ctx = &r, .max_entries = MAX_RULE_ENTRIES}};
    if (!network_up(w->node->network) || (w->policies && !cache_synced(w->policies)))
        return;
    if (!w->in_step) {
        members_clear(&w->members);
        proxy_sources_clear(&w->proxies);
        w->stale = true;
    }
    arena_init(&r.arena, ROUND_BYTES);
    buf_init(&r.in.entries, w->given.max_bytes);
    buf_init(&r.former, w->given.max_bytes);
    if (!give(&r))
        done(w,
             &(struct runtime_result){-E_LIMIT, "out of memory, or the policies of this node's "
                                                "pods have more than 300,000 addresses and ports"});
    buf_done(&r.former);
    buf_done(&r.in.entries);
    arena_done(&r.arena);
}

/* ---- life ---- */

int policies_new(struct node *n, struct policies **ret_policies)
{
    struct policies *w = mem_zalloc(sizeof *w);
    if (!w)
        return -E_NOMEM;
    w->node = n;
    w->proxies = (struct proxy_sources){.node = n, .changed = schedule, .ctx = w};
    loop_timer_init(&w->timer, run_round, w);
    loop_timer_init(&w->repeat_events, repeat_events, w);
    loop_timer_init(&w->retry, schedule, w);
    loop_timer_init(&w->gather, schedule, w);
    loop_timer_init(&w->remind, report_if_full, w);
    static const struct client_pool_type type = {"NetworkPolicy addresses and ports",
                                                 "simplify its policies", ENTRIES_MAX, NULL};
    client_pool_init(&w->entries, &type, n->loop, pool_notes_reporter(n->o.pool_notes));
    buf_init(&w->given, ENTRIES_MAX * sizeof(struct policy_entry));
    if (disable_has(json_get(n->o.settings, DISABLE_KEY), PART_NETWORK_POLICY)) {
        *ret_policies = w;
        return 0;
    }
    int rc = watch(w, NETWORK_POLICIES_PATH, &of_policies, &w->policies);
    if (rc < 0 || (rc = cache_index_add(w->policies, "namespace", cache_index_namespace)) < 0) {
        policies_free(w);
        return rc;
    }
    *ret_policies = w;
    return 0;
}

void policies_free(struct policies *w)
{
    if (!w)
        return;
    loop_timer_cancel(w->node->loop, &w->timer);
    loop_timer_cancel(w->node->loop, &w->repeat_events);
    loop_timer_cancel(w->node->loop, &w->retry);
    loop_timer_cancel(w->node->loop, &w->gather);
    loop_timer_cancel(w->node->loop, &w->remind);
    members_clear(&w->members);
    buf_done(&w->given);
    cache_free(w->policies);
    cache_free(w->groups);
    proxy_sources_done(&w->proxies);
    map_done(&w->subjects, subject_free);
    mem_free(w);
}

void policies_start(struct policies *w)
{
    w->requesting = false; /* a former runtime answers no more */
    w->in_step = false;
    loop_timer_cancel(w->node->loop, &w->timer);
    schedule(w);
}

void policies_restore(struct policies *w)
{
    w->in_step = false;
    schedule(w);
}
