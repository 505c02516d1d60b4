/* See resize.h. */
#include "node/resources/resize.h"

#include "base/limits.h"
#include "node/admit.h"
#include "node/qos.h"
#include "node/resources/limits.h"
#include "node/resources/placement.h"
#include "node/status/events.h"

enum { AGAIN_MS = 5 * 1000 };

static const char *wanted_text(struct step *s, const struct container *c)
{
    return node_json_text(s->a, json_get(container_spec(s->spec, c), "resources"));
}

const struct json *resize_given_spec(struct step *s)
{
    struct json *spec = json_clone(s->a, s->spec), *have = NULL;
    struct resize *r = &s->pod->resize;
    if (!r->own) {
        node_text_set(&r->own, node_json_text(s->a, json_get(spec, "resources")));
        node_text_set(&r->own_done, r->own);
    } else if (json_parse(s->a, str_of(r->own), NULL, &have, NULL) == 0) {
        json_set(s->a, spec, "resources", have);
    }
    for (size_t i = 0; i < s->pod->main_end; i++) {
        struct container *c = s->pod->containers[i];
        if (!c->resources)
            node_text_set(&c->resources, wanted_text(s, c));
        else if (json_parse(s->a, str_of(c->resources), NULL, &have, NULL) == 0)
            json_set(s->a, container_spec(spec, c), "resources", have);
    }
    return spec;
}

/* As linux.resources of the OCI. */
static const char *pod_limits_text(struct step *s, const struct json *spec)
{
    return node_json_text(s->a, limits_of_pod(s->a, s->pod, spec));
}

void resize_sandbox_limits(struct step *s, struct runtime_pod *pod)
{
    pod->resources_json = str_of(pod_limits_text(s, resize_given_spec(s)));
    node_text_set(&s->pod->resize.limits, pod->resources_json.p);
}

static void enter(struct pod *p, enum resize_state state, const char *message)
{
    static const char *const events[RESIZE_STATES] = {[RESIZE_DEFERRED] = "ResizeDeferred",
                                                      [RESIZE_INFEASIBLE] = "ResizeInfeasible",
                                                      [RESIZE_ERROR] = "ResizeError"};
    enum resize_state before = p->resize.state;
    if (state != before && events[state])
        events_pod(p, NULL, "Warning", events[state], "%s", message);
    if (state == RESIZE_NONE && before >= RESIZE_IN_PROGRESS)
        events_pod(p, NULL, "Normal", "ResizeCompleted", "Pod resize completed");
    if (state == RESIZE_DEFERRED || state == RESIZE_ERROR)
        pod_wake_after(p, AGAIN_MS);
    p->resize.state = state;
    node_text_set(&p->resize.message, message);
}

/* ---- cgroups ---- */

static void updated(void *ctx, const struct runtime_result *r)
{
    struct pod *p = ctx;
    if (r->rc == 0)
        node_text_set(p->resize.record, p->resize.writing);
    else
        enter(p, RESIZE_ERROR, r->message);
    p->resize.again_ms = r->rc == 0 ? 0 : loop_now_ms(p->node->loop) + AGAIN_MS;
    p->resize.record = NULL;
    if (p->resize.refreshing)
        p->resize.refreshing->limits_stale |= r->rc < 0;
    p->resize.refreshing = NULL;
    pod_wake(p);
    pod_unref(p);
}

/* Of a container, or with NULL of the pod. *record becomes `then` once the cgroup has the limits.
 */
static void update(struct pod *p, struct container *c, const char *limits, char **record,
                   const char *then)
{
    struct runtime *rt = p->node->runtime;
    int64_t wait_ms = p->resize.again_ms - loop_now_ms(p->node->loop);
    if (p->resize.record)
        return;
    node_text_set(&p->resize.writing, then);
    if (wait_ms > 0 || !limits[0] || !p->resize.writing) {
        pod_wake_after(p, wait_ms > 0 ? wait_ms : AGAIN_MS);
        return;
    }
    p->resize.record = record;
    pod_ref(p);
    p->resize.refreshing = c;
    if (c)
        c->limits_stale = false;
    rt->ops->container_update(rt->self, c ? c->now.id : p->uid, str_of(limits), updated, p);
}

/* ---- containers ---- */

static bool differs(const struct json *have, const struct json *want, bool cpu)
{
    int64_t (*amount)(const struct json *, const char *) = cpu ? qos_cpu_milli : qos_memory_bytes;
    return amount(have, "requests") != amount(want, "requests") ||
           amount(have, "limits") != amount(want, "limits");
}

static bool is_behind(struct step *s, const struct json *given, const struct container *c)
{
    const struct json *have = container_spec(given, c), *want = container_spec(s->spec, c);
    return differs(have, want, true) || differs(have, want, false);
}

static bool needs_restart(const struct json *have, const struct json *want)
{
    for (const struct json *j = json_first(json_get(want, "resizePolicy")); j; j = j->next)
        if (str_is(json_path_str(j, "restartPolicy"), "RestartContainer") &&
            differs(have, want, str_is(json_path_str(j, "resourceName"), "cpu")))
            return true;
    return false;
}

/* One that is just starting or ending wakes the pod when it has. */
static void resize_container(struct step *s, const struct json *given, struct container *c)
{
    const struct json *want = container_spec(s->spec, c);
    if (!container_alive(c)) {
        node_text_set(&c->resources, wanted_text(s, c));
        pod_wake(s->pod);
    } else if (needs_restart(container_spec(given, c), want)) {
        container_replace(s, c, "resize requires restart");
    } else if (container_running(c)) {
        update(s->pod, c, node_json_text(s->a, limits_of_container(s->a, c, s->spec)),
               &c->resources, wanted_text(s, c));
    }
}

/* True while a container that runs has not followed the pod's limits or the shared CPUs. */
static bool refresh_limits(struct step *s, const struct json *given)
{
    for (size_t i = 0; i < s->pod->container_count; i++) {
        struct container *c = s->pod->containers[i];
        if (c->limits_stale && container_running(c)) {
            update(s->pod, c, node_json_text(s->a, limits_of_container(s->a, c, given)),
                   &c->resources, c->resources ? c->resources : "{}");
            return true;
        }
    }
    return s->pod->resize.refreshing != NULL;
}

/* ---- the pod ---- */

static int64_t larger_request(const struct json *a, const struct json *b, const char *resource,
                              bool milli)
{
    int64_t x = qos_pod_request(a, resource, milli), y = qos_pod_request(b, resource, milli);
    return x > y ? x : y;
}

/* Other pods are admitted beside the larger of the two. */
static void reserve(struct pod *p, const struct json *a, const struct json *b)
{
    int64_t cpu = larger_request(a, b, "cpu", true), memory = larger_request(a, b, "memory", false);
    if (cpu != p->request_cpu_milli || memory != p->request_memory_bytes)
        tiers_refresh(p->node);
    p->request_cpu_milli = cpu;
    p->request_memory_bytes = memory;
}

/* Containers without a limit have the pod's, so they follow it. */
static void admit_own(struct step *s)
{
    struct pod *p = s->pod;
    node_text_set(&p->resize.own, node_json_text(s->a, json_get(s->spec, "resources")));
    for (size_t i = 0; i < p->container_count; i++)
        p->containers[i]->limits_stale = true;
    enter(p, RESIZE_IN_PROGRESS, NULL);
    pod_wake(p);
}

void resize_work(struct step *s)
{
    struct pod *p = s->pod;
    const struct json *given = resize_given_spec(s);
    const char *limits = pod_limits_text(s, s->spec);
    struct err err = {0};
    bool behind = false;
    if (s->a->failed)
        return;
    for (size_t i = 0; i < p->main_end; i++)
        behind |= is_behind(s, given, p->containers[i]);
    if (!p->resize.limits) /* found running: the spec may say what it was never given */
        reserve(p, given, given);
    int rc = behind ? placement_lets_resize(s, given, &err) : 0;
    if (rc < 0 || (rc = admit_resize(s, &err)) < 0) {
        refresh_limits(s, given);
        enter(p, rc == -E_AGAIN ? RESIZE_DEFERRED : RESIZE_INFEASIBLE, err.text);
        return;
    }
    reserve(p, given, s->spec);
    if (differs(given, s->spec, true) || differs(given, s->spec, false)) {
        admit_own(s);
        return;
    }
    if (behind && p->resize.state < RESIZE_IN_PROGRESS)
        enter(p, RESIZE_IN_PROGRESS, NULL);
    for (size_t i = 0; behind && i < p->main_end; i++)
        if (is_behind(s, given, p->containers[i]))
            resize_container(s, given, p->containers[i]);
    if (behind || refresh_limits(s, given))
        return;
    if (!cstr_eq(limits, p->resize.limits)) {
        update(p, NULL, limits, &p->resize.limits, limits);
    } else if (p->resize.state != RESIZE_NONE) {
        node_text_set(&p->resize.own_done, p->resize.own);
        enter(p, RESIZE_NONE, NULL);
    }
}
