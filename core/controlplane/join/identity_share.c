/* See identity_share.h. One message goes over the link: who the node is, and where the API is. */
#include "controlplane/join/identity_share.h"

#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "lib/port/fd.h"

enum { SHARE_IDENTITY = 1, TAG_CERT = 1, TAG_KEY, TAG_CA, TAG_SERVER, PEM_MOST = 64 * 1024 };

const char *server_format(const struct client_server *s, char ret_text[SERVER_TEXT])
{
    char addr[NET_ADDR_TEXT];
    STR_MUST_FORMAT(ret_text, SERVER_TEXT, "%s%s%s", net_addr_format(&s->addr, true, addr), s->name[0] ? " " : "", s->name);
    return ret_text;
}

int server_parse(struct str text, struct client_server *ret_server)
{
    struct client_server s = {0};
    struct str rest = text, addr;
    if (!str_split(&rest, ' ', &addr) || net_addr_parse(addr, true, &s.addr) < 0 || !s.addr.port ||
        !str_copy(s.name, sizeof s.name, rest))
        return -E_SYNTAX;
    *ret_server = s;
    return 0;
}

/* ---- giving ---- */

static void give(struct identity_giver *g)
{
    struct imsg_out m;
    char text[SERVER_TEXT];
    if (g->fd < 0 || !g->id.cert_pem.n)
        return;
    CLEANUP_FREE unsigned char *buffer = mem_alloc(LIMIT_IMSG_BYTES);
    if (!buffer)
        return;
    imsg_begin(&m, buffer, LIMIT_IMSG_BYTES, SHARE_IDENTITY, 0);
    imsg_put(&m, TAG_CERT, g->id.cert_pem);
    imsg_put(&m, TAG_KEY, g->id.key_pem);
    imsg_put(&m, TAG_CA, g->id.ca_pem);
    for (size_t i = 0; i < g->server_count; i++)
        imsg_put_cstr(&m, TAG_SERVER, server_format(&g->servers[i], text));
    int rc = imsg_send(g->fd, &m);
    if (rc < 0 && rc != -E_CLOSED)
        log_warn("identity for dns: %s", err_text(rc));
    mem_wipe(buffer, LIMIT_IMSG_BYTES);
}

static void taker_linked(void *ctx, int fd)
{
    struct identity_giver *g = ctx;
    fd_close(g->fd);
    g->fd = fd;
    give(g);
}

void identity_giver_init(struct identity_giver *g, struct role_env *env)
{
    *g = (struct identity_giver){.env = env, .fd = -1};
    role_env_on_link(env, ROLE_DNS, taker_linked, g);
}

void identity_giver_done(struct identity_giver *g)
{
    role_env_on_link(g->env, ROLE_DNS, NULL, NULL);
    fd_close(g->fd);
    g->fd = -1;
}

void identity_giver_set(struct identity_giver *g, const struct keys_identity *id, const struct client_server *servers,
                        size_t server_count)
{
    g->id = *id;
    g->servers = servers;
    g->server_count = server_count;
    give(g);
}

/* ---- taking ---- */

struct taker {
    struct role_env *env;
    int fd;
    struct loop_fd watch;
    identity_fn *fn;
    void *ctx;
    struct buf cert_pem, key_pem, ca_pem;
    struct client_server servers[CLIENT_SERVERS];
    size_t server_count;
    unsigned char buffer[LIMIT_IMSG_BYTES];
};

static void tell(struct taker *t)
{
    struct keys_identity id = {buf_str(&t->cert_pem), buf_str(&t->key_pem), buf_str(&t->ca_pem)};
    if (t->fn && id.cert_pem.n)
        t->fn(t->ctx, &id);
}

static void take_servers(struct taker *t, const struct imsg_in *m)
{
    struct imsg_cursor at = {0};
    struct str bytes;
    uint8_t tag;
    t->server_count = 0;
    while (imsg_next(m, &at, &tag, &bytes))
        if (tag == TAG_SERVER && t->server_count < CLIENT_SERVERS &&
            server_parse(bytes, &t->servers[t->server_count]) == 0)
            t->server_count++;
}

static void take(struct taker *t, const struct imsg_in *m)
{
    struct str cert, key, ca;
    if (m->type != SHARE_IDENTITY || !imsg_get(m, TAG_CERT, &cert) || !imsg_get(m, TAG_KEY, &key) ||
        !imsg_get(m, TAG_CA, &ca))
        return;
    take_servers(t, m);
    buf_clear(&t->cert_pem);
    buf_clear(&t->key_pem);
    buf_clear(&t->ca_pem);
    buf_append_str(&t->cert_pem, cert);
    buf_append_str(&t->key_pem, key);
    buf_append_str(&t->ca_pem, ca);
    tell(t);
}

static void drop_link(struct taker *t)
{
    if (t->fd < 0)
        return;
    loop_fd_remove(t->env->loop, &t->watch);
    fd_close(t->fd);
    t->fd = -1;
}

static void readable(void *ctx, unsigned events)
{
    struct taker *t = ctx;
    struct imsg_in m;
    (void)events;
    for (int i = 0; i < 4 && t->fd >= 0; i++) {
        int rc = imsg_recv(t->fd, t->buffer, sizeof t->buffer, &m);
        if (rc == -E_AGAIN)
            return;
        if (rc < 0) { /* node starts again: the next link comes with it */
            drop_link(t);
            return;
        }
        imsg_close_fds(&m);
        take(t, &m);
        mem_wipe(t->buffer, sizeof t->buffer);
    }
}

static void linked(void *ctx, int fd)
{
    struct taker *t = ctx;
    drop_link(t);
    if (loop_fd_add(t->env->loop, &t->watch, fd, POLL_IN) < 0)
        fd_close(fd);
    else
        t->fd = fd;
}

static int taker_ask(void *self, enum keys_profile profile, identity_fn *fn, void *ctx)
{
    struct taker *t = self;
    (void)profile; /* there is one identity */
    t->fn = fn;
    t->ctx = ctx;
    tell(t);
    return 0;
}

static size_t taker_servers(void *self, struct client_server ret_servers[CLIENT_SERVERS])
{
    struct taker *t = self;
    memcpy(ret_servers, t->servers, t->server_count * sizeof t->servers[0]);
    return t->server_count;
}

static void taker_close(void *self)
{
    struct taker *t = self;
    role_env_on_link(t->env, ROLE_NODE, NULL, NULL);
    drop_link(t);
    if (t->key_pem.data)
        mem_wipe(t->key_pem.data, t->key_pem.cap);
    buf_done(&t->cert_pem);
    buf_done(&t->key_pem);
    buf_done(&t->ca_pem);
    mem_free(t);
}

int identity_share_open(struct role_env *env, struct identity *ret_identity, struct err *err)
{
    static const struct identity_ops ops = {.ask = taker_ask, .servers = taker_servers, .close = taker_close};
    struct taker *t = mem_zalloc(sizeof *t);
    if (!t)
        return err_set(err, E_NOMEM, "out of memory");
    t->env = env;
    t->fd = -1;
    buf_init(&t->cert_pem, PEM_MOST);
    buf_init(&t->key_pem, PEM_MOST);
    buf_init(&t->ca_pem, PEM_MOST);
    loop_fd_init(&t->watch, readable, t);
    role_env_on_link(env, ROLE_NODE, linked, t);
    *ret_identity = (struct identity){&ops, t};
    return 0;
}
