/* A query for the cluster zone that arrives before the caches have synced gets SERVFAIL, so that no
 * client caches a false NXDOMAIN. See resolver.h. */
#include "node/dns/resolver.h"

#include "lib/base/log.h"
#include "lib/base/prng.h"
#include "lib/base/str_buffer.h"
#include "lib/port/crypto.h"
#include "node/dns/reply.h"
#include "node/dns/response_cache.h"

enum { MAX_WAITING = 4096, REPORT_APART_MS = 60 * 1000, QUESTION_BYTES = DNS_NAME_BYTES + 4 };

struct resolver {
    struct resolver_options o;
    struct response_cache of_zone; /* since its last change */
    struct list waiting;           /* the oldest first */
    struct loop_timer expiry;      /* armed while there are any */
    struct dns_pool pool;
    int64_t report_due_ms;
    struct prng random;
    char out[MESSAGE_MOST];
};

struct question {
    struct resolver_client client;
    struct dns_query sent, meant; /* before and after rewriting */
    bool rewritten, in_zone;
};

struct waiting {
    struct list link;
    struct resolver *resolver;
    struct forward_waiter waiter;
    struct dns_slot slot;
    struct question question;
    int64_t until_ms;
    char sent[QUESTION_BYTES], meant[QUESTION_BYTES]; /* what its queries point at */
};

/* ---- sending ---- */

static void refuse(struct resolver *r, const struct question *q, enum dns_rcode rcode)
{
    const struct dns_answer a = {.rcode = rcode, .recursion_available = true};
    struct buf out CLEANUP_BUF;
    buf_init(&out, DNS_UDP_PLAIN);
    dns_answer_write(&out, &q->sent, &a, DNS_UDP_PLAIN);
    if (!out.failed)
        r->o.send(r->o.ctx, &q->client, buf_str(&out));
}

static void deliver(struct resolver *r, const struct question *q, struct str answer,
                    uint32_t most_s)
{
    struct buf renamed CLEANUP_BUF;
    buf_init(&renamed, 2 * MESSAGE_MOST);
    if (q->rewritten)
        answer = message_rename(&renamed, answer, &q->sent) < 0 ? STR("") : buf_str(&renamed);
    if (!answer.n) {
        refuse(r, q, DNS_SERVFAIL);
        return;
    }
    memcpy(r->out, answer.p, answer.n);
    message_address(r->out, answer.n, &q->sent);
    message_limit_ttls(r->out, answer.n, most_s);
    dns_shuffle(r->out, answer.n, prng_next(&r->random));
    const size_t size =
        q->client.stream ? answer.n : message_cut(r->out, answer.n, q->sent.udp_size);
    r->o.send(r->o.ctx, &q->client, str_make(r->out, size));
}

/* ---- outside ---- */

static void on_forwarded(struct resolver *r, const struct question *q, struct str answer,
                         uint32_t most_s)
{
    struct buf whole CLEANUP_BUF;
    struct reply_missing missing;
    buf_init(&whole, 2 * MESSAGE_MOST);
    if (q->in_zone && answer.n)
        answer = reply_write(r->o.zone, &q->meant, answer, MESSAGE_MOST, &whole, &missing)
                     ? STR("")
                     : buf_str(&whole);
    deliver(r, q, answer, most_s);
}

static void waiting_free(struct waiting *w)
{
    list_remove(&w->link);
    list_remove(&w->waiter.link);
    dns_slot_release(&w->slot);
    if (list_empty(&w->resolver->waiting))
        loop_timer_cancel(w->resolver->o.loop, &w->resolver->expiry);
    mem_free(w);
}

static void forwarded(void *ctx, struct str answer)
{
    struct waiting *w = ctx;
    on_forwarded(w->resolver, &w->question, answer, INT32_MAX);
    waiting_free(w);
}

static void give_up(void *waiting)
{
    forwarded(waiting, (struct str){0});
}

/* The exchange goes on, so the client's next attempt can get a response that is later still. */
static void expire(void *ctx)
{
    struct resolver *r = ctx;
    const int64_t now_ms = loop_now_ms(r->o.loop);
    struct waiting *w, *next;
    LIST_EACH_SAFE (w, next, &r->waiting, link) {
        if (w->until_ms > now_ms) {
            loop_timer_set(r->o.loop, &r->expiry, w->until_ms - now_ms);
            return;
        }
        give_up(w);
    }
}

static void query_upstream(struct resolver *r, const struct question *q,
                           const struct dns_query *what)
{
    uint32_t left_s;
    const struct str known = forward_recall(r->o.forward, what, &q->client.addr, &left_s);
    if (known.n) {
        on_forwarded(r, q, known, left_s);
        return;
    }
    struct waiting *w = mem_alloc(sizeof *w);
    if (!w) {
        refuse(r, q, DNS_SERVFAIL);
        return;
    }
    *w = (struct waiting){.resolver = r, .waiter = {.done = forwarded, .ctx = w}, .question = *q};
    pool_slot_init(&w->slot.slot, give_up, w);
    if (dns_pool_take(&r->pool, &q->client.addr, NULL, &w->slot) < 0 ||
        forward_ask(r->o.forward, what, &q->client.addr, &w->waiter) < 0) {
        dns_slot_release(&w->slot);
        mem_free(w);
        refuse(r, q, DNS_SERVFAIL);
        return;
    }
    w->question.sent.question.p = memcpy(w->sent, q->sent.question.p, q->sent.question.n);
    w->question.meant.question.p = memcpy(w->meant, q->meant.question.p, q->meant.question.n);
    list_push_back(&r->waiting, &w->link);
    w->until_ms = loop_now_ms(r->o.loop) + UPSTREAM_CLIENT_MS;
    if (!loop_timer_armed(&r->expiry))
        loop_timer_set(r->o.loop, &r->expiry, UPSTREAM_CLIENT_MS);
}

/* ---- inside ---- */

static void report_truncation(struct resolver *r, const struct question *q, struct str answer)
{
    struct dns_reader header;
    const int64_t now_ms = loop_now_ms(r->o.loop);
    if (dns_reader_open(answer, &header) < 0 || !(header.flags & DNS_TRUNCATED) ||
        now_ms < r->report_due_ms)
        return;
    r->report_due_ms = now_ms + REPORT_APART_MS;
    log_warn("%s has more records than a DNS message holds: clients get %u, marked as truncated; "
             "list its EndpointSlices instead",
             q->meant.name, header.answers);
}

static void query_zone(struct resolver *r, struct question *q, struct str key)
{
    struct buf out CLEANUP_BUF;
    struct reply_missing missing;
    int rc = -E_UNAVAILABLE;
    buf_init(&out, 2 * MESSAGE_MOST);
    q->in_zone = true;
    if (zone_synced(r->o.zone))
        rc = reply_write(r->o.zone, &q->meant, (struct str){0}, MESSAGE_MOST, &out, &missing);
    if (rc < 0) {
        refuse(r, q, DNS_SERVFAIL);
    } else if (rc == 0) {
        report_truncation(r, q, buf_str(&out));
        response_cache_put(&r->of_zone, str_of(holders_name(r->o.holders, &q->client.addr).text),
                           key, buf_str(&out));
        deliver(r, q, buf_str(&out), INT32_MAX);
    } else {
        struct dns_query target = {.type = q->meant.type, .recursion_desired = true, .edns = true};
        memcpy(target.name, missing.name, sizeof target.name);
        query_upstream(r, q, &target);
    }
}

/* By the first rule that fits. Returns the new name's length, which may be too much; 0: none fits.
 */
static int rewrite(const struct json *rules, struct str name, char ret_name[DNS_NAME_TEXT])
{
    for (const struct json *j = json_first(rules); j; j = j->next) {
        const struct str from = json_str(json_get(j, "from")), suffix = {from.p + 1, from.n - 1};
        if (from.p[0] == '*' ? !str_ends(name, suffix) : !str_eq(name, from))
            continue;
        const char *to = json_cstr(json_get(j, "to"));
        const int kept = *to == '*' ? (int)(name.n - suffix.n) : 0;
        if (!str_format(ret_name, DNS_NAME_TEXT, "%.*s%s", kept, name.p, to + (*to == '*')))
            return DNS_NAME_TEXT;
        return (int)strlen(ret_name);
    }
    return 0;
}

static void look_up(struct resolver *r, struct question *q)
{
    struct buf meant CLEANUP_BUF;
    char key_bytes[MESSAGE_KEY];
    buf_init(&meant, 2 * DNS_NAME_TEXT);
    q->meant = q->sent;
    const int length = rewrite(r->o.rewrites, str_of(q->sent.name), q->meant.name);
    q->rewritten = length > 0;
    if (q->rewritten) {
        dns_question_write(&meant, q->meant.name, q->meant.type, 1);
        q->meant.question = buf_str(&meant);
    }
    const struct str key = message_key(&q->meant, key_bytes);
    const struct cached_response *known = response_cache_get(&r->of_zone, key);
    const bool too_long = length >= DNS_NAME_TEXT || q->meant.question.n > QUESTION_BYTES;
    if (too_long || meant.failed)
        refuse(r, q, too_long ? DNS_NXDOMAIN : DNS_SERVFAIL);
    else if (known)
        deliver(r, q, known->message, INT32_MAX);
    else if (zone_owns(r->o.zone, &q->meant))
        query_zone(r, q, key);
    else
        query_upstream(r, q, &q->meant);
}

void resolver_ask(struct resolver *r, const struct resolver_client *from, struct str message)
{
    struct question q = {.client = *from};
    const int rc = dns_query_parse(message, &q.sent);
    if (rc == -E_BAD_REQUEST || message.n < MESSAGE_HEADER)
        return; /* a response, or noise: answering it could make a loop */
    if (q.sent.opcode != 0)
        refuse(r, &q, DNS_NOTIMP);
    else if (rc < 0)
        refuse(r, &q, DNS_FORMERR);
    else if (q.sent.edns_version != 0)
        refuse(r, &q, DNS_BADVERS);
    else if (q.sent.class != 1)
        refuse(r, &q, DNS_REFUSED);
    else
        look_up(r, &q);
}

/* ---- life ---- */

void resolver_forget(struct resolver *r, const void *stream)
{
    struct waiting *w, *next;
    LIST_EACH_SAFE (w, next, &r->waiting, link)
        if (w->question.client.stream == stream)
            waiting_free(w);
}

void resolver_zone_changed(struct resolver *r)
{
    response_cache_clear(&r->of_zone);
}

int resolver_new(const struct resolver_options *o, struct resolver **ret_resolver)
{
    uint64_t seed;
    struct resolver *r = mem_alloc(sizeof *r); /* most of `out` is never touched */
    if (!r)
        return -E_NOMEM;
    r->o = *o;
    static const struct client_pool_type type = {
        "pending DNS queries", "repeat its queries less often", MAX_WAITING, pool_slot_evict};
    dns_pool_init(&r->pool, o->holders, &type);
    r->report_due_ms = 0;
    list_init(&r->waiting);
    loop_timer_init(&r->expiry, expire, r);
    response_cache_init(&r->of_zone, o->loop);
    crypto_random(&seed, sizeof seed);
    prng_init(&r->random, seed);
    *ret_resolver = r;
    return 0;
}

void resolver_free(struct resolver *r)
{
    if (!r)
        return;
    while (!list_empty(&r->waiting))
        waiting_free(LIST_FIRST(&r->waiting, struct waiting, link));
    response_cache_clear(&r->of_zone);
    mem_free(r);
}
