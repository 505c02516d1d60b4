/*
 * The gRPC handler: one call of grpc.health.v1.Health/Check, without TLS
 * (https://github.com/grpc/grpc/blob/master/doc/health-checking.md). Whatever does not answer SERVING
 * is a failure.
 */
#include "node/kubelet/containers/container.h"
#include "node/kubelet/context.h"
#include "node/kubelet/pod.h"
#include "node/kubelet/probes/action_int.h"

#include "lib/base/str_buffer.h"
#include "lib/codec/protowire.h"
#include "lib/net/http/grpc_client.h"

enum { SERVING = 1, REQUEST_BYTES = 4096, MESSAGE_BYTES = 512 };

struct health {
    struct loop *loop;
    struct grpc_client *client;
    struct buf request;
    struct loop_task over; /* the client is not to be freed from within its handlers */
    bool judged;
    uint64_t status;
    enum action_result result;
    char message[MESSAGE_BYTES];
    action_done_fn *done;
    void *ctx;
};

static void over(void *ctx)
{
    struct health *h = ctx;
    h->done(h->ctx, h->result, h->message);
}

static void message(void *ctx, struct str bytes)
{
    struct health *h = ctx;
    struct protowire_field f;
    while (protowire_next(&bytes, &f) > 0)
        if (f.number == 1 && f.wire == PROTOWIRE_VARINT)
            h->status = f.value;
}

static void judge(struct health *h, enum grpc_status status, const char *text)
{
    static const char *const names[] = {"UNKNOWN", "SERVING", "NOT_SERVING", "SERVICE_UNKNOWN"};
    if (h->judged)
        return;
    h->judged = true;
    h->result = ACTION_FAILURE;
    loop_defer(h->loop, &h->over);
    if (status == GRPC_UNIMPLEMENTED)
        str_shorten_format(h->message, sizeof h->message,
                 "error: this server does not implement the grpc health protocol (grpc.health.v1.Health): %s", text);
    else if (status != GRPC_OK)
        str_shorten_format(h->message, sizeof h->message, "error: health rpc probe failed: code %d: %s", (int)status,
                 text);
    else if (h->status != SERVING)
        str_shorten_format(h->message, sizeof h->message, "service unhealthy (responded with \"%s\")",
                 names[h->status < sizeof names / sizeof names[0] ? h->status : 0]);
    else
        h->result = ACTION_SUCCESS;
}

static void ended(void *ctx, enum grpc_status status, const char *text, bool lost)
{
    struct health *h = ctx;
    (void)lost;
    judge(h, status, text);
}

static void opened(void *ctx)
{
    static const struct grpc_client_handlers handlers = {message, ended};
    struct health *h = ctx;
    struct grpc_client_call *call;
    const struct grpc_client_request q = {.path = "/grpc.health.v1.Health/Check", .message = buf_str(&h->request)};
    if (grpc_client_send(h->client, &q, &handlers, h, &call) < 0)
        judge(h, GRPC_UNAVAILABLE, "out of memory");
}

static void closed(void *ctx, const char *text)
{
    judge(ctx, GRPC_UNAVAILABLE, text);
}

int health_start(struct container *c, const struct json *container, const struct json *grpc, action_done_fn *done,
                 void *ctx, struct health **ret_health, struct err *err)
{
    const struct node *n = c->pod->node;
    struct net_addr to = {0};
    char authority[NET_ADDR_TEXT];
    int rc = web_address(c, container, grpc, &to, err);
    struct health *h = rc == 0 ? mem_zalloc(sizeof *h) : NULL;
    if (rc < 0)
        return rc;
    if (!h)
        return err_set(err, E_NOMEM, "out of memory");
    *h = (struct health){.loop = n->loop, .done = done, .ctx = ctx};
    loop_task_init(&h->over, over, h);
    buf_init(&h->request, REQUEST_BYTES);
    protowire_put_bytes(&h->request, 1, json_path_str(grpc, "service"));
    const struct grpc_client_options o = {.loop = n->loop, .net = n->o.net, .opened = opened, .closed = closed, .ctx = h,
                                          .authority = net_addr_format(&to, true, authority)};
    rc = h->request.failed ? -E_TOO_LARGE : grpc_client_new(&o, &to, &h->client);
    if (rc < 0 && rc != -E_NOMEM && rc != -E_TOO_LARGE) {
        judge(h, GRPC_UNAVAILABLE, err_text(rc)); /* refused at once */
    } else if (rc < 0) {
        health_free(h);
        return err_set(err, -rc, "%s", err_text(rc));
    }
    *ret_health = h;
    return 0;
}

void health_free(struct health *h)
{
    if (!h)
        return;
    loop_task_cancel(&h->over);
    grpc_client_free(h->client);
    buf_done(&h->request);
    mem_free(h);
}
