/* containerStatuses: written from the containers, and read back after a restart. See status.h. */
#include <signal.h>

#include "kube/machine_api/machine_power.h"
#include "lib/base/limits.h"
#include "lib/codec/json_list_index.h"
#include "lib/codec/time.h"
#include "node/kubelet/containers/container.h"
#include "node/kubelet/containers/spec.h"
#include "node/kubelet/context.h"
#include "node/kubelet/plugins/plugins.h"
#include "node/kubelet/pod.h"
#include "node/kubelet/probes/probes.h"
#include "node/kubelet/qos.h"
#include "node/kubelet/resources/resize.h"
#include "node/kubelet/status/status_int.h"

static const char *time_text(struct arena *a, int64_t ns)
{
    char text[TIME_TEXT];
    time_format(ns / 1000, text);
    return arena_strdup(a, text);
}

static void put_terminated(struct arena *a, struct json *state, const struct instance *i)
{
    struct json *t = json_object_at(a, state, "terminated");
    json_set_cstr(a, t, "containerID", arena_printf(a, "keelson://%s", i->id));
    json_set_i64(a, t, "exitCode", i->exit_code);
    json_set_cstr(a, t, "finishedAt", time_text(a, i->finished_ns));
    if (i->message && i->message[0])
        json_set_cstr(a, t, "message", i->message);
    json_set_cstr(a, t, "reason", i->reason ? i->reason : "Error");
    if (i->signal)
        json_set_i64(a, t, "signal", i->signal);
    json_set_cstr(a, t, "startedAt", time_text(a, i->started_ns ? i->started_ns : i->finished_ns));
}

static void put_waiting(struct step *s, struct json *state, const struct container *c)
{
    struct json *w = json_object_at(s->a, state, "waiting");
    const char *reason = c->waiting_reason;
    if (c->kind == CONTAINER_MAIN && !s->pod->initialized && s->pod->init_count)
        reason = "PodInitializing";
    json_set_cstr(s->a, w, "reason", reason ? reason : "ContainerCreating");
    if (c->waiting_message && c->state != CONTAINER_PULLING && c->state != CONTAINER_IDLE)
        json_set_cstr(s->a, w, "message", c->waiting_message);
}

/* Whether the pod ended while it was this container's turn to start for the first time. */
static bool missed_start(const struct pod *p, const struct container *c, bool ended)
{
    if (!ended || c->now.exited || c->last.exited)
        return false;
    return c == p->containers[0] || (c->kind == CONTAINER_MAIN && (p->initialized || !p->init_count));
}

static void put_missed_start(struct arena *a, struct json *state)
{
    struct json *t = json_object_at(a, state, "terminated");
    json_set_i64(a, t, "exitCode", 128 + SIGKILL);
    json_set_cstr(a, t, "message", "The container could not be located when the pod was terminated");
    json_set_cstr(a, t, "reason", "ContainerStatusUnknown");
}

static void put_user(struct arena *a, struct json *o, const struct instance *i)
{
    struct json *user;
    if (i->user && json_parse(a, str_of(i->user), NULL, &user, NULL) == 0)
        json_set_path(a, o, "user.linux", user);
}

static void put_resources(struct arena *a, struct json *o, const char *resources)
{
    struct json *have = NULL;
    if (!resources || json_parse(a, str_of(resources), NULL, &have, NULL) < 0)
        return;
    if (json_count(json_get(have, "requests")))
        json_set(a, o, "allocatedResources", json_clone(a, json_get(have, "requests")));
    json_set(a, o, "resources", have);
}

static void put_mounts(struct arena *a, struct json *o, const struct json *container)
{
    for (const struct json *m = json_first(json_get(container, "volumeMounts")); m; m = m->next) {
        struct json *one = json_append(a, json_array_at(a, o, "volumeMounts"), json_new(a, JSON_OBJECT));
        struct str recursive = json_path_str(m, "recursiveReadOnly");
        json_set_str(a, one, "name", json_path_str(m, "name"));
        json_set_str(a, one, "mountPath", json_path_str(m, "mountPath"));
        if (!json_path_bool(m, "readOnly", false))
            continue;
        json_set_bool(a, one, "readOnly", true);
        json_set_cstr(a, one, "recursiveReadOnly", recursive.n && !str_is(recursive, "Disabled") ? "Enabled" : "Disabled");
    }
}

/* A list of objects in a map-valued field would merge; state is replaced as a whole, because each
 * container's entry is (containerStatuses is an atomic list). */
static struct json *build_one(struct step *s, const struct container *c, bool ended)
{
    struct arena *a = s->a;
    struct json *o = json_new(a, JSON_OBJECT), *state, *last;
    const struct json *spec = step_container(s, c);
    /* Unless the restart policy allows another run, the API refuses any state after `terminated`. */
    const bool resumes = c->state == CONTAINER_EXITED && c->now.stop_reason == STOP_SUSPEND && !s->pod->phase &&
                         c->kind != CONTAINER_EPHEMERAL;
    const bool repeats = c->repeats && !str_is(json_path_str(s->spec, "restartPolicy"), "Always");
    const bool terminated = repeats || (c->state == CONTAINER_EXITED && !resumes) ||
                            (ended && c->now.exited); /* also during a back-off */
    const bool waiting = !terminated && (resumes || container_waiting(c) || c->state == CONTAINER_CREATING);
    json_set_bool(a, o, "started", probes_started(c));
    json_set_bool(a, o, "ready", probes_ready(c) && c->kind != CONTAINER_EPHEMERAL);
    json_set_cstr(a, o, "name", c->name);
    /* Between creating and started nothing is said of the new instance: one patch fewer. */
    const struct instance *shown = (waiting || repeats) && !c->now.exited ? &c->last : &c->now;
    const char *image = c->repo_digest ? c->repo_digest : c->image_id ? c->image_id : "";
    json_set_i64(a, o, "restartCount", shown->id[0] ? shown->attempt : 0);
    json_set_cstr(a, o, "image", c->image_name ? c->image_name : json_path_cstr(spec, "image"));
    json_set_cstr(a, o, "imageID", shown->id[0] ? image : "");
    if (shown->id[0])
        json_set_cstr(a, o, "containerID", arena_printf(a, "keelson://%s", shown->id));
    /* Clients take this for a sign that the container exists. A pending resize is recalled from it. */
    if (shown->id[0] || resize_status(s->pod).state != RESIZE_NONE)
        put_resources(a, o, resize_container_resources(c));
    if (resize_status(s->pod).state >= RESIZE_IN_PROGRESS && json_path(spec, "resources.requests")) /* admitted */
        json_set(a, o, "allocatedResources", json_clone(a, json_path(spec, "resources.requests")));
    put_mounts(a, o, spec);
    if (c->stop_signal && c->stop_signal != SIGTERM)
        json_set_cstr(a, o, "stopSignal", container_signal_name(a, c->stop_signal));
    put_user(a, o, shown);
    state = json_object_at(a, o, "state");
    last = json_object_at(a, o, "lastState");
    if (container_waiting(c) && missed_start(s->pod, c, ended)) {
        put_missed_start(a, state);
        return o;
    }
    if (waiting) {
        put_waiting(s, state, c);
        if (c->now.exited)
            put_terminated(a, last, &c->now);
        else if (c->last.exited)
            put_terminated(a, last, &c->last);
        return o;
    }
    if (terminated)
        put_terminated(a, state, shown);
    else
        json_set_path(a, state, "running.startedAt", json_new_cstr(a, time_text(a, c->now.started_ns)));
    if (c->last.exited && shown != &c->last)
        put_terminated(a, last, &c->last);
    return o;
}

void status_put_containers(struct step *s, struct json *status)
{
    struct pod *p = s->pod;
    const bool ended = p->phase && !pod_any_running(p);
    if (qos_has_own(s->spec))
        put_resources(s->a, status, resize_status(p).resources);
    struct json *allocated = resize_allocated(s);
    if (allocated)
        json_set(s->a, status, "allocatedResources", allocated);
    for (size_t i = 0; i < p->container_count; i++) {
        const char *list = i < p->init_count ? "initContainerStatuses"
                           : i < p->main_end ? "containerStatuses"
                                             : "ephemeralContainerStatuses";
        json_append(s->a, json_array_at(s->a, status, list), build_one(s, p->containers[i], ended));
    }
    plugins_put_health(s, status);
}

static int64_t count_resumed(const struct step *s, const struct json *patch, const char *list)
{
    CLEANUP_JSON_LIST_INDEX struct json_list_index stored = json_list_index_of(json_path(s->tree, list), "name");
    CLEANUP_JSON_LIST_INDEX struct json_list_index sent = json_list_index_of(json_path(patch, list), "name");
    int64_t count = 0;
    for (size_t i = 0; i < s->pod->main_end; i++) {
        const struct container *c = s->pod->containers[i];
        count += c->resumed_attempt &&
                 json_path_i64(json_list_index_get(&stored, str_of(c->name)), "restartCount", 0) < c->resumed_attempt &&
                 json_path_i64(json_list_index_get(&sent, str_of(c->name)), "restartCount", 0) >= c->resumed_attempt;
    }
    return count;
}

/* Both terms are taken from one version of the pod, so a stale one gives the same sum. */
void status_put_shutdown_restarts(struct step *s, struct json *patch)
{
    if (s->pod->source != POD_SOURCE_API || !str_is(json_path_str(s->spec, "restartPolicy"), "OnFailure"))
        return;
    const int64_t added = count_resumed(s, patch, "status.initContainerStatuses") +
                          count_resumed(s, patch, "status.containerStatuses");
    const struct json *stored = json_get(json_path(s->tree, "metadata.annotations"), POD_SHUTDOWN_RESTARTS);
    int64_t count;
    if (!added)
        return;
    if (str_to_i64(json_str(stored), &count) < 0 || count < 0 || count > INT32_MAX)
        count = 0;
    json_set_cstr(s->a, json_object_at(s->a, json_object_at(s->a, patch, "metadata"), "annotations"),
                  POD_SHUTDOWN_RESTARTS, arena_printf(s->a, "%lld", (long long)(count + added)));
}

/* ---- reading back ---- */

static int64_t time_ns(const struct json *o, const char *key)
{
    int64_t us;
    return time_parse(json_path_str(o, key), &us, NULL) == 0 ? us * 1000 : 0;
}

static const char *known_reason(const char *reason)
{
    static const char *const reasons[] = {"Completed", "Error", "OOMKilled", "StartError",
                                          "ContainerStatusUnknown"};
    for (size_t i = 0; i < sizeof reasons / sizeof reasons[0]; i++)
        if (cstr_eq(reasons[i], reason))
            return reasons[i];
    return "Error";
}

static void take_id(struct instance *i, const struct json *o)
{
    const char *id = json_path_cstr(o, "containerID");
    if (strlen(id) > CONTAINER_ID_PREFIX && !str_copy(i->id, sizeof i->id, str_of(id + CONTAINER_ID_PREFIX)))
        i->id[0] = 0;
}

static void take_terminated(struct instance *i, const struct json *t)
{
    take_id(i, t);
    i->exited = true;
    i->exit_code = (int)json_path_i64(t, "exitCode", 0);
    i->signal = (int)json_path_i64(t, "signal", 0);
    i->reason = known_reason(json_path_cstr(t, "reason"));
    i->started_ns = time_ns(t, "startedAt");
    i->finished_ns = time_ns(t, "finishedAt");
    const char *message = json_path_cstr(t, "message");
    node_text_set(&i->message, message[0] ? message : NULL);
}

static void take_user(struct instance *i, const struct json *user)
{
    struct buf text CLEANUP_BUF;
    buf_init(&text, LIMIT_OBJECT_BYTES);
    if (user)
        json_write(&text, user);
    node_text_set(&i->user, user && !text.failed ? buf_cstr(&text) : NULL);
}

static void recall_one(struct container *c, const struct json *o)
{
    const struct json *t;
    resize_recall_container(c, json_get(o, "resources"));
    take_id(&c->now, o);
    if (!c->now.id[0])
        return;
    c->now.attempt = (uint32_t)json_path_i64(o, "restartCount", 0);
    const bool ready = json_path_bool(o, "ready", false);
    probes_recall(c, json_path_bool(o, "started", false), ready);
    node_text_set(&c->repo_digest, json_path_cstr(o, "imageID"));
    node_text_set(&c->image_name, json_path_cstr(o, "image"));
    take_user(&c->now, json_path(o, "user.linux"));
    c->stop_signal = spec_signal_number(json_path_str(o, "stopSignal"));
    if ((t = json_path(o, "state.terminated"))) {
        take_terminated(&c->now, t);
        probes_set_ready(c, ready);
    } else if (json_path(o, "state.waiting") && (t = json_path(o, "lastState.terminated"))) {
        take_terminated(&c->now, t);
        return;
    } else {
        c->now.started_ns = time_ns(json_path(o, "state.running"), "startedAt");
    }
    if ((t = json_path(o, "lastState.terminated"))) {
        take_terminated(&c->last, t);
        c->last.attempt = c->now.attempt ? c->now.attempt - 1 : 0;
    }
}

void status_recall_containers(struct pod *p, const struct json *status)
{
    static const char *const lists[] = {"initContainerStatuses", "containerStatuses", "ephemeralContainerStatuses"};
    resize_recall_pod(p, status);
    for (int i = 0; i < 3; i++) {
        for (struct json *o = json_first(json_get(status, lists[i])); o; o = o->next) {
            struct container *c = pod_container(p, json_path_cstr(o, "name"));
            if (c)
                recall_one(c, o);
        }
    }
}
