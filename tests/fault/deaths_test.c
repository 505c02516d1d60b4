/*
 * The runtime dies before each of its changes to the kernel in turn. With nobody to fix anything,
 * new flows must pass, a connection must last and what policies forbid must stay out. Then the
 * whole state is given, as after any start, and the kernel must hold what it holds without a death.
 *
 *   deaths_test                    the subjects that any kernel has
 *   deaths_test STRIDE SUBJECT...  only each STRIDEth death; tests/network/deaths.py runs it in a
 * guest
 */
#include <linux/netlink.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include "drivers/netif/netif.h"
#include "drivers/rules/policy.h"
#include "drivers/rules/rules.h"
#include "lib/base/assert.h"
#include "tests/fault/two_nodes.h"
#include "tests/lib/needs.h"
#include "tests/lib/rule_ids.h"
#include "tests/lib/waiting.h"

enum { OTHER_PORT = PORT + 1, CLOSED_PORT, PORTS = 3, DIED = 9, RESEND_MS = 250 };
/* States are bits. AS_CHANGE: given as the difference from the state without OTHER. */
enum { ON = 1, OTHER = 2, AS_CHANGE = 4 };

static int changes_left = -1, ears[2][PORTS], listener;
static enum tunnel_kind kind;
static struct tunnel_key keys[2]; /* as announced */

/* Takes the place of libc's, through which all of netlink goes. */
ssize_t send(int fd, const void *p, size_t n, int flags)
{
    const struct nlmsghdr *h = p;
    if (changes_left >= 0 && (h->nlmsg_flags & NLM_F_ACK || h->nlmsg_len < n) && !changes_left--)
        _exit(DIED);
    return sendto(fd, p, n, flags, NULL, 0);
}

/* ---- what the runtime is told ---- */

static struct net_addr service_address(int family, uint16_t port)
{
    return (struct net_addr){family ? 6 : 4, {family ? 0xfd : 10, 96, 0, 7}, port, 0};
}

static struct net_addr pod_port(int node, int family, uint16_t port)
{
    struct net_addr a = pod_address(node, family, 2);
    a.port = port;
    return a;
}

/* ON: by IPVS. OTHER: each has another backend, and the last one is replaced. */
static int services(int state, struct err *err)
{
    enum { COUNT = 4 };
    struct rules_service all[2][COUNT];
    struct net_addr backends[2][COUNT];
    struct rules_table t = table_of(NODE);
    for (int other = 0; other < 2; other++)
        for (int i = 0; i < COUNT; i++) {
            backends[other][i] = pod_port(PEER, i % 2, other ? OTHER_PORT : PORT);
            all[other][i] = (struct rules_service){
                .protocol = i < 2 ? RULES_UDP : RULES_TCP,
                .vip = service_address(i % 2, other && i == COUNT - 1 ? OTHER_PORT : PORT),
                .ipvs = state & ON,
                .backends = &backends[other][i],
                .backend_count = 1};
        }
    t.services = all[!!(state & OTHER)];
    t.service_count = COUNT;
    t.partial = state & AS_CHANGE;
    t.former = all[0];
    t.former_count = t.partial ? COUNT : 0;
    str_copy(t.scheduler, sizeof t.scheduler, str_of(state & ON ? "rr" : ""));
    return rules_apply(with_rule_ids(&t), NULL, err);
}

static size_t list_policies(bool other, struct policy_entry *to)
{
    size_t n = 0;
    for (enum policy_kind direction = POLICY_INGRESS; direction <= POLICY_EGRESS; direction++) {
        to[n++] = (struct policy_entry){.kind = direction, .number = other};
        for (int i = 0; i < 2; i++)
            to[n++] = (struct policy_entry){.kind = POLICY_POD, .first = pod_port(NODE, i, 0)};
        to[n++] = (struct policy_entry){.kind = POLICY_RULE};
        to[n++] = (struct policy_entry){.kind = POLICY_GROUP, .number = other};
        for (int i = 0; i < 2; i++)
            to[n++] = (struct policy_entry){.kind = POLICY_PORTS,
                                            .protocol = i ? RULES_TCP : RULES_UDP,
                                            .first.port = PORT,
                                            .last.port = OTHER_PORT};
    }
    for (int i = 0; i < 2; i++)
        to[n++] = (struct policy_entry){
            .kind = POLICY_MEMBER, .number = other, .first = pod_port(PEER, i, 0)};
    return n;
}

/* ON: CLOSED_PORT is closed both ways. OTHER: by other policies, with another group. */
static int policies(int state, struct err *err)
{
    struct policy_entry before[16], now[16];
    const struct policy_table t = {now, state & ON ? list_policies(state & OTHER, now) : 0,
                                   state & AS_CHANGE, before,
                                   state & AS_CHANGE ? list_policies(false, before) : 0};
    return policy_apply(&t, NULL, err);
}

/* AS_CHANGE: the session with the peer is rebuilt. */
static int give_routes(int node, int state, unsigned open, struct err *err)
{
    struct runtime_route r = {.peer = end_of(!node), .kind = state & ON ? kind : TUNNEL_AUTO};
    struct runtime_routes all = routes_of(node, &r, open);
    all.self.key = keys[node];
    r.peer.key = keys[!node];
    if ((all.partial = state & AS_CHANGE))
        r.former_key = r.peer.key;
    enter(node);
    return netif_routes_apply(&all, NULL, err);
}

static int offer(int node, bool turn, struct tunnel_key *ret_key, struct err *err)
{
    struct runtime_routes none = routes_of(node, NULL, 1u << kind);
    none.partial = true;
    none.refilter = false;
    none.tell_key = kind == TUNNEL_WIREGUARD;
    none.turn_key = turn;
    enter(node);
    return netif_routes_apply(&none, ret_key, err);
}

/* The peer is another machine, and does not die. */
static int announce(bool turn, struct err *err)
{
    const int rc = offer(NODE, turn, &keys[NODE], err), left = changes_left;
    changes_left = -1;
    ASSERT(give_routes(PEER, 0, 1u << kind, NULL) == 0);
    changes_left = left;
    return rc;
}

static int tunnel(int state, struct err *err)
{
    return (state == ON && announce(false, err)) ||
           give_routes(NODE, state, state ? 1u << kind : 0, err);
}

/* ON: a new key waits. */
static int next_key(int state, struct err *err)
{
    return state ? offer(NODE, true, &(struct tunnel_key){0}, err) : tunnel(ON, err);
}

/* A new key is announced. ON: and in use. */
static int turned_key(int state, struct err *err)
{
    return state ? tunnel(ON, err) : announce(true, err);
}

static int node(int state, struct err *err)
{
    return set_up_node(NODE) || services(state, err) || tunnel(state, err);
}

static int pod(int state, struct err *err)
{
    return state ? attach(NODE, NEW_POD, "new", 3) || netif_pod_limit("new", 1000000, 1000000, err)
                 : netif_pod_detach("new", err);
}

static const struct change {
    const char *subjects, *name;
    int (*give)(int state, struct err *err);
    int from, to;
    enum {
        NOTHING,
        ISOLATION,
        CONNECTIONS,
        TRAFFIC
    } waived; /* see docs/networking/pod-network.md */
} changes[] = {
    {"pods", "a restart", node, 0, 0, NOTHING},
    {"pods", "a new pod", pod, 0, ON, NOTHING},
    {"pods", "a pod's end", pod, ON, 0, NOTHING},
    {"nftables", "other backends", services, 0, OTHER | AS_CHANGE, NOTHING},
    {"policies", "a change", policies, ON, ON | OTHER | AS_CHANGE, NOTHING},
    {"policies", "a restart that finds others", policies, ON, ON | OTHER, NOTHING},
    {"policies", "the first", policies, 0, ON, ISOLATION},
    {"policies", "the end of the last", policies, ON, 0, ISOLATION},
    {"ipvs", "the way there", services, 0, ON, NOTHING},
    {"ipvs", "other backends", services, ON, ON | OTHER | AS_CHANGE, NOTHING},
    {"ipvs", "a restart that finds others", services, ON, ON | OTHER, NOTHING},
    {"ipvs", "switching back", services, ON, 0, CONNECTIONS},
    {"vxlan ipip gre wireguard", "the way there", tunnel, 0, ON, NOTHING},
    {"vxlan ipip gre wireguard", "a restart", tunnel, ON, ON, NOTHING},
    {"wireguard", "a new session", tunnel, ON, ON | AS_CHANGE, NOTHING},
    {"wireguard", "making the next key", next_key, 0, ON, NOTHING},
    {"wireguard", "taking an announced key", turned_key, 0, ON, TRAFFIC},
    {"vxlan ipip gre wireguard", "switching back", tunnel, ON, 0, NOTHING},
};

/* ---- what comes of it ---- */

/* It is sent again, since a handshake of WireGuard may cost a packet. */
static bool reaches(int to, struct net_addr at)
{
    static uint8_t word;
    struct pollfd open[] = {{ears[to][0], POLLIN, 0}, {ears[to][1], POLLIN, 0}};
    uint8_t got;
    word++;
    for (int waited_ms = 0; waited_ms < TEST_DEADLINE_MS; waited_ms += RESEND_MS) {
        say(POD + !to, 0, at, (char)word);
        while (poll(open, 2, RESEND_MS) > 0)
            if (read(open[!open[0].revents].fd, &got, 1) == 1 && got == word)
                return true;
    }
    return false;
}

/* NULL: nothing. */
static const char *what_is_wrong(bool isolated, const int connection[2])
{
    char byte;
    for (int family = 0; family < 2; family++) {
        for (int to = PEER; to >= NODE; to--) {
            if (isolated)
                say(POD + !to, 0, pod_port(to, family, CLOSED_PORT), 'n');
            if (!reaches(to, pod_port(to, family, PORT)))
                return "packets between the pods are lost";
            if (recv(ears[to][CLOSED_PORT - PORT], &byte, 1, MSG_DONTWAIT) > 0)
                return "a forbidden packet has passed";
        }
        if (!reaches(PEER, service_address(family, PORT)))
            return "packets to a service are lost";
    }
    for (int i = 0; connection && i < 2; i++)
        if (write(connection[i], "y", 1) != 1 || read(connection[!i], &byte, 1) != 1)
            return "a connection is broken";
    return NULL;
}

/* Without what differs from time to time: numbers of links, counters, backends that drain. */
static const char *kernel_state(void)
{
    static const char look[] =
        "{ printf '%s\\n' 'route show table all proto 107' 'route show table all proto static' "
        "rule addr link 'neigh show nud permanent' | " IP " -o -b - && nft list ruleset "
        "|| kill $$; [ ! -e /proc/net/ip_vs ] || cat /proc/net/ip_vs; "
        "[ ! -e /proc/sys/net/ipv4/conf/keelson-wg ] || wg show all allowed-ips; } | "
        "sed '/inet6 fe80/d; /Masq *0/d; s/Masq.*//; s/^[0-9]*: //; s/@if[0-9]*//; "
        "s/ state .*brd.*//; s/<.*,UP.*>/up/; s/ tentative//; s/ linkdown//; s/policy-[ab]//; "
        "s/^[[:space:]]*//; s/ *[,{}] */\\n/g' | sort";
    return run(NODE, look);
}

static void give(const struct change *c, int state)
{
    struct err err = {0};
    enter(NODE);
    if (c->give(state, &err) == 0)
        return;
    printf("not ok %s: %s\n", c->name, err.text);
    _exit(1);
}

static bool dies(const struct change *c, int step)
{
    int status;
    if (fork() == 0) {
        changes_left = step;
        give(c, c->to);
        _exit(0);
    }
    ASSERT(wait(&status) > 0 && (status == 0 || WEXITSTATUS(status) == DIED));
    return status != 0;
}

static const char *try_death(const struct change *c, int step, const char *whole, bool *ret_died)
{
    const bool isolated = c->waived != ISOLATION, flowing = c->waived != TRAFFIC;
    int ends[2];
    if (flowing)
        give(c, c->from);
    const char *wrong = what_is_wrong(isolated, NULL);
    if (wrong)
        return wrong;
    ends[0] = connect_from(POD, SOCK_STREAM, 0, service_address(0, PORT));
    ends[1] = accept(listener, NULL, NULL);
    const int *lasting = c->waived == CONNECTIONS ? NULL : ends;
    if (!flowing)
        give(c, c->from);
    *ret_died = dies(c, step);
    if (flowing)
        wrong = what_is_wrong(isolated, lasting);
    give(c, c->to & ~AS_CHANGE);
    if (!wrong)
        wrong = what_is_wrong(isolated || c->to, lasting);
    if (!wrong && !cstr_eq(kernel_state(), whole)) {
        fprintf(stderr, "without a death:\n%s\nafter it:\n%s\n", whole, kernel_state());
        wrong = "the next start leaves another state";
    }
    close(ends[0]);
    close(ends[1]);
    return wrong;
}

static bool sweep(const char *subject, const struct change *c, int stride)
{
    const char *wrong = NULL;
    int deaths = 0, step = stride / 2 - stride;
    give(c, c->from);
    give(c, c->to & ~AS_CHANGE);
    char *whole = strdup(kernel_state());
    for (bool died = true; died && !wrong; deaths += died)
        wrong = try_death(c, step += stride, whole, &died);
    free(whole);
    if (!wrong && stride == 1 && deaths < 2)
        wrong = "its steps are not seen";
    if (wrong)
        printf("not ok %s, %s: after %d steps %s\n", subject, c->name, step, wrong);
    else
        printf("ok %s, %s\n# %d deaths\n", subject, c->name, deaths);
    return !wrong;
}

static bool sweep_subject(const char *subject, int stride)
{
    bool good = true;
    nodes_make();
    for (int i = 0; i < 2 * PORTS; i++)
        ears[i % 2][i / 2] = listen_in(POD + i % 2, SOCK_DGRAM, (uint16_t)(PORT + i / 2));
    listener = listen_in(PEERS_POD, SOCK_STREAM, PORT);
    kind = tunnel_named(str_of(subject)) % TUNNEL_KINDS;
    ASSERT(listen(listener, 1) == 0 && offer(PEER, false, &keys[PEER], NULL) == 0);
    enter(NODE);
    ASSERT(services(0, NULL) == 0 && policies(ON, NULL) == 0);
    for (size_t i = 0; i < sizeof changes / sizeof changes[0]; i++)
        if (strstr(changes[i].subjects, subject))
            good &= sweep(subject, &changes[i], stride);
    return good;
}

int main(int argc, char **argv)
{
    static const char *const anywhere[] = {"pods", "nftables", "policies", "vxlan"};
    bool good = true;
    setvbuf(stdout, NULL, _IOLBF, 0);
    if (argc == 1 && needs_skip("deaths_test", NEED_POD_NETWORK | NEED_IPV6 | NEED_VXLAN))
        return 0;
    for (size_t i = 0; argc == 1 && i < sizeof anywhere / sizeof anywhere[0]; i++)
        good &= sweep_subject(anywhere[i], 1);
    for (int i = 2; i < argc; i++)
        good &= sweep_subject(argv[i], (int)strtol(argv[1], NULL, 10));
    return !good;
}
