/* See runtime_check.h. */
#include "node/kubelet/runtime_check.h"

#include "node/kubelet/context.h"
#include "node/kubelet/pod.h"
#include "node/kubelet/status/register.h"

enum {
    SUSPICION_MS = 10 * 1000,
    PROBE_MS = 120 * 1000,
    AGAIN_FIRST_MS = 30 * 1000,
    AGAIN_MAX_MS = 600 * 1000,
};

void runtime_check_failed(struct pod *p)
{
    struct runtime_check *c = node_runtime_check(p->node);
    if (p->is_probe)
        c->probe_failed = true;
    else if (!p->start_failed && !c->due_ms)
        c->due_ms = loop_now_ms(p->node->loop) + SUSPICION_MS;
    p->start_failed = true;
}

void runtime_check_started(struct pod *p)
{
    struct runtime_check *c = node_runtime_check(p->node);
    const bool probing = c->deadline_ms, reported = c->failure.code;
    p->start_failed = false;
    *c = (struct runtime_check){0};
    if (probing)
        node_probe_pod_stop(p->node);
    if (reported)
        registration_refresh(p->node->registration);
}

void runtime_check_tick(struct node *n)
{
    struct runtime_check *c = node_runtime_check(n);
    const int64_t now_ms = loop_now_ms(n->loop);
    struct err err = {0};
    if (!c->due_ms || now_ms < c->due_ms || !node_ready(n) || node_is_shutting_down(n))
        return;
    if (!c->deadline_ms) {
        c->deadline_ms = now_ms + PROBE_MS;
        c->probe_failed = false;
    }
    if (node_probe_pod_start(n, &err) == 0) { /* a trial's result, from before the suspicion */
        c->deadline_ms = 0;
        return;
    }
    if (!c->deadline_ms || (!c->probe_failed && now_ms < c->deadline_ms))
        return;
    node_probe_pod_stop(n);
    c->deadline_ms = 0;
    c->due_ms = now_ms + backoff_next(&c->backoff, AGAIN_FIRST_MS, AGAIN_MAX_MS);
    c->failure = err;
    registration_refresh(n->registration);
}

const char *runtime_check_failure(const struct node *n)
{
    const struct err *failure = &node_runtime_check(n)->failure;
    return failure->code ? failure->text : NULL;
}
