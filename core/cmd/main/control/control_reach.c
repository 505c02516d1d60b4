/* See control_reach.h. */
#include "cmd/main/control/control_reach.h"

#include "lib/base/log.h"
#include "lib/base/mem.h"
#include "lib/base/str_buffer.h"
#include "lib/ipc/role_link.h"
#include "lib/port/crypto.h"

struct listener {
    struct control_reach *owner;
    struct role_link *link; /* NULL: away, or not wanted on this machine */
};

struct control_reach {
    struct role_env *env;
    struct listener mdns, vip;
    char ca_hash[REACH_CA_HASH]; /* "": not yet serving */
    uint64_t member;
    bool leading;
    struct loop_timer again;
};

static void gone(void *ctx, int rc)
{
    struct listener *l = ctx;
    (void)rc;
    role_link_free(l->link);
    l->link = NULL;
}

static void ignore(void *ctx, struct imsg_in *m)
{
    (void)ctx;
    (void)m;
}

static void say(struct listener *l, uint16_t type, const char *ca_hash)
{
    unsigned char buffer[256];
    struct imsg_out m;
    if (!l->link)
        return;
    imsg_begin(&m, buffer, sizeof buffer, type, 0);
    imsg_put_cstr(&m, REACH_TAG_CA_HASH, ca_hash);
    imsg_put_u64(&m, REACH_TAG_MEMBER, l->owner->member);
    if (role_link_send(l->link, &m) < 0)
        log_debug("the process that announces this node is not running"); /* it is told when it returns */
}

static void tell(void *ctx)
{
    struct control_reach *r = ctx;
    say(&r->vip, r->leading ? REACH_LEADING : REACH_FOLLOWING, NULL);
    if (r->leading)
        loop_timer_set(r->env->loop, &r->again, REACH_LEADING_MS);
}

static void attach(struct listener *l, int fd)
{
    static const struct role_link_handlers handlers = {.message = ignore, .closed = gone};
    struct role_env *env = l->owner->env;
    if (l->link)
        gone(l, 0);
    int rc = role_link_new(env->loop, fd, &handlers, l, &l->link);
    if (rc < 0) {
        log_err("link to the mdns or vip process: %s", err_text(rc));
        env->net.ops->close(env->net.ctx, fd);
    }
}

static void mdns_linked(void *ctx, int fd)
{
    struct control_reach *r = ctx;
    attach(&r->mdns, fd);
    if (r->ca_hash[0])
        say(&r->mdns, REACH_SERVING, r->ca_hash);
}

static void vip_linked(void *ctx, int fd)
{
    struct control_reach *r = ctx;
    attach(&r->vip, fd);
    tell(r);
}

int control_reach_new(struct role_env *env, struct control_reach **ret_reach)
{
    struct control_reach *r = mem_zalloc(sizeof *r);
    if (!r)
        return -E_NOMEM;
    r->env = env;
    r->mdns.owner = r->vip.owner = r;
    loop_timer_init(&r->again, tell, r);
    role_env_on_link(env, ROLE_MDNS, mdns_linked, r);
    role_env_on_link(env, ROLE_VIP, vip_linked, r);
    *ret_reach = r;
    return 0;
}

void control_reach_free(struct control_reach *r)
{
    if (!r)
        return;
    role_env_on_link(r->env, ROLE_MDNS, NULL, NULL);
    role_env_on_link(r->env, ROLE_VIP, NULL, NULL);
    loop_timer_cancel(r->env->loop, &r->again);
    role_link_free(r->mdns.link);
    role_link_free(r->vip.link);
    mem_free(r);
}

void control_reach_serving(struct control_reach *r, struct str ca_pem, uint64_t member)
{
    uint8_t digest[SHA256_BYTES];
    char hex[SHA256_HEX];
    struct err err = {0};
    if (cert_public_hash(ca_pem, digest, &err) < 0) {
        log_err("the API is not announced: %s", err.text);
        return;
    }
    r->member = member;
    hex_encode(hex, digest, sizeof digest);
    STR_MUST_FORMAT(r->ca_hash, sizeof r->ca_hash, "sha256:%s", hex);
    say(&r->mdns, REACH_SERVING, r->ca_hash);
}

void control_reach_leading(struct control_reach *r, bool leading)
{
    r->leading = leading;
    tell(r);
}
