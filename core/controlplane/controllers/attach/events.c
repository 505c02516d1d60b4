/* The events that pods get about attaching their volumes, in upstream's words. See attach.h. */
#include "controlplane/controllers/attach/attach.h"

#include "lib/base/limits.h"

static void send(const struct attach_view *v, struct attach_state *s, struct plan *p,
                 const struct json *pod, bool failure, const char *what, const char *detail)
{
    const char *message =
        detail ? arena_printf(v->arena, "%s for volume \"%s\" %s", what,
                              json_path_cstr(v->persistent_volume, "metadata.name"), detail)
               : NULL;
    if (message)
        ctl_tell_once(&s->events, p, pod, failure ? "Warning" : "Normal",
                      failure ? "FailedAttachVolume" : "SuccessfulAttachVolume", ATTACH_COMPONENT,
                      message);
}

void attach_event_attached(const struct attach_view *v, struct attach_state *s, struct plan *p)
{
    for (size_t i = 0; i < v->pods.count; i++)
        send(v, s, p, v->pods.at[i].tree, false, "AttachVolume.Attach succeeded", "");
}

void attach_event_failed(const struct attach_view *v, struct attach_state *s, struct plan *p,
                         const char *why)
{
    const char *detail = why ? arena_printf(v->arena, ": %s", why) : NULL;
    for (size_t i = 0; i < v->pods.count; i++)
        send(v, s, p, v->pods.at[i].tree, true, "AttachVolume.Attach failed", detail);
}

/* A pod is not told the names of pods in other namespaces. */
static const char *used_by(struct arena *a, const struct ctl_list *users, const char *namespace)
{
    struct buf names CLEANUP_BUF;
    size_t elsewhere = 0;
    buf_init(&names, LIMIT_OBJECT_BYTES);
    for (size_t i = 0; i < users->count; i++) {
        const struct object *pod = users->at[i].object;
        if (cstr_eq(pod->namespace, namespace))
            buf_printf(&names, "%s%s", buf_len(&names) ? ", " : "pod(s) ", pod->name);
        else
            elsewhere++;
    }
    if (elsewhere)
        buf_printf(&names, "%s%zu pod(s) in different namespaces", buf_len(&names) ? " and " : "",
                   elsewhere);
    a->failed |= names.failed;
    return arena_printf(a, "Volume is already used by %s", buf_cstr(&names));
}

void attach_event_multi_attach(const struct attach_view *v, struct attach_state *s, struct plan *p,
                               const struct json *other)
{
    const char *error = json_path_cstr(other, "status.detachError.message");
    const char *waiting =
        arena_printf(v->arena,
                     "Volume is already exclusively attached to one node and can't be attached to "
                     "another%s%s",
                     error[0] ? "; detaching it failed: " : "", error);
    struct attach_view there;
    if (attach_view_read(v->controller, v->arena, json_path_cstr(other, "spec.nodeName"), v->volume,
                         &there) < 0)
        return;
    for (size_t i = 0; i < v->pods.count; i++) {
        const struct ctl_item *pod = &v->pods.at[i];
        send(v, s, p, pod->tree, true, "Multi-Attach error",
             there.pods.count ? used_by(v->arena, &there.pods, pod->object->namespace) : waiting);
    }
}
