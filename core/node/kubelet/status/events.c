/* See events.h. */
#include "node/kubelet/status/events.h"

#include <stdarg.h>

#include "lib/base/str_buffer.h"
#include "kube/client/event_recorder.h"
#include "node/kubelet/containers/container.h"
#include "node/kubelet/context.h"
#include "node/kubelet/pod.h"
#include "node/kubelet/probe_pod.h"
#include "node/kubelet/static_pods.h"

struct events {
    struct event_recorder *recorder;
};

int events_new(struct node *n, struct events **ret_events)
{
    struct events *e = mem_zalloc(sizeof *e);
    if (!e || event_recorder_new(n->client, 1, &e->recorder) < 0) {
        mem_free(e);
        return -E_NOMEM;
    }
    *ret_events = e;
    return 0;
}

void events_free(struct events *e)
{
    if (e)
        event_recorder_free(e->recorder);
    mem_free(e);
}

struct about {
    const char *api_version, *kind, *namespace, *name, *uid, *field_path;
    int64_t revision;
};

static void take(struct node *n, const struct about *on, const char *type, const char *reason,
                 const char *message)
{
    char revision[24] = "";
    if (on->revision > 0)
        STR_MUST_FORMAT(revision, sizeof revision, "%lld", (long long)on->revision);
    const struct api_event e = {
        .api_version = on->api_version,
        .kind = on->kind,
        .namespace = on->namespace,
        .name = on->name,
        .uid = on->uid,
        .resource_version = revision,
        .field_path = on->field_path,
        .component = "kubelet",
        .host = n->o.node_name,
        .type = type,
        .reason = reason,
        .message = message,
    };
    event_record(n->events->recorder, &e);
}

void events_pod(struct pod *p, const struct container *c, const char *type, const char *reason,
                const char *fmt, ...)
{
    char message[EVENTS_MESSAGE_BYTES], field_path[128];
    const struct object *mirror = static_pods_mirror_of(p);
    struct about on = {"v1", "Pod", p->namespace, p->name, mirror ? mirror->uid : p->uid, "", 0};
    va_list ap;
    if (!p->object || p->api_gone)
        return; /* nobody asks about an orphan */
    on.revision = p->object->resource_version;
    va_start(ap, fmt);
    str_shorten_vformat(message, sizeof message, fmt, ap);
    va_end(ap);
    if (p->is_probe) {
        if (p->state == POD_PREPARING && cstr_eq(type, "Warning"))
            probe_pod_warn(p, reason, message);
        return;
    }
    if (p->source == POD_SOURCE_CRI) { /* its client hears why it cannot be made; the API hears nothing */
        if (p->state == POD_PREPARING && cstr_eq(type, "Warning"))
            node_text_set(&p->message, message);
        return;
    }
    /* The API limits a container's name to 63 characters. */
    if (c && str_format(field_path, sizeof field_path, "spec.%s{%s}", container_list(c), c->name))
        on.field_path = field_path;
    take(p->node, &on, type, reason, message);
}

void events_object(struct node *n, const char *kind, const struct object *o, const char *type, const char *reason,
                   const char *message)
{
    const char *api_version = cstr_eq(kind, "NetworkPolicy") ? "networking.k8s.io/v1" : "v1";
    const struct about on = {api_version, kind, o->namespace, o->name, o->uid, "", o->resource_version};
    take(n, &on, type, reason, message);
}

void events_warn(struct node *n, const char *kind, const struct object *o, const char *reason, const char *message)
{
    events_object(n, kind, o, "Warning", reason, message);
}

void node_service_rejected(void *node, const struct object *service, const char *message)
{
    events_warn(node, "Service", service, "FailedProxyRule", message);
}

void node_event(struct node *n, bool warning, const char *reason, const char *message)
{
    events_node(n, warning ? "Warning" : "Normal", reason, "%s", message);
}

void events_node(struct node *n, const char *type, const char *reason, const char *fmt, ...)
{
    char message[EVENTS_MESSAGE_BYTES];
    struct about on = {"", "Node", "", n->o.node_name, n->o.node_name, "", 0};
    va_list ap;
    va_start(ap, fmt);
    str_shorten_vformat(message, sizeof message, fmt, ap);
    va_end(ap);
    take(n, &on, type, reason, message);
}
