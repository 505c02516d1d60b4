/*
 * Sends copies of requests to a route's mirrors, and discards the responses. A copy never delays
 * its original and may outlive it, so one that falls too far behind is dropped, with an event.
 */
#include "lib/base/str_buffer.h"
#include "node/ingress/ingress_int.h"

enum {
    COPY_BYTES = 1024 * 1024,     /* of a body that the mirror has not taken yet */
    CONNECTION_BYTES = 32 * 1024, /* charged to each copy, which also bounds their sockets */
};

static void report_drop(struct exchange *x, struct mirror *to)
{
    char text[384];
    if (to->reported)
        return;
    to->reported = true;
    str_shorten_format(text, sizeof text,
                       "copies of requests are dropped because the mirror " STR_FMT
                       " does not keep up: scale it up, or lower the mirrored percentage",
                       STR_ARG(to->backend.service));
    ingress_report(x->ingress, x->route->set, "MirrorTooSlow", text);
}

/* False: it holds too much. */
static bool account(struct exchange *copy)
{
    struct ingress *g = copy->ingress;
    const size_t body = buf_len(&copy->kept) + (copy->sent ? copy->upstream->unsent(copy) : 0);
    const size_t bytes = CONNECTION_BYTES + copy->arena.used_bytes + body;
    struct share_claim *claim = &copy->mirror.bytes;
    const struct holder_name holder = holder_of_namespace(copy->route->set->namespace);
    if (body > COPY_BYTES)
        return false;
    if (bytes <= claim->amount)
        return share_resize(claim, bytes) == 0;
    return client_pool_take(&g->mirror_bytes, holder.text, bytes - claim->amount, claim) == 0;
}

static void detach(struct exchange *copy)
{
    struct exchange *before = copy->mirror.original;
    while (before && before->mirror.next != copy)
        before = before->mirror.next;
    if (before)
        before->mirror.next = copy->mirror.next;
    copy->mirror.original = copy->mirror.next = NULL;
}

void mirror_end(struct exchange *copy)
{
    detach(copy);
    share_release(&copy->mirror.bytes);
    exchange_discard(copy);
}

static bool copy_request(struct exchange *copy, const struct exchange *x)
{
    struct arena *a = &copy->arena;
    copy->method = arena_strdup(a, x->method);
    copy->next_target = arena_strdup(a, x->next_target);
    copy->next_host = arena_strdup(a, x->next_host);
    copy->has_body = x->has_body;
    copy->complete = !x->has_body;
    copy->length = x->length;
    copy->headers.at = arena_alloc(a, x->headers.count * sizeof *x->headers.at + 1);
    for (size_t i = 0; i < x->headers.count && !a->failed; i++)
        copy->headers.at[copy->headers.count++] = (struct http_header){
            arena_str(a, x->headers.at[i].name), arena_str(a, x->headers.at[i].value)};
    return !a->failed;
}

static void start_copy(struct exchange *x, struct mirror *to)
{
    struct exchange *copy = exchange_fork(x);
    if (copy) {
        copy->mirror.to = to;
        copy->backend = &to->backend;
    }
    if (!copy || !copy_request(copy, x) || !account(copy)) {
        report_drop(x, to);
        if (copy)
            mirror_end(copy);
        return;
    }
    if (!copy->complete) {
        copy->mirror.original = x;
        copy->mirror.next = x->mirror.next;
        x->mirror.next = copy;
    }
    exchange_start(copy);
}

void mirrors_start(struct exchange *x)
{
    for (size_t i = 0; i < x->route->mirror_count && !x->upgrade; i++) {
        struct mirror *to = &x->route->mirrors[i];
        to->backend.credit += to->backend.weight;
        if (to->backend.credit < to->denominator)
            continue;
        to->backend.credit %= to->denominator ? to->denominator : 1;
        start_copy(x, to);
    }
}

void mirrors_write(struct exchange *x, struct str bytes, bool last)
{
    for (struct exchange *copy = x->mirror.next, *next; copy; copy = next) {
        next = copy->mirror.next;
        if (!exchange_write(copy, bytes, last) || !account(copy)) {
            report_drop(x, copy->mirror.to);
            mirror_end(copy);
        } else if (last) {
            detach(copy);
        }
    }
}

void mirrors_abort(struct exchange *x)
{
    while (x->mirror.next)
        mirror_end(x->mirror.next);
}
