/* See pacer.h. */
#include "controlplane/api/pacer.h"

#include "controlplane/api/local.h"
#include "controlplane/api/reply.h"
#include "controlplane/api/server.h"
#include "controlplane/api/status.h"
#include "lib/base/base64.h"
#include "lib/base/log.h"

enum {
    STEP_COST = PACER_TURN_COST / 4,
    RUN_COST = 2048, /* of a step that does nothing */
    CREDIT_MAX = 4 * PACER_TURN_COST,
    SLICE_BYTES = 63 * 1024,
    CLIENT_BYTES = 192 * 1024, /* less than the window to front, so that nothing piles up here */
    CONGESTED_MS = 1,
    SPARE_BYTES = PACER_UNSENT_BYTES / SHARE_FACTOR, /* what the largest holder leaves to others */
};

static struct pacer *pacer_of(const struct paced *p)
{
    return &p->request->api->pacer;
}

static bool has_memory(const struct pacer *pacer)
{
    return pacer->values.bytes + pacer->buffer_bytes < PACER_UNSENT_BYTES;
}

static struct client_pool *pool_of(const struct paced *p)
{
    return &p->request->api->pools[API_POOL_RESPONSE_BYTES];
}

static bool is_small_holder(const struct paced *p)
{
    return share_victim(&pool_of(p)->shares, str_of(p->request->holder.text), SPARE_BYTES) != NULL;
}

static bool may_overtake(const struct paced *p)
{
    const struct pacer *pacer = pacer_of(p);
    const char *holder = p->request->holder.text;
    return is_small_holder(p) && holder_allows(holder, PACER_UNSENT_BYTES + SPARE_BYTES,
                                               pacer->values.bytes + pacer->buffer_bytes,
                                               share_held(&pool_of(p)->shares, str_of(holder)), 0);
}

static bool is_congested(const struct api_request *r)
{
    return r->head_sent && r->ops->congested && r->ops->congested(r->ctx);
}

static void schedule(struct pacer *pacer, int64_t delay_ms)
{
    if (!list_empty(&pacer->ready) || (!list_empty(&pacer->starved) && has_memory(pacer)))
        loop_timer_set(pacer->loop, &pacer->timer, delay_ms);
}

static void move_to(struct paced *p, struct list *queue)
{
    list_remove(&p->link);
    p->queue = queue;
    if (queue)
        list_push_back(queue, &p->link);
}

static void move_to_front(struct paced *p, struct list *queue)
{
    list_remove(&p->link);
    p->queue = queue;
    list_push_front(queue, &p->link);
}

static void count_buffer(struct paced *p)
{
    if (!buf_len(&p->out))
        buf_done(&p->out);
    const size_t bytes = p->request->head_sent ? p->out.cap : 0;
    pacer_of(p)->buffer_bytes += bytes - p->counted_bytes;
    p->counted_bytes = bytes;
    const size_t held = bytes + (p->inserted.value ? p->inserted.value->size : 0);
    if (held != p->claim.amount)
        client_pool_set(pool_of(p), p->request->holder.text, held, &p->claim);
}

static void release_inserted(struct paced *p)
{
    if (p->inserted.value)
        value_set_remove(&pacer_of(p)->values, p->inserted.value);
    store_value_unref(p->inserted.value);
    p->inserted = (struct paced_text){0};
}

static void send_bytes(struct paced *p, struct str bytes)
{
    struct api_request *r = p->request;
    const int64_t waiting = r->ops->body(r->ctx, bytes);
    p->cost += bytes.n;
    if (waiting < 0) {
        request_gone(r);
    } else if (waiting > CLIENT_BYTES) {
        p->blocked_ms = loop_now_ms(r->api->loop);
        move_to(p, &pacer_of(p)->blocked);
    }
}

static void append_decoded(struct buf *out, struct str base64)
{
    size_t size;
    char *to = buf_reserve(out, base64_decoded_size(base64));
    if (to && base64_decode(to, &size, base64) == 0)
        buf_commit(out, size);
    else
        out->failed = true;
}

static void send_inserted(struct paced *p)
{
    struct str *rest = &p->inserted.text;
    const size_t max = p->inserted.base64 ? SLICE_BYTES / 3 * 4 : SLICE_BYTES;
    const struct str slice = str_make(rest->p, rest->n < max ? rest->n : max);
    struct buf decoded CLEANUP_BUF;
    buf_init(&decoded, SLICE_BYTES);
    if (p->inserted.base64)
        append_decoded(&decoded, slice);
    if (decoded.failed)
        paced_abort(p->request, "out of memory, or a stored object has invalid base64");
    else
        send_bytes(p, p->inserted.base64 ? buf_str(&decoded) : slice);
    *rest = str_make(rest->p + slice.n, rest->n - slice.n);
    if (!rest->n)
        release_inserted(p);
}

static void send_slice(struct paced *p)
{
    size_t size = p->inserted.value ? p->inserted_at : buf_len(&p->out);
    if (!size) {
        send_inserted(p);
        return;
    }
    if (size > PACER_PIECE_BYTES + PACER_LARGE_BYTES)
        size = SLICE_BYTES;
    send_bytes(p, str_make(buf_str(&p->out).p, size));
    buf_consume(&p->out, size);
    p->inserted_at -= p->inserted.value ? size : 0;
}

static bool may_send(const struct paced *p)
{
    return p->request->head_sent && paced_unsent_bytes(p);
}

/* False: it has to wait. */
static bool advance(struct paced *p)
{
    struct api_request *r = p->request;
    if (!may_send(p) && !p->rests && !p->last)
        p->step(r);
    if (!r->ended && p->out.failed && r->head_sent)
        paced_abort(r, "out of memory");
    else if (!r->ended && p->out.failed)
        fail_memory(r);
    if (!r->ended && may_send(p))
        send_slice(p);
    if (p->last && !may_send(p))
        request_end(r);
    if (r->ended || p->queue || (p->rests && !may_send(p)))
        return false;
    if (p->starves && !may_send(p))
        (is_small_holder(p) ? move_to_front : move_to)(p, &pacer_of(p)->starved);
    else if (p->cost >= STEP_COST || is_congested(r))
        move_to(p, &pacer_of(p)->ready);
    return !p->queue;
}

/* Returns the cost. The response may be gone afterwards. */
static size_t run(struct paced *p)
{
    struct api_request *r = p->request;
    request_enter(r);
    move_to(p, NULL);
    p->cost = RUN_COST;
    p->starves = false;
    while (!r->ended && advance(p))
        ;
    count_buffer(p);
    const size_t cost = p->cost;
    request_leave(r);
    return cost;
}

static struct paced *next_ready(struct pacer *pacer, struct list *congested)
{
    struct paced *p = LIST_FIRST(&pacer->starved, struct paced, link);
    if (p && has_memory(pacer)) {
        p->has_priority = true;
        move_to_front(p, &pacer->ready);
    }
    while ((p = LIST_FIRST(&pacer->ready, struct paced, link)) && is_congested(p->request)) {
        list_remove(&p->link);
        list_push_front(congested, &p->link);
    }
    return p;
}

static void on_task(void *ctx)
{
    struct pacer *pacer = ctx;
    const size_t budget = PACER_TURN_COST + pacer->credit;
    struct list congested;
    struct paced *p;
    size_t cost = 0;
    list_init(&congested);
    pacer->credit = pacer->direct_cost = 0;
    while (cost < budget && (p = next_ready(pacer, &congested)))
        cost += run(p);
    while ((p = LIST_FIRST(&congested, struct paced, link)))
        move_to_front(p, &pacer->ready);
    schedule(pacer, cost < budget ? CONGESTED_MS : 0);
}

/* A timer that set itself again would run many times in one turn. */
static void on_timer(void *ctx)
{
    struct pacer *pacer = ctx;
    loop_defer(pacer->loop, &pacer->task);
}

void pacer_init(struct pacer *pacer, struct loop *loop)
{
    *pacer = (struct pacer){.loop = loop};
    list_init(&pacer->ready);
    list_init(&pacer->blocked);
    list_init(&pacer->starved);
    loop_timer_init(&pacer->timer, on_timer, pacer);
    loop_task_init(&pacer->task, on_task, pacer);
}

void pacer_done(struct pacer *pacer)
{
    loop_timer_cancel(pacer->loop, &pacer->timer);
    loop_task_cancel(&pacer->task);
}

void pacer_tick(struct pacer *pacer)
{
    struct paced *p, *next;
    if (has_memory(pacer))
        return;
    LIST_EACH_SAFE (p, next, &pacer->blocked, link) {
        struct api_request *r = p->request;
        if (!may_send(p) || loop_now_ms(pacer->loop) - p->blocked_ms < PACER_STALLED_S * 1000)
            continue;
        client_pool_report(pool_of(p), NULL);
        request_enter(r);
        paced_abort(r, "the client has stopped reading, and other responses need the memory");
        request_leave(r);
    }
}

bool pacer_take(struct pacer *pacer, size_t cost)
{
    if (pacer->direct_ns != loop_now_ns(pacer->loop))
        pacer->direct_cost = 0;
    pacer->direct_ns = loop_now_ns(pacer->loop);
    if (pacer->direct_cost >= PACER_TURN_COST)
        return false;
    pacer->direct_cost += cost;
    return true;
}

static void on_drained(struct api_request *r)
{
    struct paced *p = r->paced;
    struct pacer *pacer = pacer_of(p);
    if (p->queue == &pacer->blocked)
        move_to(p, p->rests && !p->last && !may_send(p) ? NULL : &pacer->ready);
    schedule(pacer, 0); /* the transport may no longer be congested */
}

void paced_init(struct paced *p, struct api_request *r, void (*step)(struct api_request *r))
{
    *p = (struct paced){.request = r, .step = step, .rests = true};
    list_init(&p->link);
    buf_init(&p->out, LIMIT_REQUEST_ARENA);
    r->paced = p;
    r->on_drained = on_drained;
}

void paced_done(struct paced *p)
{
    move_to(p, NULL);
    release_inserted(p);
    buf_done(&p->out);
    count_buffer(p);
    schedule(pacer_of(p), 0);
}

/* Most responses need one step, and do not wait behind long ones. */
void paced_start(struct api_request *r)
{
    struct pacer *pacer = &r->api->pacer;
    r->paced->rests = false;
    if (pacer_take(pacer, 0))
        pacer->direct_cost += run(r->paced);
    else
        move_to(r->paced, &pacer->ready);
    schedule(pacer, 0);
}

void paced_wake(struct api_request *r)
{
    struct paced *p = r->paced;
    p->rests = false;
    if (!p->queue)
        move_to(p, &pacer_of(p)->ready);
    schedule(pacer_of(p), 0);
}

void paced_credit(struct paced *p, size_t cost)
{
    struct pacer *pacer = pacer_of(p);
    if (p->queue == &pacer->ready)
        pacer->credit = pacer->credit + cost < CREDIT_MAX ? pacer->credit + cost : CREDIT_MAX;
}

bool paced_has_time(const struct paced *p)
{
    return p->cost < STEP_COST && !p->inserted.value &&
           (!p->request->head_sent || buf_len(&p->out) < PACER_PIECE_BYTES);
}

bool paced_has_room(struct paced *p, const struct store_value *v)
{
    const struct pacer *pacer = pacer_of(p);
    if (v->size < PACER_LARGE_BYTES || p->request->accept.form == FORM_PARTIAL)
        return true;
    if (api_local_sent(
            p->request)) /* controllers read at once, and must not wait for slow clients */
        return true;
    p->starves = !has_memory(pacer) || (!list_empty(&pacer->starved) && !p->has_priority);
    p->starves = p->starves && !may_overtake(p);
    p->has_priority = false;
    return !p->starves;
}

void paced_insert(struct paced *p, struct paced_text text)
{
    ASSERT(!p->inserted.value && text.text.n);
    /* The head waits until it is known whether the response is large. */
    const bool copies =
        !p->request->head_sent && buf_len(&p->out) + text.text.n < REPLY_LARGE_BYTES;
    if (copies && text.base64) {
        append_decoded(&p->out, text.text);
    } else if (copies) {
        buf_append_str(&p->out, text.text);
    } else if (value_set_add(&pacer_of(p)->values, text.value) < 0) {
        p->out.failed = true;
    } else {
        store_value_ref(text.value);
        p->inserted = text;
        p->inserted_at = buf_len(&p->out);
    }
}

size_t paced_unsent_bytes(const struct paced *p)
{
    const struct str text = p->inserted.text;
    return buf_len(&p->out) + (p->inserted.base64 ? base64_decoded_size(text) : text.n);
}

bool paced_is_idle(const struct paced *p)
{
    return p->rests && !p->queue;
}

void paced_write(struct paced *p, struct str bytes)
{
    if (paced_is_idle(p))
        send_bytes(p, bytes);
    else
        buf_append_str(&p->out, bytes);
}

void paced_finish(struct paced *p)
{
    p->last = true;
    if (!paced_unsent_bytes(p) && !p->out.failed)
        request_end(p->request);
}

void paced_abort(struct api_request *r, const char *why)
{
    log_warn("%s " STR_FMT " by %s: response aborted: %s", r->url.verb, STR_ARG(r->url.path),
             r->user.name, why);
    request_abort(r);
}
