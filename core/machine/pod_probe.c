/* See pod_probe.h. */
#include "machine/pod_probe.h"

#include <unistd.h>

static void probed(void *ctx, const struct operation_result *result)
{
    struct pod_probe *p = ctx;
    p->done(p->ctx, result->rc < 0 ? result->message : NULL);
}

static void inspected(void *ctx, const struct runtime_result *result,
                      const struct runtime_streams *streams)
{
    struct pod_probe *p = ctx;
    const struct machine_operations *o = &p->options->operations;
    struct err err = {0};
    if (result->rc < 0) {
        err_set(&err, -result->rc, "the runtime does not find the probe pod: %s", result->message);
    } else {
        int rc = o->request(o->self, OPERATION_POD_PROBE, NULL, streams->out, probed, p);
        close(streams->out);
        if (rc == 0)
            return;
        err_set(&err, -rc, "cannot check the pod network: %s", err_text(rc));
    }
    p->done(p->ctx, err.text);
}

void pod_probe_run(struct pod_probe *p)
{
    struct runtime *runtime = p->options->runtime;
    struct err err = {0};
    const char *uid;
    if (p->options->probe_pod_start(p->options->ctx, &uid, &err) < 0)
        p->done(p->ctx, err.text);
    else
        runtime->ops->plugin_open(runtime->self, RUNTIME_INSPECT, uid, STR(""), inspected, p);
}

void pod_probe_cancel(struct pod_probe *p)
{
    p->options->operations.cancel(p->options->operations.self, p);
}
