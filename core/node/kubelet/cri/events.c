/*
 * CRI GetContainerEvents. The stage of each sandbox and container run follows the pod at each sync
 * and never goes back. Subscribers get every stage, also those that passed between two syncs.
 */
#include "node/kubelet/containers/container.h"
#include "node/kubelet/context.h"
#include "node/kubelet/cri/cri_int.h"
#include "node/kubelet/pod.h"
#include "node/kubelet/sandbox.h"

enum { UNREAD_BYTES = 8 * 1024 * 1024 };

int cri_pod_new(struct pod *p)
{
    p->cri_sandboxes = mem_calloc(2, sizeof *p->cri_sandboxes);
    return p->cri_sandboxes ? 0 : -E_NOMEM;
}

void cri_pod_free(struct pod *p)
{
    mem_free(p->cri_sandboxes);
}

void cri_events(struct cri_call *c)
{
    c->subscribed = true;
}

static void put_status(struct buf *out, uint32_t number, const struct cri_object *o)
{
    size_t from = buf_len(out);
    cri_put_status(out, o);
    proto_wrap(out, number, from);
}

static void report(struct cri_call *c, const struct cri_object *o, enum cri_stage stage)
{
    char id[CRI_ID_TEXT];
    buf_done(&c->out);
    grpc_message_init(&c->out);
    proto_put_text(&c->out, 1, cri_id(o, id));
    protowire_put_u64(&c->out, 2, stage - CRI_CREATED);
    protowire_put_i64(&c->out, 3, loop_realtime_ns(c->node->loop));
    put_status(&c->out, 4, &(struct cri_object){.pod = o->pod, .sandbox = o->sandbox});
    for (size_t i = 0; i < 2 * o->pod->container_count; i++) {
        const struct cri_object k = cri_run_at(o->pod, i);
        if (k.sandbox == o->sandbox && cri_exists(&k))
            put_status(&c->out, 5, &k);
    }
    if (c->grpc && !grpc_send(c->grpc, &c->out))
        c->grpc = NULL;
    if (!c->grpc || grpc_unsent(c->grpc) > UNREAD_BYTES)
        cri_fail(c, GRPC_RESOURCE_EXHAUSTED, "the client reads events too slowly");
}

void cri_advance(const struct cri_object *o, enum cri_stage to)
{
    enum cri_stage *stage = o->run ? &o->run->stage : &o->sandbox->stage;
    struct cri *cri = o->pod->node->cri;
    struct cri_call *c, *next;
    while (*stage < to) {
        bool never_ran = *stage == CRI_CREATED && o->run && !o->run->started_ns;
        *stage = never_ran ? to : *stage + 1;
        if (!cri)
            continue;
        LIST_EACH_SAFE (c, next, &cri->calls, link)
            if (c->subscribed)
                report(c, o, *stage);
    }
}

void cri_run_removed(struct container *of, struct instance *run)
{
    if (run->id[0])
        cri_advance(&(struct cri_object){of->pod, of->pod->cri_sandboxes, of, run}, CRI_DELETED);
}

static void advance_sandbox(struct pod *p, size_t i, enum cri_stage to)
{
    if (p->cri_sandboxes[i].created_ns)
        cri_advance(&(struct cri_object){.pod = p, .sandbox = &p->cri_sandboxes[i]}, to);
}

static void notice_sandbox(struct pod *p)
{
    struct cri_sandbox *s = p->cri_sandboxes;
    if (!s->created_ns && sandbox_ever_existed(p))
        s->created_ns = p->seen_ns ? p->seen_ns : loop_realtime_ns(p->node->loop);
    if (sandbox_is_running(p) && s->stage >= CRI_STOPPED) {
        advance_sandbox(p, 1, CRI_DELETED);
        s[1] = s[0];
        s[0] = (struct cri_sandbox){CRI_NONE, s[1].attempt + 1, loop_realtime_ns(p->node->loop)};
    }
    advance_sandbox(p, 0, CRI_STARTED);
}

static enum cri_stage stage_reached(const struct cri_object *k)
{
    if (!k->run->id[0])
        return CRI_NONE;
    if (sandbox_is_removed(k->pod))
        return CRI_DELETED;
    if (k->run->exited || k->run == &k->of->last)
        return CRI_STOPPED;
    return k->run->started_ns ? CRI_STARTED : CRI_CREATED;
}

void cri_sync(struct pod *p)
{
    struct cri_call *c;
    notice_sandbox(p);
    for (size_t i = 0; i < 2 * p->container_count; i++) {
        const struct cri_object k = cri_run_at(p, i);
        cri_advance(&k, stage_reached(&k));
    }
    for (size_t i = 0; i < 2 && !sandbox_is_running(p); i++)
        advance_sandbox(p, i, sandbox_is_removed(p) ? CRI_DELETED : CRI_STOPPED);
    if (!p->node->cri)
        return;
    LIST_EACH (c, &p->node->cri->calls, link)
        if (c->resume && c->pod == p)
            loop_timer_set(p->node->loop, &c->timer, 0);
}
