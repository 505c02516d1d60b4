/* See layer_server.h. Each layer is sent on a connection of its own, which is then closed. */
#include "node/kubelet/images/layer_server.h"

#include "kube/registry/reference.h"
#include "lib/base/str_buffer.h"
#include "lib/port/fd.h"
#include "node/kubelet/context.h"

enum {
    VALID_MS = 60 * 60 * 1000,
    STALL_MS = 30 * 1000,
    TRANSFERS = 12,
    PIECE_BYTES = 64 * 1024,
    TEXT_BYTES = 2 * PULL_REFERENCE_BYTES
};

struct transfer {
    struct node *node;
    struct conn *conn;
    struct loop_timer next;
    int fd;       /* -1: none */
    bool opening; /* the runtime's answer is awaited */
};

struct layer_server {
    struct node *node;
    uint8_t key[SHA256_BYTES];
    struct transfer transfers[TRANSFERS];
};

/* ---- sending ---- */

static void close_layer(struct transfer *l)
{
    loop_timer_cancel(l->node->loop, &l->next);
    fd_close(l->fd);
    l->fd = -1;
}

static void on_closed(void *ctx, int rc, const char *message)
{
    struct transfer *l = ctx;
    (void)rc, (void)message;
    close_layer(l);
    conn_free(l->conn);
    l->conn = NULL;
}

/* A piece a turn: pods must not wait for it. */
static void send_more(void *ctx)
{
    struct transfer *l = ctx;
    char piece[PIECE_BYTES];
    if (l->fd < 0 || conn_unsent(l->conn) >= CONN_HIGH)
        return;
    ssize_t n = fd_read(l->fd, piece, sizeof piece);
    conn_progress_deadline(l->conn, STALL_MS, CONN_SENDING);
    if (n > 0 && conn_write(l->conn, str_make(piece, (size_t)n)) == 0) {
        loop_timer_set(l->node->loop, &l->next, 0);
    } else {
        close_layer(l);
        conn_finish(l->conn);
    }
}

static void opened(void *ctx, const struct runtime_result *r, const struct runtime_streams *s)
{
    struct transfer *l = ctx;
    char head[128];
    l->opening = false;
    l->fd = r->rc == 0 ? s->out : -1;
    const int64_t size = l->fd >= 0 ? fd_size(l->fd) : -E_NOT_FOUND;
    const bool there = size >= 0;
    STR_MUST_FORMAT(head, sizeof head,
                    "HTTP/1.1 %s\r\nConnection: close\r\nContent-Length: %lld\r\n\r\n",
                    there ? "200 OK" : "404 Not Found", there ? (long long)size : 0);
    if (!l->conn || conn_write(l->conn, str_of(head)) < 0)
        on_closed(l, 0, "");
    else if (there)
        send_more(l);
    else
        conn_finish(l->conn);
}

static void serve_layer(struct layer_server *all, struct http_request *r, const char *name)
{
    static const struct conn_handlers handlers = {.drained = send_more, .closed = on_closed};
    struct runtime *rt = all->node->runtime;
    for (struct transfer *l = all->transfers; l < all->transfers + TRANSFERS; l++)
        if (!l->conn && !l->opening) {
            l->conn = http_request_take(r, &handlers, l);
            l->opening = true;
            rt->ops->layer_open(rt->self, name, opened, l);
            return;
        }
    http_reply_whole(r, 429, "text/plain", STR("this node is sending too many layers\n"));
}

/* ---- passes ---- */

static bool mac_of(const struct layer_server *all, struct str assignment, char ret_hex[SHA256_HEX])
{
    uint8_t mac[SHA256_BYTES];
    if (hmac_sha256(str_make(all->key, sizeof all->key), assignment, mac) < 0)
        return false;
    hex_encode(ret_hex, mac, sizeof mac);
    return true;
}

static bool from_a_node(struct http_request *r)
{
    struct cert_info peer;
    if (http_request_peer_cert(r, &peer, NULL) < 0 || !(peer.use & CERT_USE_CLIENT) ||
        !str_starts(str_of(peer.common_name), STR("system:node:")))
        return false;
    for (size_t i = 0; i < peer.org_count; i++)
        if (cstr_eq(peer.orgs[i], "system:nodes"))
            return true;
    return false;
}

static void give_pass(const struct layer_server *all, struct http_request *r, struct str repository)
{
    char assignment[PULL_REFERENCE_BYTES], mac[SHA256_HEX], pass[TEXT_BYTES];
    if (!str_format(assignment, sizeof assignment, "%lld/" STR_FMT,
                    (long long)loop_now_ms(all->node->loop) + VALID_MS, STR_ARG(repository))) {
        http_reply_whole(r, 414, "text/plain", STR("the repository is too long\n"));
        return;
    }
    if (!mac_of(all, str_of(assignment), mac)) {
        http_reply_whole(r, 503, "text/plain", STR("out of memory\n"));
        return;
    }
    STR_MUST_FORMAT(pass, sizeof pass, LAYER_SERVER "%s/%s", mac, assignment);
    http_reply_whole(r, 200, "text/plain", str_of(pass + 1));
}

/* "MAC/UNTIL/REPOSITORY/DIFF-ID" as the runtime names the layer; false: no valid pass. */
static bool read_pass(const struct layer_server *all, struct str rest, char ret_name[TEXT_BYTES])
{
    struct str given, until;
    char mac[SHA256_HEX];
    int64_t until_ms;
    const char *slash =
        str_split(&rest, '/', &given) && rest.n ? memrchr(rest.p, '/', rest.n) : NULL;
    if (!slash || given.n != SHA256_HEX - 1)
        return false;
    struct str assignment = str_make(rest.p, (size_t)(slash - rest.p)),
               diff_id = str_make(slash + 1, rest.n - assignment.n - 1);
    if (!mac_of(all, assignment, mac) || !crypto_equal(mac, given.p, given.n) ||
        !str_split(&assignment, '/', &until) || str_to_i64(until, &until_ms) < 0 ||
        until_ms < loop_now_ms(all->node->loop) || !pull_digest_is_sha256(diff_id))
        return false;
    if (!str_format(ret_name, TEXT_BYTES, STR_FMT "@" STR_FMT, STR_ARG(assignment),
                    STR_ARG(diff_id)))
        return false;
    return true;
}

void layer_server_respond(struct layer_server *all, struct http_request *r, struct str target)
{
    const bool wants_pass = str_starts(target, STR(LAYER_SERVER_PASS));
    const size_t head = strlen(wants_pass ? LAYER_SERVER_PASS : LAYER_SERVER);
    const struct str rest = str_make(target.p + head, target.n - head);
    char name[TEXT_BYTES];
    if (wants_pass && from_a_node(r))
        give_pass(all, r, rest);
    else if (!wants_pass && read_pass(all, rest, name))
        serve_layer(all, r, name);
    else
        http_reply_whole(r, 403, "text/plain", STR("layers are for the nodes of this cluster\n"));
}

int layer_server_new(struct node *n, struct layer_server **ret_layer_server)
{
    struct layer_server *all = mem_alloc(sizeof *all);
    if (!all)
        return -E_NOMEM;
    all->node = n;
    crypto_random(all->key, sizeof all->key);
    for (struct transfer *l = all->transfers; l < all->transfers + TRANSFERS; l++) {
        *l = (struct transfer){.node = n, .fd = -1};
        loop_timer_init(&l->next, send_more, l);
    }
    *ret_layer_server = all;
    return 0;
}

void layer_server_free(struct layer_server *all)
{
    if (!all)
        return;
    for (struct transfer *l = all->transfers; l < all->transfers + TRANSFERS; l++)
        on_closed(l, 0, "");
    mem_free_secret(all, sizeof *all);
}
