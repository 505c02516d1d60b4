/* See lifecycle.h. */
#include "node/kubelet/containers/lifecycle.h"

#include "lib/base/limits.h"
#include "node/kubelet/containers/container.h"
#include "node/kubelet/context.h"
#include "node/kubelet/pod.h"
#include "node/kubelet/probes/action.h"
#include "node/kubelet/status/events.h"
#include "node/kubelet/volumes/sources.h"

enum { POST_START_MS = 24 * 3600 * 1000 };

static bool begin(struct container *c, const char *hook, int64_t timeout_ms, action_done_fn *done)
{
    struct arena a CLEANUP_ARENA = {0};
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    struct json *tree = pod_tree(c->pod, &a);
    const struct json *container = container_spec(json_get(tree, "spec"), c);
    const struct json *handler = json_get(json_get(container, "lifecycle"), hook);
    if (json_absent(handler))
        return false;
    c->hook = action_start(c, container, handler, true, timeout_ms, done, c);
    return c->hook != NULL;
}

static void post_start_done(void *ctx, enum action_result result, const char *message)
{
    struct container *c = ctx;
    c->hook = NULL;
    sources_outdate(c->pod, SOURCE_FOR_POD); /* the next container has waited for the hook */
    if (c->state != CONTAINER_POST_START)
        return;
    if (result == ACTION_SUCCESS) {
        container_now_running(c);
        return;
    }
    events_pod(c->pod, c, "Warning", "FailedPostStartHook", "PostStartHook failed: %s", message);
    stop_container(c, STOP_POST_START_HOOK);
}

bool lifecycle_post_start(struct container *c)
{
    return begin(c, "postStart", POST_START_MS, post_start_done);
}

static void pre_stop_done(void *ctx, enum action_result result, const char *message)
{
    struct container *c = ctx;
    c->hook = NULL;
    if (c->state != CONTAINER_PRE_STOP)
        return;
    if (result != ACTION_SUCCESS)
        events_pod(c->pod, c, "Warning", "FailedPreStopHook", "PreStopHook failed: %s", message);
    stop_hook_done(c);
}

void lifecycle_pre_stop(struct container *c)
{
    begin(c, "preStop", POST_START_MS, pre_stop_done);
}

void lifecycle_cancel(struct container *c)
{
    action_cancel(c->hook);
    c->hook = NULL;
}
