/* See hpa.h. */
#include "lib/base/limits.h"
#include "controlplane/controllers/scaling/hpa.h"

enum { IN_FLIGHT = 8 }; /* so that a node that does not respond holds up no other */

static void ask_next(struct hpa_state *s);
static void answered(void *ctx, const struct client_reply *r);

static void send_request(struct hpa_ask *q)
{
    struct hpa_state *s = q->state;
    const struct ctl *ctl = s->ctl->unit.ctl;
    struct client_request r = {.method = q->body ? "PUT" : "GET", .path = q->path, .body = str_of(q->body ? q->body : "")};
    q->via = !q->front ? &s->ctl->unit.client : ctl->front && ctl->front->ops ? ctl->front : NULL;
    q->rc = !q->via ? -E_UNAVAILABLE : !q->path ? -E_TOO_LARGE : client_do(q->via, &r, answered, q, &q->call);
    if (q->rc == 0)
        s->in_flight++;
    else
        q->message = q->via ? err_text(q->rc) : "the control plane is starting";
}

static void answered(void *ctx, const struct client_reply *r)
{
    struct hpa_ask *q = ctx;
    struct hpa_state *s = q->state;
    q->call = NULL;
    s->in_flight--;
    if (r->rc == -E_NOT_FOUND && q->otherwise) {
        q->path = q->otherwise;
        q->otherwise = NULL;
        send_request(q);
    } else {
        q->rc = r->rc < 0 || q->body ? r->rc : json_parse(&s->arena, r->body, &json_options_trusted, &q->answer, NULL);
        const char *message = r->rc < 0 ? arena_strdup(&s->arena, r->message) : NULL;
        q->message = message ? message : err_text(q->rc);
    }
    ask_next(s);
}

static void ask_next(struct hpa_state *s)
{
    while (s->asked < s->ask_count && s->in_flight < IN_FLIGHT) {
        struct hpa_ask *q = &s->asks[s->asked++];
        q->state = s;
        send_request(q);
    }
    if (!s->in_flight)
        controller_enqueue(s->ctl->unit.controller, s->key);
}

void hpa_ask_begin(struct hpa_state *s, enum hpa_step step, struct hpa_ask *asks, size_t asked, size_t count)
{
    s->step = step;
    s->asks = asks;
    s->ask_count = count;
    s->asked = asked;
    ask_next(s);
}

void hpa_state_clear(struct hpa_state *s)
{
    for (size_t i = 0; i < s->asked; i++)
        if (s->asks[i].call)
            client_cancel(s->asks[i].via, s->asks[i].call);
    arena_done(&s->arena);
    arena_init(&s->arena, LIMIT_RECONCILE_ARENA);
    s->asks = NULL;
    s->ask_count = s->asked = s->in_flight = 0;
    s->step = HPA_RESTS;
}

void hpa_state_free(void *state)
{
    struct hpa_state *s = state;
    if (!s)
        return;
    hpa_state_clear(s);
    hpa_selector_forget(s);
    arena_done(&s->arena);
    buf_done(&s->said);
    buf_done(&s->raised);
    buf_done(&s->lowered);
    mem_free(s);
}
