/* See mdns_role.h. */
#include "cmd/main/mdns_role.h"

#include "lib/base/log.h"
#include "lib/base/mem.h"
#include "lib/base/str_buffer.h"
#include "lib/ipc/role_link.h"
#include "cmd/main/control/control_reach.h"
#include "lib/port/crypto.h"
#include "lib/port/multicast.h"
#include "lib/net/mdns.h"

enum { READS = 16, FAMILIES = 2 };

struct mdns_role;

struct ear { /* one family on one link */
    struct on_link *owner;
    struct net_addr group;
    struct loop_fd watch; /* fd -1: this family is not there */
    int fd;
};

struct on_link {
    struct mdns_role *role;
    struct ear ears[FAMILIES];
    struct loop_timer timer;
    struct mdns_responder responder;
};

struct mdns_role {
    struct role_env *env;
    struct role_link *control;
    char ca_hash[REACH_CA_HASH]; /* "": the API does not serve */
    uint64_t member;
    struct on_link links[MULTICAST_LINKS];
    size_t count;
};

/* ---- on one link ---- */

static void send_to_group(struct on_link *l, const struct buf *message)
{
    const struct net *net = &l->role->env->net;
    for (int i = 0; i < FAMILIES && buf_len(message) && !message->failed; i++)
        if (l->ears[i].fd >= 0) /* what is lost is asked for again */
            (void)!net->ops->send_to(net->ctx, l->ears[i].fd, buf_str(message).p, buf_len(message), &l->ears[i].group);
}

static void speak(void *ctx)
{
    struct on_link *l = ctx;
    struct buf out CLEANUP_BUF;
    buf_init(&out, MDNS_MESSAGE);
    int64_t wait_ms = mdns_responder_step(&l->responder, loop_now_ms(l->role->env->loop), &out);
    send_to_group(l, &out);
    if (wait_ms >= 0)
        loop_timer_set(l->role->env->loop, &l->timer, wait_ms);
}

static void hear(void *ctx, unsigned events)
{
    struct ear *e = ctx;
    struct on_link *l = e->owner;
    const struct net *net = &l->role->env->net;
    char message[MDNS_MESSAGE];
    struct net_addr from;
    (void)events;
    for (int i = 0; i < READS; i++) {
        ssize_t n = net->ops->recv_from(net->ctx, e->fd, message, sizeof message, &from);
        struct buf reply CLEANUP_BUF;
        if (n < 0)
            break;
        buf_init(&reply, 2 * MDNS_MESSAGE);
        mdns_responder_hear(&l->responder, str_make(message, (size_t)n), &from, loop_now_ms(l->role->env->loop), &reply);
        if (buf_len(&reply) && !reply.failed)
            (void)!net->ops->send_to(net->ctx, e->fd, buf_str(&reply).p, buf_len(&reply), &from);
    }
    speak(l);
}

static void open_ears(struct on_link *l, uint32_t index)
{
    static const uint8_t families[FAMILIES] = {4, 6};
    char text[NET_ADDR_TEXT];
    for (int i = 0; i < FAMILIES; i++) {
        struct ear *e = &l->ears[i];
        *e = (struct ear){.owner = l, .group = mdns_group(families[i], index), .fd = -1};
        loop_fd_init(&e->watch, hear, e);
        int rc = multicast_open(&e->group, index, &e->fd);
        if (rc == 0)
            rc = loop_fd_add(l->role->env->loop, &e->watch, e->fd, POLL_IN);
        if (rc < 0 && i == 0)
            log_warn("the API is not announced at %s: %s", net_addr_format(&e->group, true, text), err_text(rc));
    }
}

/* ---- all of them ---- */

static void close_all(struct mdns_role *r)
{
    const struct net *net = &r->env->net;
    for (size_t n = 0; n < r->count; n++) {
        struct on_link *l = &r->links[n];
        struct buf bye CLEANUP_BUF;
        buf_init(&bye, MDNS_MESSAGE);
        mdns_responder_stop(&l->responder, &bye);
        send_to_group(l, &bye);
        loop_timer_cancel(r->env->loop, &l->timer);
        for (int i = 0; i < FAMILIES; i++) {
            loop_fd_remove(r->env->loop, &l->ears[i].watch);
            if (l->ears[i].fd >= 0)
                net->ops->close(net->ctx, l->ears[i].fd);
        }
    }
    r->count = 0;
}

/* Its own address where it has one, else this machine's of the families that it serves. */
static size_t serving_addrs(const struct role_start *s, struct net_addr ret[MACHINE_MAX_ADDRS])
{
    static const uint8_t any[16] = {0};
    size_t count = 0;
    if (memcmp(s->listen.ip, any, s->listen.family == 6 ? 16 : 4) != 0) {
        ret[0] = s->listen;
        return 1;
    }
    for (size_t i = 0; i < s->net.addr_count; i++)
        if (s->net.addrs[i].family == 4 || s->listen.family == 6)
            ret[count++] = s->net.addrs[i];
    return count;
}

/* A name that no other machine has: of the node within the cluster. */
static void set_host(struct mdns_service *s, const struct mdns_role *r)
{
    uint8_t digest[SHA256_BYTES];
    char text[REACH_CA_HASH + START_NAME];
    STR_MUST_FORMAT(text, sizeof text, "%s %s", r->ca_hash, r->env->start.node_name);
    sha256_of(str_of(text), digest);
    STR_MUST_FORMAT(s->host, sizeof s->host, "%.50s-%02x%02x%02x%02x", s->instance, digest[0], digest[1], digest[2],
                    digest[3]);
}

static void begin(void *ctx)
{
    struct mdns_role *r = ctx;
    struct net_addr addrs[MACHINE_MAX_ADDRS];
    struct multicast_link found[MULTICAST_LINKS];
    const char *name = r->env->start.node_name;
    close_all(r);
    size_t count = r->ca_hash[0] ? multicast_links(addrs, serving_addrs(&r->env->start, addrs), found) : 0;
    for (; r->count < count; r->count++) {
        struct on_link *l = &r->links[r->count];
        struct mdns_service s = {
            .port = r->env->start.listen.port, .member = r->member, .peer_port = r->env->start.peers.port};
        uint32_t seed;
        crypto_random(&seed, sizeof seed);
        STR_MUST_FORMAT(s.instance, sizeof s.instance, "%.*s", (int)strcspn(name, "."), name);
        STR_MUST_FORMAT(s.ca_hash, sizeof s.ca_hash, "%s", r->ca_hash);
        set_host(&s, r);
        for (; s.addr_count < found[r->count].addr_count && s.addr_count < MDNS_ADDRS; s.addr_count++)
            s.addrs[s.addr_count] = found[r->count].addrs[s.addr_count];
        l->role = r;
        loop_timer_init(&l->timer, speak, l);
        open_ears(l, found[r->count].index);
        mdns_responder_start(&l->responder, &s, loop_now_ms(r->env->loop), seed);
        speak(l);
    }
}

/* ---- what control says ---- */

static void told(void *ctx, struct imsg_in *m)
{
    struct mdns_role *r = ctx;
    struct str hash;
    if (m->type != REACH_SERVING || !imsg_get(m, REACH_TAG_CA_HASH, &hash) || str_is(hash, r->ca_hash))
        return;
    if (hash.n >= sizeof r->ca_hash) {
        log_err("control sent a malformed CA hash, so this node is not announced");
        return;
    }
    STR_MUST_COPY(r->ca_hash, sizeof r->ca_hash, hash);
    if (!r->env->start.peers.family || !imsg_get_u64(m, REACH_TAG_MEMBER, &r->member))
        r->member = 0;
    begin(r);
}

static void control_gone(void *ctx, int rc)
{
    struct mdns_role *r = ctx;
    (void)rc;
    role_link_free(r->control);
    r->control = NULL;
    r->ca_hash[0] = 0;
    close_all(r);
}

static void linked(void *ctx, int fd)
{
    static const struct role_link_handlers handlers = {.message = told, .closed = control_gone};
    struct mdns_role *r = ctx;
    if (r->control)
        control_gone(r, 0);
    int rc = role_link_new(r->env->loop, fd, &handlers, r, &r->control);
    if (rc < 0) {
        log_err("link to control: %s", err_text(rc));
        r->env->net.ops->close(r->env->net.ctx, fd);
    }
}

int mdns_role_run(struct role_env *env, struct err *err)
{
    CLEANUP_FREE struct mdns_role *r = mem_zalloc(sizeof *r);
    if (!r)
        return err_set(err, E_NOMEM, "out of memory");
    r->env = env;
    role_env_on_link(env, ROLE_CONTROL, linked, r);
    role_env_on_addrs(env, begin, r);
    role_env_ready(env);
    int rc = role_env_loop(env, err);
    close_all(r);
    role_link_free(r->control);
    return rc;
}
