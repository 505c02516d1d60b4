/* See hpa.h. */
#include "base/limits.h"
#include "ctl/scaling/hpa.h"

static void ask_next(struct hpa_state *s);

static void answered(void *ctx, const struct client_reply *r)
{
    struct hpa_state *s = ctx;
    struct hpa_ask *q = &s->asks[s->asked];
    s->call = NULL;
    if (r->rc == -E_NOT_FOUND && q->otherwise) {
        q->path = q->otherwise;
        q->otherwise = NULL;
        ask_next(s);
        return;
    }
    q->rc = r->rc < 0 ? r->rc : json_parse(&s->arena, r->body, &json_options_trusted, &q->answer, NULL);
    if (q->rc < 0)
        q->message = arena_strdup(&s->arena, r->rc < 0 ? r->message : "the response cannot be parsed");
    s->asked++;
    ask_next(s);
}

static void ask_next(struct hpa_state *s)
{
    while (s->asked < s->ask_count) {
        struct hpa_ask *q = &s->asks[s->asked];
        struct client_request r = {.method = "GET", .path = q->path};
        const struct ctl *ctl = s->ctl->unit.ctl;
        s->via = !q->front ? &s->ctl->unit.client : ctl->front && ctl->front->ops ? ctl->front : NULL;
        q->rc = s->via ? client_do(s->via, &r, answered, s, &s->call) : -E_UNAVAILABLE;
        if (q->rc == 0)
            return;
        q->message = s->via ? err_text(q->rc) : "the control plane is starting";
        s->asked++;
    }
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
    if (s->call)
        client_cancel(s->via, s->call);
    s->call = NULL;
    arena_done(&s->arena);
    arena_init(&s->arena, LIMIT_RECONCILE_ARENA);
    s->asks = NULL;
    s->ask_count = s->asked = 0;
    s->step = HPA_RESTS;
}

void hpa_state_free(void *state)
{
    struct hpa_state *s = state;
    if (!s)
        return;
    hpa_state_clear(s);
    arena_done(&s->arena);
    buf_done(&s->said);
    buf_done(&s->raised);
    buf_done(&s->lowered);
    mem_free(s);
}
