/*
 * See path_checks.h. A round attaches the namespace, and then checks all paths side by side:
 *
 *   FROM_POD --fails--> FROM_HOST --> blocked, or silent
 *      | works, to a peer
 *   LARGE_ECHO --fails--> SMALL_ECHO --> loses large packets, or works (ICMP is filtered)
 *
 * The checks of a kubelet and of the node's own pods have only FROM_HOST.
 */
#include "node/kubelet/network/path_checks.h"

#include "kube/health/paths.h"
#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/condition.h"
#include "lib/net/dns.h"
#include "lib/port/route_probe.h"
#include "node/kubelet/context.h"
#include "node/kubelet/network/network.h"
#include "node/kubelet/network/packet_probe.h"
#include "node/kubelet/network/path_message.h"
#include "node/kubelet/network/routes.h"
#include "node/kubelet/status/register.h"

#define CANNOT_CHECK "the pod network cannot be checked: "

enum { IDLE_MS = 10 * 1000, UNDECIDED_MS = 1000, FAILING_MS = 3000 }; /* between rounds */
enum { LEASE_AGE_MS = 15 * 1000, TRIAL_FAILURES = 3, MESSAGE_BYTES = 32 * 1024 };

enum stage { FROM_POD, FROM_HOST, LARGE_ECHO, SMALL_ECHO };

struct history {
    struct path_verdict v;
    int64_t worked_ms; /* the start of the last round in which it did */
    /* At the last failure: where the host wrongly routes pods' addresses, and that link's subnet if
     * it is the reason. */
    char wrong_link[CHECK_LINK_BYTES];
    struct net_prefix overlap;
};

struct check {
    struct path_checks *all;
    struct path_target target;
    struct history history;
    struct packet_probe probe;
    enum stage stage;
};

struct path_checks {
    struct node *node;
    const struct cache *slices;
    bool enabled;
    struct loop_timer timer;
    struct check checks[PATH_TARGETS];
    size_t count;
    char kubelet_turn[PATH_NAME_BYTES];

    /* The running round, or the last one */
    int64_t began_ms;
    unsigned pending;
    struct net_addr addrs[2]; /* family 0: pods have all addresses */
    uint32_t mtu;
    struct check_hints hints[2];
    struct node_path_limits limits;
    struct err error; /* of the checks themselves */

    int64_t completed_ms; /* the start of the last complete round */
    struct path_verdict setup;
    struct err setup_error;
    const char *reason; /* of the failure; NULL: there is none */
    char *failure, *record;
    bool inherits; /* the failure of an earlier process, until every path has a verdict */
};

/* ---- results ---- */

static bool is_service(const struct check *c)
{
    return c->target.kind == PATH_TO_DNS || c->target.kind == PATH_TO_API;
}

static bool starts_at_host(const struct check *c)
{
    return c->target.kind == PATH_TO_KUBELET || c->target.kind == PATH_TO_OWN_PODS;
}

static bool share_cause(const struct check *a, const struct check *b)
{
    const bool local = is_service(a) && is_service(b);
    if (a->history.wrong_link[0] || b->history.wrong_link[0])
        return cstr_eq(a->history.wrong_link, b->history.wrong_link) &&
               a->target.to.family == b->target.to.family &&
               path_result_fails(b->history.v.verdict);
    if (a->target.kind == PATH_TO_OWN_PODS) /* each family has its commands */
        return a == b;
    return a->history.v.verdict == b->history.v.verdict &&
           a->target.other_port == b->target.other_port &&
           (a->target.kind == b->target.kind || (local && a->history.v.verdict == PATH_BLOCKED));
}

static const struct check *find_alike(const struct check *c, const struct check *from)
{
    for (; from < c->all->checks + c->all->count; from++)
        if (share_cause(c, from))
            return from;
    return NULL;
}

/* A peer that fails over both families is named once. */
static void write_names(const struct check *first, struct buf *out)
{
    path_message_name(out, &first->target);
    for (const struct check *last = first, *c; (c = find_alike(first, last + 1)); last = c)
        if (c->target.kind == PATH_TO_PEER ? !cstr_eq(c->target.peer, last->target.peer)
                                           : c->target.kind != PATH_TO_OWN_PODS) {
            buf_puts(out, " or ");
            path_message_name(out, &c->target);
        }
}

static void write_cause(const struct check *c, enum path_result failure, struct buf *out)
{
    buf_puts(out, ": ");
    if (c->history.wrong_link[0])
        path_message_wrong_link(out, c->all->node, &c->target, c->history.wrong_link,
                                &c->history.overlap);
    else
        path_message_cause(out, c->all->node, &c->target, failure, c->all->hints);
}

static const char *write_failure(const struct path_checks *all, struct buf *out)
{
    const char *reason = NULL;
    if (path_result_fails(all->setup.verdict)) {
        buf_printf(out, CANNOT_CHECK "%s; new pods probably get no network either",
                   all->setup_error.text);
        return "PathCheckFailed";
    }
    for (const struct check *c = all->checks; c < all->checks + all->count; c++) {
        if (!path_result_fails(c->history.v.verdict) || find_alike(c, all->checks) != c)
            continue;
        buf_printf(out, "%s%s cannot reach ", reason ? ". Also, " : "",
                   path_message_source(&c->target));
        write_names(c, out);
        write_cause(c, c->history.v.verdict, out);
        if (!reason)
            reason = path_message_reason(&c->target);
    }
    return reason;
}

static const char *write_record(const struct path_checks *all, struct arena *a)
{
    struct json *record = json_new(a, JSON_OBJECT);
    char text[NET_ADDR_TEXT];
    if (all->setup.verdict != PATH_WORKS)
        return "{}";
    for (size_t i = 0; i < 2 && all->addrs[i].family && !all->limits.behind_nat; i++)
        json_append(a, json_array_at(a, record, "addresses"),
                    json_new_cstr(a, net_addr_format(&all->addrs[i], false, text)));
    json_set_i64(a, record, "mtu", all->mtu);
    json_set_i64(a, record, "tunnelPort", path_targets_tunnel_port(all->node));
    struct json *working = json_array_at(a, record, "working");
    for (const struct check *c = all->checks; c < all->checks + all->count; c++)
        if (c->history.v.verdict == PATH_WORKS && (is_service(c) || c->target.kind == PATH_TO_PEER))
            json_append(a, working, json_new_cstr(a, c->target.name));
    return node_json_text(a, record);
}

static void publish(struct path_checks *all)
{
    struct arena a CLEANUP_ARENA;
    struct buf text CLEANUP_BUF;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    buf_init(&text, MESSAGE_BYTES);
    const char *reason = write_failure(all, &text), *record = write_record(all, &a);
    const char *failure = reason ? buf_cstr(&text) : NULL;
    const bool changed = !cstr_eq(failure, all->failure);
    if (a.failed || text.failed || (!changed && cstr_eq(record, all->record)))
        return;
    if (changed && failure) {
        log_warn("%s", failure);
        node_event(all->node, true, reason, failure);
    } else if (changed) {
        log_info("the checks of the pod network pass again");
    }
    all->reason = reason;
    node_text_set(&all->failure, failure);
    node_text_set(&all->record, record);
    registration_refresh(all->node->registration);
}

static bool is_undecided(const struct path_checks *all)
{
    for (const struct check *c = all->checks; c < all->checks + all->count; c++)
        if (c->history.v.verdict == PATH_UNKNOWN)
            return true;
    return all->setup.verdict == PATH_UNKNOWN;
}

struct path_condition path_checks_condition(const struct path_checks *all, struct arena *a,
                                            const struct json *current)
{
    const char *blocked = network_firewall_problem(all->node->network);
    const struct json *before = all->enabled ? health_paths_condition(current) : NULL;
    const bool failed_before = condition_is_false(current, HEALTH_PATHS_CONDITION);
    if (blocked && blocked[0]) { /* which explains every failure but that of DNS */
        const struct check *dns = &all->checks[0];
        if (all->count && dns->target.kind == PATH_TO_DNS &&
            path_result_fails(dns->history.v.verdict))
            blocked = arena_printf(a, "pods cannot reach cluster DNS, and %s", blocked);
        return (struct path_condition){false, HEALTH_FIREWALL_BLOCKS, blocked ? blocked : ""};
    }
    if (all->failure)
        return (struct path_condition){false, all->reason, all->failure};
    if (before && (!all->record || (failed_before && all->inherits)))
        return (struct path_condition){!failed_before, json_path_cstr(before, "reason"),
                                       json_path_cstr(before, "message")};
    if (all->record && !all->addrs[0].family)
        return (struct path_condition){true, "PathsNotChecked",
                                       "the pod CIDR has no free address for the checks"};
    if (all->record)
        return (struct path_condition){true, "PathsChecked", "no check of the pod network fails"};
    if (blocked && condition_find(current, HEALTH_PATHS_CONDITION))
        return (struct path_condition){true, HEALTH_FIREWALL_ALLOWS,
                                       "the host's firewall forwards pod traffic"};
    return (struct path_condition){0};
}

bool path_checks_annotate(const struct path_checks *all, struct arena *a,
                          const struct json *current, struct json *patch)
{
    const struct json *annotations = json_path(current, "metadata.annotations");
    if (!all->record || !current ||
        str_is(json_str(json_get(annotations, HEALTH_PATHS_ANNOTATION)), all->record))
        return false;
    json_set_cstr(a, json_object_at(a, json_object_at(a, patch, "metadata"), "annotations"),
                  HEALTH_PATHS_ANNOTATION, all->record);
    return true;
}

static const struct check *find(const struct path_checks *all, const char *name)
{
    for (const struct check *c = all->checks; c < all->checks + all->count; c++)
        if (cstr_eq(c->target.name, name))
            return c;
    return NULL;
}

int node_check_path(struct node *n, const char *name, int64_t since_ms, struct err *err)
{
    struct path_checks *all = n->path_checks;
    const struct check *c = find(all, name);
    if (!all->enabled)
        return 0;
    if (path_result_fails(all->setup.last))
        return err_set(err, E_AGAIN, CANNOT_CHECK "%s", all->setup_error.text);
    if (!all->record || all->completed_ms < since_ms || (c && c->history.v.last == PATH_UNKNOWN)) {
        if (!all->pending)
            loop_timer_set(n->loop, &all->timer, 0);
        return err_set(err, E_AGAIN, "the pod network is still being checked");
    }
    /* network.tunnel_port changes only for all nodes, so the rollout has yet to reach that peer. */
    if (!c || c->target.other_port ||
        (c->target.kind == PATH_TO_PEER && c->history.v.last == PATH_SILENT) ||
        (c->history.worked_ms >= since_ms && c->history.v.failures.count < TRIAL_FAILURES))
        return 0;
    struct buf text CLEANUP_BUF;
    buf_init(&text, MESSAGE_BYTES);
    path_message_name(&text, &c->target);
    write_cause(c, c->history.v.last, &text);
    return err_set(err, E_UNAVAILABLE, "pods cannot reach %s", buf_cstr(&text));
}

/* ---- a round ---- */

static int64_t pause_ms(const struct path_checks *all)
{
    bool undecided = all->setup.last != all->setup.verdict;
    for (const struct check *c = all->checks; c < all->checks + all->count; c++)
        undecided |= c->history.v.last != c->history.v.verdict && c->history.v.last != PATH_UNKNOWN;
    return undecided ? UNDECIDED_MS : all->failure ? FAILING_MS : IDLE_MS;
}

static void leave_round(struct path_checks *all)
{
    struct loop *loop = all->node->loop;
    if (--all->pending)
        return;
    if (all->error.code && !path_result_fails(all->setup.verdict))
        all->setup_error = all->error;
    path_verdict_step(&all->setup, false, all->error.code ? PATH_SILENT : PATH_WORKS,
                      loop_now_ms(loop));
    all->completed_ms = all->began_ms;
    if (all->inherits && !is_undecided(all)) {
        all->inherits = false;
        registration_refresh(all->node->registration);
    }
    publish(all);
    loop_timer_set(loop, &all->timer, pause_ms(all));
}

struct servers {
    bool reached, blocked; /* one of them, from a pod in the last round */
    bool reported;
};

static struct servers summarize_servers(const struct path_checks *all)
{
    struct servers s = {0};
    for (const struct check *c = all->checks; c < all->checks + all->count; c++)
        if (c->target.kind == PATH_TO_SERVER) {
            s.reached |= c->history.v.last == PATH_WORKS && c->stage == FROM_POD;
            s.blocked |= c->history.v.last == PATH_BLOCKED;
            s.reported |= path_result_fails(c->history.v.verdict);
        }
    return s;
}

/* The Service picks a server at random, so one lost connection is a reason to try each. If pods
 * reach none directly, the Service's own check decides: firewalld passes only DNAT traffic. */
static bool suspects_a_server(const struct path_checks *all)
{
    const struct check *service = find(all, HEALTH_PATH_API);
    const struct servers s = summarize_servers(all);
    if (!service) /* the first round, which may inherit such a failure */
        return true;
    return s.reported || (s.blocked ? s.reached : path_result_fails(service->history.v.last));
}

static void find_wrong_link(struct check *c)
{
    const struct route_probe *routes = c->all->node->o.route_probe;
    const bool six = c->target.to.family == 6;
    const char *link = c->all->hints[six].wrong_link;
    struct host_address other = {0};
    if (routes && (link[0] || c->target.kind == PATH_TO_PEER) &&
        routes->find_overlap(link[0] ? &c->all->addrs[six] : &c->target.to, &other))
        link = other.name;
    STR_MUST_COPY(c->history.wrong_link, sizeof c->history.wrong_link, str_of(link));
    c->history.overlap = other.prefix;
}

/* Without the API, the Service fails anyway, and nothing says which peers are down. */
static void conclude(struct check *c, enum path_result result)
{
    const struct node *n = c->all->node;
    if (result == PATH_WORKS)
        c->history.worked_ms = c->all->began_ms;
    else if (!registration_renewed_within(n->registration, LEASE_AGE_MS))
        result = PATH_UNKNOWN;
    else if (c->target.kind == PATH_TO_API && summarize_servers(c->all).reported)
        result = PATH_UNKNOWN; /* it is explained, and chance must not change the message */
    if (path_result_fails(result) && c->target.kind != PATH_TO_KUBELET)
        find_wrong_link(c);
    path_verdict_step(&c->history.v, c->target.peer[0] != '\0', result, loop_now_ms(n->loop));
    leave_round(c->all);
}

static void enter(struct check *c, enum stage stage)
{
    const struct path_target *t = &c->target;
    char name[DNS_NAME_TEXT];
    struct packet_probe_request request = {
        .socket = {.kind = t->kind == PATH_TO_DNS ? CHECK_SOCKET_UDP : CHECK_SOCKET_TCP,
                   .from_pod = stage != FROM_HOST,
                   .to = stage == FROM_HOST ? t->from_host : t->to},
        .packet_bytes = stage == LARGE_ECHO ? t->mtu : 0,
        .name = name};
    STR_MUST_FORMAT(name, sizeof name, "kubernetes.default.svc.%s", c->all->node->o.cluster_domain);
    if (stage == LARGE_ECHO || stage == SMALL_ECHO) {
        request.socket.kind = CHECK_SOCKET_ECHO;
        request.socket.to.port = 0;
    }
    c->stage = stage;
    packet_probe_start(&c->probe, &request);
}

static void probed(void *ctx, int rc, const char *why)
{
    struct check *c = ctx;
    const bool lost = rc == -E_UNAVAILABLE;
    if (c->stage == SMALL_ECHO) {
        conclude(c, rc == 0 ? PATH_LOSES_LARGE_PACKETS : PATH_WORKS);
    } else if (c->stage == LARGE_ECHO) {
        if (lost)
            enter(c, SMALL_ECHO);
        else
            conclude(c, PATH_WORKS);
    } else if (rc == -E_AGAIN) {
        err_set(&c->all->error, E_AGAIN, "%s", why);
        conclude(c, PATH_UNKNOWN);
    } else if (starts_at_host(c)) {
        conclude(c, lost ? PATH_SILENT : PATH_WORKS);
    } else if (c->stage == FROM_HOST) {
        /* A server that is down is no fault of the pod network. */
        conclude(c, !lost                              ? PATH_BLOCKED
                    : c->target.kind == PATH_TO_SERVER ? PATH_WORKS
                                                       : PATH_SILENT);
    } else if (lost || c->target.kind == PATH_TO_PEER) {
        enter(c, lost ? FROM_HOST : LARGE_ECHO);
    } else {
        conclude(c, rc == 0 ? PATH_WORKS : PATH_WRONG_RESPONSE);
    }
}

static bool suspects_the_kubelet(const struct path_checks *all)
{
    for (const struct check *c = all->checks; c < all->checks + all->count; c++)
        if (c->target.kind == PATH_TO_KUBELET)
            return c->history.v.last != PATH_WORKS || c->history.v.verdict != PATH_WORKS;
    return false;
}

static void choose_targets(struct path_checks *all)
{
    struct node *n = all->node;
    struct path_targets targets;
    struct history kept[PATH_TARGETS];
    if (n->o.path_limits)
        all->limits = n->o.path_limits(n->o.ctx);
    path_targets_choose(n, all->limits, all->addrs, all->mtu, &targets);
    path_targets_add_kubelet(n, all->kubelet_turn, suspects_the_kubelet(all), &targets);
    if (all->slices && suspects_a_server(all))
        path_targets_add_servers(all->slices, &targets);
    for (size_t i = 0; i < targets.count; i++) {
        const struct check *c = find(all, targets.at[i].name);
        kept[i] = c ? c->history : (struct history){.worked_ms = -1};
    }
    all->count = targets.count;
    for (size_t i = 0; i < targets.count; i++) {
        all->checks[i].target = targets.at[i];
        all->checks[i].history = kept[i];
    }
}

static void read_hints(struct str *rest, struct check_hints *ret_hints)
{
    struct str field;
    str_shorten(ret_hints->wrong_link, CHECK_LINK_BYTES,
                str_split(rest, ':', &field) ? field : STR(""));
    for (int flow = 0; flow < CHECK_FLOWS; flow++)
        str_shorten(ret_hints->chains[flow], CHECK_CHAIN_BYTES,
                    str_split(rest, ':', &field) ? field : STR(""));
}

static void attached(void *ctx, const struct runtime_result *r)
{
    struct path_checks *all = ctx;
    uint64_t mtu;
    struct str rest = str_of(r->message), field;
    if (r->rc < 0 || !str_split(&rest, ':', &field) || str_to_u64(field, &mtu) < 0) {
        err_set(&all->error, E_AGAIN, "%s", r->message);
    } else {
        all->mtu = (uint32_t)mtu;
        for (size_t i = 0; i < 2; i++)
            read_hints(&rest, &all->hints[i]);
        choose_targets(all);
        all->pending += (unsigned)all->count;
        for (size_t i = 0; i < all->count; i++)
            enter(&all->checks[i], starts_at_host(&all->checks[i]) ? FROM_HOST : FROM_POD);
    }
    leave_round(all);
}

static void begin_round(void *ctx)
{
    struct path_checks *all = ctx;
    struct node *n = all->node;
    if (!node_ready(n) || node_is_shutting_down(n) || !routes_begun(n->routes) ||
        !cache_synced(n->services) || !cache_synced(routes_nodes(n->routes))) {
        loop_timer_set(n->loop, &all->timer, UNDECIDED_MS);
        return;
    }
    all->began_ms = loop_now_ms(n->loop);
    all->error = (struct err){0};
    all->pending = 1;
    network_spare_addrs(n->network, all->addrs);
    if (all->addrs[0].family) {
        n->runtime->ops->check_attach(n->runtime->self, all->addrs, attached, all);
    } else {
        all->count = 0;
        leave_round(all);
    }
}

/* ---- life ---- */

int path_checks_new(struct node *n, struct path_checks **ret_checks)
{
    const bool enabled = n->runtime->ops->check_attach && !network_by_plugins(n->network);
    const int rc = enabled ? path_targets_prepare(n) : 0;
    struct path_checks *all = rc == 0 ? mem_zalloc(sizeof *all) : NULL;
    if (!all)
        return rc < 0 ? rc : -E_NOMEM;
    all->node = n;
    all->enabled = enabled;
    all->inherits = true;
    for (struct check *c = all->checks; c < all->checks + PATH_TARGETS; c++) {
        c->all = all;
        packet_probe_init(&c->probe, n, probed, c);
    }
    loop_timer_init(&all->timer, begin_round, all);
    if (enabled)
        loop_timer_set(n->loop, &all->timer, UNDECIDED_MS);
    *ret_checks = all;
    return 0;
}

void path_checks_set_slices(struct node *n, const struct cache *slices)
{
    n->path_checks->slices = slices;
}

void path_checks_free(struct path_checks *all)
{
    if (!all)
        return;
    loop_timer_cancel(all->node->loop, &all->timer);
    for (size_t i = 0; i < PATH_TARGETS; i++)
        packet_probe_done(&all->checks[i].probe);
    mem_free(all->failure);
    mem_free(all->record);
    mem_free(all);
}
