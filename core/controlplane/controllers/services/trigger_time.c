/* See trigger_time.h. */
#include "controlplane/controllers/services/trigger_time.h"

#include "lib/codec/time.h"

#define ANNOTATION "endpoints.kubernetes.io/last-change-trigger-time"

void trigger_time_note(struct trigger_time *t, const struct backend *was, const struct backend *now,
                       const struct json *pod)
{
    if (!now || now->ready == (was && was->ready) || now->ready != ctl_pod_ready(pod))
        return;
    const int64_t ms =
        time_text_ms(json_path_str(ctl_condition(pod, "Ready"), "lastTransitionTime"), 0);
    if (ms && (!t->ms || ms < t->ms))
        t->ms = ms;
}

int64_t trigger_time_take(struct trigger_time *t, const struct json *service, bool is_new)
{
    int64_t ms = t->ms;
    if (!t->taken)
        ms = is_new ? time_text_ms(json_path_str(service, "metadata.creationTimestamp"), 0) : 0;
    *t = (struct trigger_time){.taken = true};
    return ms;
}

void trigger_time_annotate(struct arena *a, struct json *object, int64_t ms)
{
    struct json *metadata = json_get(object, "metadata");
    char text[TIME_TEXT];
    if (!ms) {
        json_remove(json_get(metadata, "annotations"), ANNOTATION);
        return;
    }
    time_format(ms * 1000, text);
    json_set_cstr(a, json_object_at(a, metadata, "annotations"), ANNOTATION, text);
}
