/* See policy_table.h. */
#include "node/kubelet/policy/policy_table.h"

#include <stdlib.h>

#include "kube/machine_api/address_group.h"
#include "kube/machine_api/route_set.h"
#include "node/kubelet/policy/explain.h"

enum { EXPLAINED_BYTES = 350, NAMED_BYTES = 460 }; /* of isolated_by; an event holds two */

static const struct direction {
    const char *type, *rules, *peers;
} directions[] = {
    [POLICY_INGRESS] = {"Ingress", "spec.ingress", "from"},
    [POLICY_EGRESS] = {"Egress", "spec.egress", "to"},
};

struct context {
    struct policy_input *in;
    const char *namespace;
    enum policy_kind direction;
    const bool *selected;  /* by pod */
    struct arena *scratch; /* for this policy */
};

static void put(struct buf *to, struct policy_entry e)
{
    buf_append(to, &e, sizeof e);
}

/* ---- ranges of addresses ---- */

static unsigned bytes_of(const struct net_addr *a)
{
    return a->family == 6 ? 16 : 4;
}

static int compare(const struct net_addr *a, const struct net_addr *b)
{
    return a->family != b->family ? a->family - b->family : memcmp(a->ip, b->ip, bytes_of(a));
}

/* To the next address (+1) or the one before (-1). False: there is none. */
static bool step(struct net_addr *a, int by)
{
    for (unsigned i = bytes_of(a); i-- > 0;) {
        a->ip[i] = (uint8_t)(a->ip[i] + by);
        if (a->ip[i] != (by > 0 ? 0 : 0xff))
            return true;
    }
    return false;
}

static bool read_range(struct str cidr, struct policy_entry *ret_range)
{
    struct net_prefix p;
    if (net_prefix_parse(cidr, &p) < 0)
        return false;
    *ret_range =
        (struct policy_entry){.kind = POLICY_PEERS, .first = net_prefix_base(&p), .last = p.addr};
    for (unsigned bit = p.bits; bit < 8 * bytes_of(&p.addr); bit++)
        ret_range->last.ip[bit / 8] |= (uint8_t)(0x80 >> bit % 8);
    return true;
}

static int by_first(const void *a, const void *b)
{
    const struct policy_entry *x = a, *y = b;
    return compare(&x->first, &y->first);
}

/* Sorts, and joins those that overlap or touch. Returns how many are left. */
static size_t merge(struct buf *ranges)
{
    struct policy_entry *at = (void *)ranges->data;
    const size_t count = buf_len(ranges) / sizeof *at;
    size_t last = 0;
    if (!count)
        return 0;
    qsort(at, count, sizeof *at, by_first);
    for (size_t i = 1; i < count; i++) {
        struct net_addr behind = at[last].last;
        if (behind.family != at[i].first.family ||
            (step(&behind, 1) && compare(&behind, &at[i].first) < 0))
            at[++last] = at[i];
        else if (compare(&at[last].last, &at[i].last) < 0)
            at[last].last = at[i].last;
    }
    buf_truncate(ranges, (last + 1) * sizeof *at);
    return last + 1;
}

/* The API lets only exceptions through that lie in the block. One that cannot be read closes it. */
static void add_block(struct buf *ranges, struct str cidr, const struct json *except)
{
    struct buf holes CLEANUP_BUF = {0};
    struct policy_entry rest, hole;
    buf_init(&holes, ranges->max_bytes);
    if (!read_range(cidr, &rest))
        return;
    for (const struct json *j = json_first(except); j; j = j->next) {
        if (!read_range(json_str(j), &hole))
            return;
        put(&holes, hole);
    }
    ranges->failed |= holes.failed;
    const struct policy_entry *at = (const void *)holes.data;
    for (size_t i = 0, count = merge(&holes); i < count; i++) {
        struct policy_entry before = {
            .kind = POLICY_PEERS, .first = rest.first, .last = at[i].first};
        if (step(&before.last, -1) && compare(&before.first, &before.last) <= 0)
            put(ranges, before);
        rest.first = at[i].last;
        if (!step(&rest.first, 1) || compare(&rest.first, &rest.last) > 0)
            return;
    }
    put(ranges, rest);
}

/* ---- rules ---- */

static void add_group(const struct context *c, const struct json *spec, struct policy_entry e)
{
    e.number = c->in->group(c->in->ctx, c->namespace, spec);
    put(&c->in->entries, e);
}

#define NAME_LABEL "kubernetes.io/metadata.name"

/* The proxy counts as a pod without labels. A node cannot read its namespace, so a selector that
 * depends on any other label than the name does not match. */
static bool selects_proxy(struct arena *a, const struct json *peer)
{
    struct address_group g;
    if (address_group_init(&g, a, "", peer) < 0 || g.namespace)
        return false;
    for (uint32_t i = 0; i < g.namespaces.term_count; i++)
        if (!str_is(g.namespaces.terms[i].key, NAME_LABEL))
            return false;
    struct json *labels = json_new(a, JSON_OBJECT);
    json_set_cstr(a, labels, NAME_LABEL, ROUTE_SET_NAMESPACE);
    return selector_matches(&g.namespaces, labels) && selector_matches(&g.pods, NULL);
}

static void add_peers(const struct context *c, const struct json *peers)
{
    struct buf ranges CLEANUP_BUF = {0};
    buf_init(&ranges, c->in->entries.max_bytes);
    if (!json_count(peers)) {
        add_block(&ranges, STR("0.0.0.0/0"), NULL);
        add_block(&ranges, STR("::/0"), NULL);
    }
    for (const struct json *j = json_first(peers); j; j = j->next) {
        const struct json *spec = address_group_of_peer(j);
        if (spec && selects_proxy(c->scratch, spec)) {
            put(&c->in->entries, (struct policy_entry){.kind = POLICY_PROXY});
            c->in->admits_proxies |= c->direction == POLICY_INGRESS;
        }
        if (spec)
            add_group(c, spec, (struct policy_entry){.kind = POLICY_GROUP});
        else
            add_block(&ranges, json_path_str(j, "ipBlock.cidr"), json_path(j, "ipBlock.except"));
    }
    merge(&ranges);
    c->in->entries.failed |= ranges.failed;
    buf_append_str(&c->in->entries, buf_str(&ranges));
}

void policy_pod_read(struct policy_pod *pod, struct arena *a, const struct json *tree)
{
    const struct json *labels = json_path(tree, "metadata.labels");
    pod->labels = labels ? json_clone(a, labels) : NULL;
    pod->ports = named_ports_of(a, tree);
    for (size_t i = 0; i < pod->ports.count; i++)
        pod->ports.at[i].name = arena_str(a, pod->ports.at[i].name);
}

/* An entry for each address of each selected pod; with a named port, of those that have it. */
static void add_selected(const struct context *c, struct policy_entry e, const struct json *port)
{
    for (size_t i = 0; i < c->in->pod_count; i++) {
        struct policy_pod *pod = &c->in->pods[i];
        for (size_t k = 0; c->selected[i] && k < pod->addr_count; k++) {
            e.first = pod->addrs[k];
            e.first.port = port ? address_group_port(&pod->ports, port) : 0;
            if (e.first.port || !port)
                put(&c->in->entries, e);
        }
    }
}

static void add_port(const struct context *c, const struct json *port)
{
    const struct json *named = address_group_of_port(c->scratch, port);
    struct policy_entry e = {.kind = named ? POLICY_TARGET : POLICY_PORTS,
                             .protocol = rules_protocol_of(json_path_cstr(port, "protocol"))};
    if (named && c->direction == POLICY_INGRESS) {
        add_selected(c, e, port);
    } else if (named) {
        e.kind = POLICY_GROUP_PORTS;
        add_group(c, named, e);
    } else {
        e.first.port = (uint16_t)json_path_i64(port, "port", 0);
        e.last.port =
            (uint16_t)json_path_i64(port, "endPort", e.first.port ? e.first.port : UINT16_MAX);
        put(&c->in->entries, e);
    }
}

/* As far as there is room: with its rules, by its name, or not at all. */
static const char *mention(struct arena *a, const char *others, const char *name, const char *rules)
{
    const char *before = others ? others : "", *comma = others ? ", " : "";
    const size_t length = strlen(before) + strlen(name);
    if (str_ends(str_of(before), STR("...")))
        return others;
    if (rules && length + strlen(rules) < EXPLAINED_BYTES)
        return arena_printf(a, "%s%s%s (%s)", before, comma, name, rules);
    return arena_printf(a, "%s%s%s", before, comma, length < NAMED_BYTES ? name : "...");
}

static bool has_room(const struct policy_input *in)
{
    return !in->max_entries ||
           (!in->entries.failed &&
            buf_len(&in->entries) / sizeof(struct policy_entry) <= in->max_entries);
}

/* Leaves out the pods that are isolated already, so that any number of such policies fits. */
static void only_isolate(const struct context *c, struct policy_entry head)
{
    bool begun = false;
    for (size_t i = 0; i < c->in->pod_count; i++) {
        const struct policy_pod *pod = &c->in->pods[i];
        if (!c->selected[i] || pod->isolated_by[c->direction])
            continue;
        for (size_t k = 0; k < pod->addr_count; k++) {
            if (!begun)
                put(&c->in->entries, head);
            begun = true;
            put(&c->in->entries, (struct policy_entry){.kind = POLICY_POD, .first = pod->addrs[k]});
        }
    }
}

static bool add_direction(const struct context *c, const struct json *policy)
{
    const struct direction *d = &directions[c->direction];
    const char *name = json_path_cstr(policy, "metadata.name");
    const char *rules = explain_rules(c->scratch, json_path(policy, d->rules), d->peers);
    const uint64_t number = str_hash_stable(json_path_str(policy, "metadata.uid"));
    const size_t size_before = buf_len(&c->in->entries);
    const bool failed_before = c->in->entries.failed;
    const struct policy_entry head = {.kind = c->direction, .number = number};
    put(&c->in->entries, head);
    add_selected(c, (struct policy_entry){.kind = POLICY_POD}, NULL);

    bool fits = has_room(c->in);
    for (const struct json *rule = json_first(json_path(policy, d->rules)); rule && fits;
         rule = rule->next) {
        const struct json *port = json_first(json_get(rule, "ports"));
        put(&c->in->entries, (struct policy_entry){.kind = POLICY_RULE});
        add_peers(c, json_get(rule, d->peers));
        if (!port)
            put(&c->in->entries, (struct policy_entry){.kind = POLICY_PORTS});
        for (; port; port = port->next)
            add_port(c, port);
        fits = has_room(c->in);
    }
    if (!fits) {
        c->in->entries.failed = failed_before;
        buf_truncate(&c->in->entries, size_before);
        only_isolate(c, head);
        rules = explain_rules(c->scratch, NULL, d->peers);
    }
    for (size_t i = 0; i < c->in->pod_count; i++) {
        const char **by = &c->in->pods[i].isolated_by[c->direction];
        if (c->selected[i])
            *by = mention(c->in->arena, *by, name, rules);
    }
    return fits;
}

/* ---- policies ---- */

static struct selector selector_of(struct arena *a, const struct json *policy)
{
    struct address_group g;
    return address_group_init(&g, a, "", json_get(policy, "spec")) < 0 ? (struct selector){0}
                                                                       : g.pods;
}

bool policy_selects(struct arena *a, const struct json *policy, const struct json *pod)
{
    const struct selector s = selector_of(a, policy);
    return selector_matches(&s, json_path(pod, "metadata.labels"));
}

bool policy_table_add(struct policy_input *in, const struct json *policy)
{
    struct arena scratch CLEANUP_ARENA;
    arena_init(&scratch, in->arena->cap_bytes);
    const struct selector s = selector_of(&scratch, policy);
    bool *selected = arena_zalloc(&scratch, in->pod_count + 1), any = false, fits = true;
    struct context c = {.in = in,
                        .namespace = json_path_cstr(policy, "metadata.namespace"),
                        .selected = selected,
                        .scratch = &scratch};
    for (size_t i = 0; selected && i < in->pod_count; i++) {
        selected[i] =
            cstr_eq(in->pods[i].namespace, c.namespace) && selector_matches(&s, in->pods[i].labels);
        any |= selected[i] && in->pods[i].addr_count;
    }
    for (c.direction = POLICY_INGRESS; c.direction <= POLICY_EGRESS && any; c.direction++) {
        const struct json *type = json_first(json_path(policy, "spec.policyTypes"));
        while (type && !cstr_eq(json_cstr(type), directions[c.direction].type))
            type = type->next;
        if (type)
            fits &= add_direction(&c, policy);
    }
    in->arena->failed |= scratch.failed;
    return fits;
}

struct policy_table policy_table_of(const struct buf *entries, const struct buf *former)
{
    struct policy_table t = {.at = (const void *)entries->data,
                             .count = buf_len(entries) / sizeof *t.at,
                             .partial = former};
    if (former) {
        t.former = (const void *)former->data;
        t.former_count = buf_len(former) / sizeof *t.at;
    }
    return t;
}
