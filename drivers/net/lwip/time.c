/*
 * ready, a server is left --ask--> the time: again in an hour
 *                             \--> no answer, or one that does not tell it: the next server; after all of
 *                                  them a pause, longer each time
 * See time.h.
 */
#include "drivers/net/lwip/time.h"

#include <lwip/prot/iana.h>
#include <lwip/udp.h>

#undef mem_free /* lwipopts.h renames it to lwIP's, which cannot free what mem_zalloc returns */
#include "base/log.h"
#include "base/mem.h"
#include "port/crypto.h"
#include "drivers/net/lwip/sntp.h"

enum {
    ANSWER_MS = 5000,
    AGAIN_MS = 60 * 60 * 1000,
    PAUSE_MS = 15 * 1000,      /* nobody is asked more often (RFC 4330 section 10) */
    PAUSES_MOST = 6,           /* times that it doubles */
    REST_MS = 2 * AGAIN_MS,    /* of a server that wants fewer questions; doubles */
    REST_MOST_MS = 16 * AGAIN_MS,
};

struct time_server {
    struct net_addr addr;
    bool refuses;
    int64_t rest_ms, until_ms; /* it is not asked before */
};

struct time_client {
    struct loop *loop;
    void (*told)(void *ctx, int64_t realtime_ns);
    void *ctx;
    struct time_server servers[TIME_SERVERS];
    size_t count, at;
    unsigned pauses;
    struct udp_pcb *pcb; /* of the question under way */
    uint64_t number;
    struct loop_timer timer;
    bool ready;
};

static void forget_question(struct time_client *c)
{
    if (c->pcb)
        udp_remove(c->pcb);
    c->pcb = NULL;
}

/* The next one that may be asked now, from c->at on; else how long to wait, -1: for ever. */
static struct time_server *next_server(struct time_client *c, int64_t *ret_wait_ms)
{
    int64_t now = loop_now_ms(c->loop);
    *ret_wait_ms = -1;
    for (size_t i = 0; i < c->count; i++) {
        size_t at = (c->at + i) % c->count;
        struct time_server *s = &c->servers[at];
        if (s->refuses)
            continue;
        if (s->until_ms <= now) {
            c->at = at;
            return s;
        }
        if (*ret_wait_ms < 0 || s->until_ms - now < *ret_wait_ms)
            *ret_wait_ms = s->until_ms - now;
    }
    return NULL;
}

static void on_answer(void *arg, struct udp_pcb *pcb, struct pbuf *p, const ip_addr_t *from, u16_t port);

static bool send_question(struct time_client *c, const struct time_server *s)
{
    unsigned char message[SNTP_BYTES];
    ip_addr_t to = IPADDR4_INIT(0);
    struct pbuf *p = pbuf_alloc(PBUF_TRANSPORT, sizeof message, PBUF_RAM);
    memcpy(&ip_2_ip4(&to)->addr, s->addr.ip, 4);
    crypto_random(&c->number, sizeof c->number);
    sntp_ask(message, c->number);
    c->pcb = udp_new();
    bool sent = p && c->pcb && pbuf_take(p, message, sizeof message) == ERR_OK;
    if (sent) {
        udp_recv(c->pcb, on_answer, c);
        sent = udp_sendto(c->pcb, p, &to, LWIP_IANA_PORT_SNTP) == ERR_OK;
    }
    if (p)
        pbuf_free(p);
    return sent;
}

static void ask(struct time_client *c)
{
    int64_t wait_ms;
    struct time_server *s = next_server(c, &wait_ms);
    forget_question(c);
    loop_timer_cancel(c->loop, &c->timer);
    if (!c->ready || (!s && wait_ms < 0))
        return;
    if (s)
        send_question(c, s); /* a failure is as no answer */
    loop_timer_set(c->loop, &c->timer, s ? ANSWER_MS : wait_ms);
}

/* The next server, or a pause when all had their turn. */
static void ask_another(struct time_client *c)
{
    size_t before = c->at;
    int64_t wait_ms;
    forget_question(c);
    c->at = c->count ? (c->at + 1) % c->count : 0;
    if (next_server(c, &wait_ms) && c->at > before) {
        ask(c);
        return;
    }
    loop_timer_set(c->loop, &c->timer, (int64_t)PAUSE_MS << c->pauses);
    if (c->pauses < PAUSES_MOST)
        c->pauses++;
}

static void on_timer(void *ctx)
{
    struct time_client *c = ctx;
    if (c->pcb)
        ask_another(c);
    else
        ask(c);
}

/* ---- answers ---- */

static void take_kiss(struct time_client *c, struct time_server *s, enum sntp_kiss kiss)
{
    char text[NET_ADDR_TEXT];
    net_addr_format(&s->addr, false, text);
    if (kiss == SNTP_DENY) {
        s->refuses = true;
        log_warn("time server %s refuses this machine: it is asked no more", text);
    } else if (kiss == SNTP_RATE) {
        s->rest_ms = !s->rest_ms ? REST_MS : s->rest_ms < REST_MOST_MS ? 2 * s->rest_ms : s->rest_ms;
        s->until_ms = loop_now_ms(c->loop) + s->rest_ms;
        log_info("time server %s wants fewer questions: the next one in %lld minutes", text, (long long)s->rest_ms / 60000);
    }
    ask_another(c);
}

static void on_answer(void *arg, struct udp_pcb *pcb, struct pbuf *p, const ip_addr_t *from, u16_t port)
{
    struct time_client *c = arg;
    struct time_server *s = &c->servers[c->at];
    unsigned char message[SNTP_BYTES];
    enum sntp_kiss kiss;
    int64_t now_ns;
    size_t n = pbuf_copy_partial(p, message, sizeof message, 0);
    bool right = port == LWIP_IANA_PORT_SNTP && IP_IS_V4(from) && memcmp(&ip_2_ip4(from)->addr, s->addr.ip, 4) == 0;
    pbuf_free(p);
    if (pcb != c->pcb || !right || sntp_read(str_make(message, n), c->number, &kiss, &now_ns) < 0)
        return; /* somebody else's: the right one may still come */
    if (kiss != SNTP_TIME) {
        take_kiss(c, s, kiss);
        return;
    }
    forget_question(c);
    c->pauses = 0;
    loop_timer_set(c->loop, &c->timer, s->rest_ms > AGAIN_MS ? s->rest_ms : AGAIN_MS);
    c->told(c->ctx, now_ns);
}

/* ---- life ---- */

void time_client_servers(struct time_client *c, const struct net_addr *servers, size_t count)
{
    bool same = count == c->count;
    for (size_t i = 0; i < count && same; i++)
        same = net_addr_same_ip(&servers[i], &c->servers[i].addr);
    if (same)
        return;
    memset(c->servers, 0, sizeof c->servers);
    c->count = c->at = c->pauses = 0;
    for (size_t i = 0; i < count && c->count < TIME_SERVERS; i++)
        if (servers[i].family == 4)
            c->servers[c->count++].addr = servers[i];
    ask(c);
}

void time_client_ready(struct time_client *c, bool ready)
{
    if (c->ready == ready)
        return;
    c->ready = ready;
    c->pauses = 0;
    ask(c);
}

int time_client_new(struct loop *l, void (*told)(void *ctx, int64_t realtime_ns), void *ctx,
                    struct time_client **ret_client)
{
    struct time_client *c = mem_zalloc(sizeof *c);
    if (!c)
        return -E_NOMEM;
    c->loop = l;
    c->told = told;
    c->ctx = ctx;
    loop_timer_init(&c->timer, on_timer, c);
    *ret_client = c;
    return 0;
}

void time_client_free(struct time_client *c)
{
    if (!c)
        return;
    forget_question(c);
    loop_timer_cancel(c->loop, &c->timer);
    mem_free(c);
}
