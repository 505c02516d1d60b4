/* See policy_reference.h. */
#include "policy_reference.h"

#include <arpa/inet.h>

#include "lib/base/prng.h"

const char *ref_address(int end, bool six)
{
    static const char *const all[REF_ENDS][2] = {
        {"10.244.0.2", "fd00::2"},     {"10.244.0.3", "fd00::3"},
        {"10.244.0.4", "fd00::4"},     {"10.244.0.127", "fd00::ff"},
        {"10.244.0.128", "fd00::100"}, {"10.244.0.254", "fd00::ffff:ffff"},
        {"192.0.2.2", "2001:db8::2"},  {"192.0.2.3", "2001:db8::3"},
    };
    return all[end][six];
}

/* ---- the verdict ---- */

static bool in_block(int end, bool six, const struct ref_block *b)
{
    uint8_t x[16], y[16];
    inet_pton(six ? AF_INET6 : AF_INET, ref_address(end, six), x);
    inet_pton(six ? AF_INET6 : AF_INET, ref_address(b->end, six), y);
    for (int i = 0; i < b->bits; i++)
        if ((x[i / 8] ^ y[i / 8]) & (0x80 >> i % 8))
            return false;
    return true;
}

static bool selects(struct ref_selector s, int label)
{
    switch (s.op) {
    case REF_IS:
        return label == s.value;
    case REF_NOT_IN:
        return label != s.value;
    case REF_EXISTS:
        return label != 0;
    case REF_NOT_EXISTS:
        return label == 0;
    default:
        return true;
    }
}

static bool is_peer(const struct ref_world *w, int namespace, const struct ref_peer *p, int end,
                    bool six)
{
    for (int i = 0; i < p->blocks; i++)
        if (p->six != six || in_block(end, six, &p->block[i]) != (i == 0))
            return false;
    if (p->blocks)
        return true;
    if (end >= REF_PODS || !selects(p->pods, w->pod[end].label))
        return false;
    if (p->namespaces.op == REF_ABSENT)
        return w->pod[end].namespace == namespace;
    return selects(p->namespaces, w->namespace_label[w->pod[end].namespace]);
}

static bool is_port(const struct ref_world *w, const struct ref_port *port,
                    const struct ref_packet *p)
{
    if (port->protocol != p->protocol)
        return false;
    if (port->form == REF_NAME)
        return p->to < REF_PODS && w->pod[p->to].named_protocol == p->protocol &&
               w->pod[p->to].named_port == p->port;
    return port->form == REF_ANY || p->port == port->number ||
           (port->form == REF_RANGE && p->port == port->number + 1);
}

static bool lets_pass(const struct ref_world *w, const struct ref_packet *p, int egress)
{
    const int own = egress ? p->from : p->to, other = egress ? p->to : p->from;
    bool isolated = false;
    for (const struct ref_policy *y = w->policy; own < REF_PODS && y < w->policy + REF_POLICIES;
         y++) {
        if (y->namespace != w->pod[own].namespace || !selects(y->pods, w->pod[own].label) ||
            !(y->types >> egress & 1))
            continue;
        isolated = true;
        for (const struct ref_rule *r = y->rule[egress]; r < y->rule[egress] + y->rules[egress];
             r++) {
            bool peer = !r->peers, port = !r->ports;
            for (int i = 0; i < r->peers; i++)
                peer |= is_peer(w, y->namespace, &r->peer[i], other, p->six);
            for (int i = 0; i < r->ports; i++)
                port |= is_port(w, &r->port[i], p);
            if (peer && port)
                return true;
        }
    }
    return !isolated;
}

bool ref_allows(const struct ref_world *w, const struct ref_packet *p)
{
    return p->from == p->to || (lets_pass(w, p, 0) && lets_pass(w, p, 1));
}

/* ---- drawing ---- */

static int below(struct prng *r, int bound)
{
    return (int)prng_below(r, (uint64_t)bound);
}

static struct ref_selector draw_selector(struct prng *r, bool may_be_absent)
{
    struct ref_selector s = {.value = 1 + below(r, 2)};
    s.op = may_be_absent && below(r, 2) ? REF_ABSENT : 1 + below(r, REF_OPS - 1);
    return s;
}

static void draw_peer(struct prng *r, struct ref_peer *p)
{
    p->pods = draw_selector(r, true);
    p->namespaces = draw_selector(r, p->pods.op != REF_ABSENT);
    p->six = below(r, 2);
    for (int tries = below(r, 2) * 8; tries > 0 && p->blocks < REF_MOST; tries--) {
        struct ref_block b = {.end = below(r, REF_ENDS)};
        b.bits = below(r, 3) ? (p->six ? 128 : 32) - below(r, 10) : below(r, 3);
        if (!p->blocks || (b.bits > p->block[0].bits && in_block(b.end, p->six, &p->block[0])))
            p->block[p->blocks++] = b;
    }
}

static void draw_rule(struct prng *r, struct ref_rule *rule)
{
    rule->peers = below(r, REF_MOST + 1);
    rule->ports = below(r, REF_MOST + 1);
    for (int i = 0; i < REF_MOST; i++) {
        draw_peer(r, &rule->peer[i]);
        rule->port[i].form = below(r, REF_FORMS);
        rule->port[i].protocol = below(r, REF_OTHER);
        rule->port[i].number = REF_PORT + below(r, REF_PORTS);
    }
}

void ref_draw(struct ref_world *w, uint64_t seed)
{
    struct prng r;
    prng_init(&r, seed);
    memset(w, 0, sizeof *w);
    for (int i = 0; i < REF_NAMESPACES; i++)
        w->namespace_label[i] = below(&r, 3);
    for (struct ref_pod *p = w->pod; p < w->pod + REF_PODS; p++) {
        p->namespace = below(&r, REF_NAMESPACES);
        p->label = below(&r, 3);
        p->named_protocol = below(&r, REF_OTHER);
        p->named_port = REF_PORT + below(&r, REF_PORTS);
    }
    for (struct ref_policy *y = w->policy; y < w->policy + REF_POLICIES; y++) {
        y->namespace = below(&r, REF_NAMESPACES);
        y->types = 1 + below(&r, 3);
        y->pods = draw_selector(&r, false);
        for (int egress = 0; egress < 2; egress++) {
            y->rules[egress] = below(&r, REF_MOST + 1);
            for (int i = 0; i < REF_MOST; i++)
                draw_rule(&r, &y->rule[egress][i]);
        }
    }
}

/* ---- as objects: written with ' for ", and a comma behind every member ---- */

static const char *const protocols[] = {"TCP", "UDP", "SCTP"};
static const char *const labels[] = {"{}", "{'l':'1'}", "{'l':'2'}"};

static void write_selector(struct buf *out, const char *name, struct ref_selector s)
{
    if (s.op == REF_ALL)
        buf_printf(out, "'%s':{},", name);
    else if (s.op == REF_IS)
        buf_printf(out, "'%s':{'matchLabels':%s},", name, labels[s.value]);
    else if (s.op == REF_NOT_IN)
        buf_printf(out,
                   "'%s':{'matchExpressions':[{'key':'l','operator':'NotIn','values':['%d']}]},",
                   name, s.value);
    else if (s.op != REF_ABSENT)
        buf_printf(out, "'%s':{'matchExpressions':[{'key':'l','operator':'%s'}]},", name,
                   s.op == REF_EXISTS ? "Exists" : "DoesNotExist");
}

static void write_rule(struct buf *out, const struct ref_rule *r, const char *peers)
{
    buf_printf(out, "{'%s':[", peers);
    for (const struct ref_peer *p = r->peer; p < r->peer + r->peers; p++) {
        buf_puts(out, p->blocks ? "{'ipBlock':{'cidr':" : "{");
        for (int i = 0; i < p->blocks; i++)
            buf_printf(out, "'%s/%d',%s", ref_address(p->block[i].end, p->six), p->block[i].bits,
                       i ? "" : "'except':[");
        if (!p->blocks) {
            write_selector(out, "podSelector", p->pods);
            write_selector(out, "namespaceSelector", p->namespaces);
        }
        buf_puts(out, p->blocks ? "]}}," : "},");
    }
    buf_puts(out, "],'ports':[");
    for (const struct ref_port *p = r->port; p < r->port + r->ports; p++) {
        buf_printf(out, "{'protocol':'%s',", protocols[p->protocol]);
        if (p->form == REF_NUMBER || p->form == REF_RANGE)
            buf_printf(out, "'port':%d,", p->number);
        if (p->form == REF_RANGE)
            buf_printf(out, "'endPort':%d", p->number + 1);
        buf_puts(out, p->form == REF_NAME ? "'port':'web'}," : "},");
    }
    buf_puts(out, "]},");
}

static void write_policy(struct buf *out, const struct ref_policy *y)
{
    buf_printf(out, "{'metadata':{'name':'y','namespace':'n%d'},'spec':{'policyTypes':[%s%s],",
               y->namespace, y->types & 1 ? "'Ingress'," : "", y->types & 2 ? "'Egress'" : "");
    write_selector(out, "podSelector", y->pods);
    for (int egress = 0; egress < 2; egress++) {
        buf_puts(out, egress ? "'egress':[" : "'ingress':[");
        for (int i = 0; i < y->rules[egress]; i++)
            write_rule(out, &y->rule[egress][i], egress ? "to" : "from");
        buf_puts(out, "],");
    }
    buf_puts(out, "}},");
}

void ref_write(const struct ref_world *w, struct buf *out)
{
    struct buf text CLEANUP_BUF = {0};
    buf_init(&text, out->max_bytes);
    buf_puts(&text, "{'namespaces':{");
    for (int i = 0; i < REF_NAMESPACES; i++)
        buf_printf(&text, "'n%d':%s,", i, labels[w->namespace_label[i]]);
    buf_puts(&text, "},'pods':[");
    for (int i = 0; i < REF_PODS; i++)
        buf_printf(&text,
                   "{'metadata':{'namespace':'n%d','labels':%s},'spec':{'containers':[{'ports':["
                   "{'name':'web','protocol':'%s','containerPort':%d}]}]},"
                   "'status':{'podIPs':[{'ip':'%s'},{'ip':'%s'}]}},",
                   w->pod[i].namespace, labels[w->pod[i].label],
                   protocols[w->pod[i].named_protocol], w->pod[i].named_port, ref_address(i, false),
                   ref_address(i, true));
    buf_puts(&text, "],'policies':[");
    for (int i = 0; i < REF_POLICIES; i++)
        write_policy(&text, &w->policy[i]);
    buf_puts(&text, "]}");
    for (const char *c = buf_cstr(&text); *c; c++)
        if (*c != ',' || (c[1] != ']' && c[1] != '}'))
            buf_append(out, *c == '\'' ? "\"" : c, 1);
}
