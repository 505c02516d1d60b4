/*
 * The in-process transport. A call is a request of the api; what the api says during a turn is
 * queued and told to the client from a task of the loop, so that no handler ever runs inside send,
 * cancel or another handler's call into the store.
 *
 * A client paces itself: so many of its calls are under way at once that flow control has room for them,
 * the others wait here in their order, without a deadline. What is turned away all the same is sent again,
 * and fewer at once are from then on; each that is answered makes room for one more.
 *
 * Responses are delivered in the background (loop/background.h), and so are requests sent that no
 * longer fit into its time slice. Watch events come first, so that caches keep up with writes,
 * unless there are more than STEP_BYTES of them.
 */
#include "controlplane/api/local.h"
#include "controlplane/api/object.h"
#include "controlplane/api/request.h"
#include "controlplane/api/server.h"
#include "controlplane/api/verbs/watch.h"
#include "lib/base/str_buffer.h"
#include "lib/loop/activity.h"
#include "lib/loop/background.h"

#include <stdio.h>


/* MOST_UNDER_WAY: fewer than the queues hold that one client is dealt (6 of 50). */
enum { QUEUE_BYTES = 64 * 1024 * 1024, LOCAL_USER = 200, MOST_UNDER_WAY = 100, AGAIN_MS = 100 };
/* METADATA_BYTES: the most that an object counts for if only its metadata is read. */
enum { STEP_BYTES = 512 * 1024, METADATA_BYTES = 16 * 1024 };

struct local {
    struct api *api;
    char user[LOCAL_USER];
    const char *const *groups;
    struct list calls;
    struct list waiting; /* client_call.turn */
    unsigned under_way, room; /* watches are not counted */
    bool needs_leader;
    struct loop_timer again;
    struct loop_task send; /* those that wait */
};

struct queued_value {
    const struct schema_resource *resource; /* built in; NULL: only its metadata */
    struct store_value *value;              /* referenced */
    int64_t revision;
    bool deleted;
};

struct client_call {
    struct list link, turn;
    struct local *local;
    struct client_request what; /* in this allocation */
    bool counted, refused;      /* refused: by flow control; the answer is nobody's */
    struct api_request *request; /* NULL: answered */
    struct client_handlers handlers;
    void *ctx;
    struct loop_task task;
    struct loop_timer timer;
    struct buf queue;
    struct buf values; /* struct queued_value */
    int status; /* 0: no head yet */
    bool head_told, ended, telling, dead;
    int rc;
    const char *message;
};

static struct loop *loop_of(struct client_call *c)
{
    return c->local->api->loop;
}

/* Events are delivered before any background work. Otherwise a controller could see a change in one
 * cache before an earlier change in another, such as an owner's deletion before its new pods. */
static bool is_watch(const struct client_call *c)
{
    return c->what.timeout_ms < 0;
}

static void tell_soon(struct client_call *c)
{
    if (is_watch(c))
        loop_defer(loop_of(c), &c->task);
    else
        loop_defer_background(loop_of(c), &c->task);
}

static void next_turns(struct local *l)
{
    if (!list_empty(&l->waiting) && l->under_way < l->room)
        loop_timer_set(l->api->loop, &l->again, 0);
}

static void leave(struct client_call *c)
{
    if (!c->counted)
        return;
    c->counted = false;
    c->local->under_way--;
    next_turns(c->local);
}

static bool take_value(struct client_call *c, struct queued_value *ret)
{
    if (!buf_len(&c->values))
        return false;
    memcpy(ret, buf_str(&c->values).p, sizeof *ret);
    buf_consume(&c->values, sizeof *ret);
    return true;
}

static void call_free(struct client_call *c)
{
    for (struct queued_value q; take_value(c, &q);)
        store_value_unref(q.value);
    buf_done(&c->values);
    leave(c);
    list_remove(&c->turn);
    loop_task_cancel(&c->task);
    loop_timer_cancel(loop_of(c), &c->timer);
    list_remove(&c->link);
    buf_done(&c->queue);
    mem_free(c);
}

/* ---- from the api ---- */

static bool on_head(void *ctx, int status, const struct api_header *headers, size_t header_count)
{
    struct client_call *c = ctx;
    for (size_t i = 0; status == 429 && i < header_count; i++) /* an eviction's budget answers a Status */
        c->refused |= str_is(headers[i].name, "content-type") && str_starts(headers[i].value, STR("text/plain"));
    c->status = status;
    loop_timer_cancel(loop_of(c), &c->timer);
    tell_soon(c);
    return true;
}

static int64_t queued(struct client_call *c)
{
    if (c->queue.failed || c->values.failed) {
        /* Nothing may be missing from the middle of an answer: it ends here, as broken. */
        c->request = NULL;
        c->ended = true;
        c->rc = -E_NOMEM;
        c->message = "out of memory for the response";
        tell_soon(c);
        return -1;
    }
    tell_soon(c);
    return (int64_t)(buf_len(&c->queue) + buf_len(&c->values));
}

static int64_t on_body(void *ctx, struct str bytes)
{
    struct client_call *c = ctx;
    buf_append_str(&c->queue, bytes);
    return queued(c);
}

static int64_t on_stored(void *ctx, const struct schema_resource *res, struct store_value *v, int64_t revision,
                         bool deleted)
{
    struct client_call *c = ctx;
    buf_append(&c->values, &(struct queued_value){res, v, revision, deleted}, sizeof(struct queued_value));
    if (!c->values.failed)
        store_value_ref(v);
    return queued(c);
}

static void on_end(void *ctx)
{
    struct client_call *c = ctx;
    c->request = NULL;
    c->ended = true;
    tell_soon(c);
}

static void on_proxy(void *ctx, const struct api_proxy_target *to)
{
    struct client_call *c = ctx;
    (void)to;
    c->rc = -E_UNSUPPORTED;
    c->message = "streams to kubelets are not served in-process";
    on_end(ctx);
}

static void on_abort(void *ctx)
{
    struct client_call *c = ctx;
    c->rc = -E_CLOSED;
    c->message = "the response was aborted";
    on_end(ctx);
}

static const struct api_reply_ops reply_ops = {on_head, on_body, on_end, on_proxy, on_abort, NULL, NULL, NULL};
static const struct api_reply_ops stored_ops = {on_head, on_body, on_end, on_proxy, on_abort, on_stored, NULL, NULL};

/* ---- to the client ---- */

static void wait_again(struct client_call *c)
{
    struct local *l = c->local;
    l->room = l->under_way > 2 ? l->under_way / 2 : 1;
    c->status = 0;
    c->ended = c->refused = false;
    buf_clear(&c->queue);
    loop_timer_cancel(l->api->loop, &c->timer);
    list_push_front(&l->waiting, &c->turn);
    leave(c);
    loop_timer_set(l->api->loop, &l->again, AGAIN_MS);
}

static void ref_value(void *value)
{
    store_value_ref(value);
}

static void unref_value(void *value)
{
    store_value_unref(value);
}

static struct str text_of_value(void *value, struct arena *a)
{
    return store_value_text(value, a);
}

static void tell_value(struct client_call *c, const struct queued_value *q)
{
    static const struct client_holder_ops holder_ops = {ref_value, unref_value, text_of_value};
    char api_version[128];
    struct client_stored object = {.kind = STR("PartialObjectMetadata"), .api_version = STR("meta.k8s.io/v1"),
                                   .revision = q->revision,
                                   .deleted = q->deleted, .metadata_only = !q->resource,
                                   .holder = q->value, .ops = &holder_ops};
    if (q->resource) {
        const char *group = schema_resource_group(q->resource), *version = schema_resource_version(q->resource);
        if (group[0])
            STR_MUST_FORMAT(api_version, sizeof api_version, "%s/%s", group, version);
        object.kind = str_of(schema_resource_kind(q->resource));
        object.api_version = str_of(group[0] ? api_version : version);
    }
    c->handlers.stored(c->ctx, &object);
}

/* False: some are left for a later step. */
static bool tell_values(struct client_call *c)
{
    size_t bytes = 0;
    for (struct queued_value q; !c->dead && take_value(c, &q);) {
        tell_value(c, &q);
        bytes += q.resource || q.value->size < METADATA_BYTES ? q.value->size : METADATA_BYTES;
        store_value_unref(q.value);
        if (!is_watch(c) && buf_len(&c->values) && (bytes >= STEP_BYTES || loop_should_yield(loop_of(c)))) {
            loop_defer_background(loop_of(c), &c->task);
            return false;
        }
    }
    if (!buf_len(&c->values))
        buf_done(&c->values); /* idle watches hold no memory */
    return true;
}

static void tell(void *ctx)
{
    struct client_call *c = ctx;
    if (c->refused) {
        if (c->ended)
            wait_again(c);
        return;
    }
    c->telling = true;
    loop_timer_cancel(loop_of(c), &c->timer);
    if (c->status && !c->head_told) {
        c->head_told = true;
        if (c->handlers.head)
            c->handlers.head(c->ctx, c->status);
    }
    if (tell_values(c) && !c->dead && buf_len(&c->queue)) {
        /* Handed out whole: the handler may start other calls, and this one may get more meanwhile.
         */
        struct buf bytes = c->queue;
        buf_init(&c->queue, QUEUE_BYTES);
        if (c->handlers.data)
            c->handlers.data(c->ctx, buf_str(&bytes));
        buf_done(&bytes);
        if (!c->dead && c->request)
            api_request_drained(c->request);
    }
    c->telling = false;
    if (c->dead) {
        call_free(c);
    } else if (c->ended && !buf_len(&c->queue) && !buf_len(&c->values)) {
        struct client_handlers handlers = c->handlers;
        void *client = c->ctx;
        int rc = c->rc;
        const char *message = c->message;
        c->local->room += c->local->room < MOST_UNDER_WAY;
        call_free(c);
        handlers.end(client, rc, message);
    }
}

static void on_timeout(void *ctx)
{
    struct client_call *c = ctx;
    if (c->request)
        api_request_cancel(c->request);
    c->request = NULL;
    c->ended = true;
    c->rc = -E_TIMEOUT;
    c->message = "timed out waiting for the response";
    tell_soon(c);
}

/* ---- the transport ---- */

/* The call with its request: one allocation. */
static struct client_call *call_new(struct local *l, const struct client_request *r,
                                    const struct client_handlers *h, void *ctx)
{
    const char *accept = r->accept ? r->accept : "application/json";
    const char *type = r->content_type ? r->content_type : "application/json";
    const struct str texts[] = {str_of(r->method), str_of(r->path), str_of(accept), str_of(type), r->body};
    char *at[5];
    size_t size = 0;
    for (size_t i = 0; i < 5; i++)
        size += texts[i].n + 1;
    struct client_call *c = mem_alloc(sizeof *c + size);
    if (!c)
        return NULL;
    *c = (struct client_call){.local = l, .handlers = *h, .ctx = ctx, .message = ""};
    char *to = (char *)(c + 1);
    for (size_t i = 0; i < 5; i++) {
        at[i] = to;
        if (texts[i].n)
            memcpy(to, texts[i].p, texts[i].n);
        to[texts[i].n] = 0;
        to += texts[i].n + 1;
    }
    c->what = (struct client_request){.method = at[0], .path = at[1], .accept = at[2], .content_type = at[3],
                                      .body = {at[4], r->body.n}, .timeout_ms = r->timeout_ms};
    buf_init(&c->queue, QUEUE_BYTES);
    buf_init(&c->values, QUEUE_BYTES);
    loop_task_init(&c->task, tell, c);
    loop_timer_init(&c->timer, on_timeout, c);
    list_init(&c->turn);
    list_push_back(&l->calls, &c->link);
    return c;
}

static int begin(struct client_call *c)
{
    struct local *l = c->local;
    struct api_header headers[2] = {{STR("accept"), str_of(c->what.accept)},
                                    {STR("content-type"), str_of(c->what.content_type)}};
    struct api_call call = {
        .method = c->what.method,
        .target = str_of(c->what.path),
        .headers = headers,
        .header_count = 2,
        .peer = {.local_user = l->user, .cert_groups = l->groups, .address = "local"},
        .body = c->what.body,
        .needs_leader = l->needs_leader};
    struct api_request *request = NULL;
    const struct activity *caller = activity_current(l->api->loop);
    struct activity activity = caller ? *caller : (struct activity){0};
    activity.in_api = true;
    ACTIVITY_AS(l->api->loop, &activity);
    c->counted = c->what.timeout_ms >= 0;
    l->under_way += c->counted;
    int rc = api_handle(l->api, &call, c->handlers.stored ? &stored_ops : &reply_ops, c, &request);
    if (rc < 0)
        return rc;
    if (!c->ended)
        c->request = request;
    if (!c->ended && !c->status && c->counted)
        loop_timer_set(l->api->loop, &c->timer, c->what.timeout_ms ? c->what.timeout_ms : 30000);
    return 0;
}

static void take_turns(void *ctx)
{
    struct local *l = ctx;
    while (l->under_way < l->room && !list_empty(&l->waiting)) {
        struct client_call *c = LIST_FIRST(&l->waiting, struct client_call, turn);
        list_remove(&c->turn);
        int rc = begin(c);
        if (rc < 0) {
            c->ended = true;
            c->rc = rc;
            c->message = err_text(rc);
            tell_soon(c);
        }
        if (loop_should_yield(l->api->loop)) {
            loop_defer_background(l->api->loop, &l->send);
            return;
        }
    }
}

static void take_turns_soon(void *ctx)
{
    struct local *l = ctx;
    loop_defer_background(l->api->loop, &l->send);
}

static int local_send(void *self, const struct client_request *r, const struct client_handlers *h,
                      void *ctx, struct client_call **ret_call)
{
    struct local *l = self;
    struct client_call *c = call_new(l, r, h, ctx);
    if (!c)
        return -E_NOMEM;
    if (r->timeout_ms >= 0 && (l->under_way >= l->room || !list_empty(&l->waiting))) {
        list_push_back(&l->waiting, &c->turn);
    } else if (r->timeout_ms >= 0 && l->under_way && loop_should_yield(l->api->loop)) {
        list_push_back(&l->waiting, &c->turn);
        take_turns_soon(l);
    } else {
        int rc = begin(c);
        if (rc < 0) {
            call_free(c);
            return rc;
        }
    }
    if (ret_call)
        *ret_call = c;
    return 0;
}

static void local_cancel(void *self, struct client_call *c)
{
    (void)self;
    if (c->request)
        api_request_cancel(c->request);
    c->request = NULL;
    if (c->telling)
        c->dead = true;
    else
        call_free(c);
}

static void local_close(void *self)
{
    struct local *l = self;
    struct client_call *c, *next;
    LIST_EACH_SAFE(c, next, &l->calls, link)
    local_cancel(l, c);
    loop_timer_cancel(l->api->loop, &l->again);
    loop_task_cancel(&l->send);
    mem_free(l);
}

static const struct client_transport_ops transport_ops = {local_send, local_cancel, local_close};

int api_local_client(struct api *api, const char *user, const char *const *groups,
                     struct client *ret_client)
{
    struct local *l = mem_zalloc(sizeof *l);
    if (!l)
        return -E_NOMEM;
    l->api = api;
    if (!str_copy(l->user, sizeof l->user, str_of(user))) {
        mem_free(l);
        return -E_LIMIT;
    }
    l->groups = groups;
    list_init(&l->calls);
    list_init(&l->waiting);
    loop_timer_init(&l->again, take_turns_soon, l);
    loop_task_init(&l->send, take_turns, l);
    l->room = MOST_UNDER_WAY;
    *ret_client = (struct client){&transport_ops, l, api->loop};
    return 0;
}

int api_account_client(struct api *api, const char *account, struct client *ret_client)
{
    static const char *const groups[] = {"system:serviceaccounts",
                                         "system:serviceaccounts:kube-system", NULL};
    char user[LOCAL_USER];
    if (!str_format(user, sizeof user, "system:serviceaccount:kube-system:%s", account))
        return -E_LIMIT;
    return api_local_client(api, user, groups, ret_client);
}

void api_local_request_bookmarks(struct client *client)
{
    struct local *l = client->self;
    struct client_call *c;
    LIST_EACH(c, &l->calls, link)
        if (c->request)
            watch_send_bookmark(c->request);
}

bool api_local_sent(const struct api_request *r)
{
    return r->ops && r->ops->head == on_head;
}

void api_local_require_leader(struct client *client)
{
    struct local *l = client->self;
    l->needs_leader = true;
}
