/* See resize.h. */
#include "node/kubelet/resources/resize.h"

#include "kube/quota/quota.h"
#include "lib/base/limits.h"
#include "node/kubelet/admit.h"
#include "node/kubelet/containers/container.h"
#include "node/kubelet/context.h"
#include "node/kubelet/pod.h"
#include "node/kubelet/qos.h"
#include "node/kubelet/resources/allocation_int.h"
#include "node/kubelet/resources/limits.h"
#include "node/kubelet/resources/topology_manager.h"
#include "node/kubelet/status/events.h"

enum { AGAIN_MS = 5 * 1000 };

static const char *wanted_text(struct step *s, const struct container *c)
{
    return node_json_text(s->a, json_get(step_container(s, c), "resources"));
}

const struct json *resize_given_spec(struct step *s)
{
    struct json *spec = json_clone(s->a, s->spec), *have = NULL;
    struct resize *r = &s->pod->allocation->resize;
    if (!r->own) {
        node_text_set(&r->own, node_json_text(s->a, json_get(spec, "resources")));
        node_text_set(&r->own_done, r->own);
    } else if (json_parse(s->a, str_of(r->own), NULL, &have, NULL) == 0) {
        json_set(s->a, spec, "resources", have);
    }
    CLEANUP_CONTAINER_SPECS struct container_specs containers = {.spec = spec};
    for (size_t i = 0; i < s->pod->main_end; i++) {
        struct container *c = s->pod->containers[i];
        if (!c->allocation->resources)
            node_text_set(&c->allocation->resources, wanted_text(s, c));
        else if (json_parse(s->a, str_of(c->allocation->resources), NULL, &have, NULL) == 0)
            json_set(s->a, container_specs_get(&containers, c), "resources", have);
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
    node_text_set(&s->pod->allocation->resize.limits, pod->resources_json.p);
}

static bool is_pending(enum resize_state state)
{
    return state == RESIZE_DEFERRED || state == RESIZE_INFEASIBLE;
}

static void enter(struct pod *p, enum resize_state state, const char *message)
{
    static const char *const events[RESIZE_STATES] = {[RESIZE_DEFERRED] = "ResizeDeferred",
                                                      [RESIZE_INFEASIBLE] = "ResizeInfeasible",
                                                      [RESIZE_ERROR] = "ResizeError"};
    enum resize_state before = p->allocation->resize.state;
    if (state != before && events[state])
        events_pod(p, NULL, "Warning", events[state], "%s", message);
    if (is_pending(state) && !is_pending(before))
        p->allocation->resize.pending_since_ns = loop_realtime_ns(p->node->loop);
    if (state == RESIZE_IN_PROGRESS && before < RESIZE_IN_PROGRESS)
        events_pod(p, NULL, "Normal", "ResizeStarted", "Pod resize started");
    if (state == RESIZE_NONE && before >= RESIZE_IN_PROGRESS)
        events_pod(p, NULL, "Normal", "ResizeCompleted", "Pod resize completed");
    if (state == RESIZE_DEFERRED || state == RESIZE_ERROR)
        pod_wake_after(p, AGAIN_MS);
    p->allocation->resize.state = state;
    node_text_set(&p->allocation->resize.message, message);
}

/* ---- cgroups ---- */

static void updated(void *ctx, const struct runtime_result *r)
{
    struct pod *p = ctx;
    if (r->rc == 0)
        node_text_set(p->allocation->resize.record, p->allocation->resize.writing);
    else
        enter(p, RESIZE_ERROR, r->message);
    p->allocation->resize.again_ms = r->rc == 0 ? 0 : loop_now_ms(p->node->loop) + AGAIN_MS;
    p->allocation->resize.record = NULL;
    if (p->allocation->resize.refreshing)
        p->allocation->resize.refreshing->allocation->limits_stale |= r->rc < 0;
    p->allocation->resize.refreshing = NULL;
    pod_wake(p);
    pod_unref(p);
}

/* Of a container, or with NULL of the pod. *record becomes `then` once the cgroup has the limits.
 */
static void update(struct pod *p, struct container *c, const char *limits, char **record,
                   const char *then)
{
    struct runtime *rt = p->node->runtime;
    int64_t wait_ms = p->allocation->resize.again_ms - loop_now_ms(p->node->loop);
    if (p->allocation->resize.record)
        return;
    node_text_set(&p->allocation->resize.writing, then);
    if (wait_ms > 0 || !limits[0] || !p->allocation->resize.writing) {
        pod_wake_after(p, wait_ms > 0 ? wait_ms : AGAIN_MS);
        return;
    }
    p->allocation->resize.record = record;
    pod_ref(p);
    p->allocation->resize.refreshing = c;
    if (c)
        c->allocation->limits_stale = false;
    rt->ops->container_update(rt->self, c ? c->now.id : p->uid, str_of(limits), updated, p);
}

/* ---- containers ---- */

static bool differs(const struct json *have, const struct json *want, bool cpu)
{
    int64_t (*amount)(const struct json *, const char *) = cpu ? qos_cpu_milli : qos_memory_bytes;
    return amount(have, "requests") != amount(want, "requests") ||
           amount(have, "limits") != amount(want, "limits");
}

static bool is_behind(struct step *s, struct container_specs *given, const struct container *c)
{
    const struct json *have = container_specs_get(given, c), *want = step_container(s, c);
    return c->allocation->restart_due || differs(have, want, true) || differs(have, want, false);
}

/* A container without a limit has the pod's. */
static bool changes(struct step *s, struct container_specs *given, const struct container *c,
                    const char *resource)
{
    const struct json *have = container_specs_get(given, c), *want = step_container(s, c);
    const bool milli = cstr_eq(resource, "cpu");
    return qos_request(have, resource, milli) != qos_request(want, resource, milli) ||
           qos_limit(given->spec, have, resource, milli) !=
               qos_limit(s->spec, want, resource, milli);
}

static bool needs_restart(struct step *s, struct container_specs *given, const struct container *c)
{
    const struct json *want = step_container(s, c);
    for (const struct json *j = json_first(json_get(want, "resizePolicy")); j; j = j->next)
        if (str_is(json_path_str(j, "restartPolicy"), "RestartContainer") &&
            changes(s, given, c, json_path_cstr(j, "resourceName")))
            return true;
    return c->allocation->restart_due;
}

/* One that is just starting or ending wakes the pod when it has. */
static void resize_container(struct step *s, struct container_specs *given, struct container *c)
{
    if (!container_alive(c)) {
        c->allocation->restart_due = false;
        node_text_set(&c->allocation->resources, wanted_text(s, c));
        pod_wake(s->pod);
    } else if (needs_restart(s, given, c)) {
        stop_container(c, STOP_RESIZE);
    } else if (container_running(c)) {
        update(s->pod, c, node_json_text(s->a, limits_of_container(s->a, c, s->spec)),
               &c->allocation->resources, wanted_text(s, c));
    }
}

/* True while a container that runs has not followed the pod's limits or the shared CPUs. */
static bool refresh_limits(struct step *s, const struct json *given)
{
    for (size_t i = 0; i < s->pod->container_count; i++) {
        struct container *c = s->pod->containers[i];
        if (c->allocation->limits_stale && container_running(c)) {
            update(s->pod, c, node_json_text(s->a, limits_of_container(s->a, c, given)),
                   &c->allocation->resources,
                   c->allocation->resources ? c->allocation->resources : "{}");
            return true;
        }
    }
    return s->pod->allocation->resize.refreshing != NULL;
}

/* ---- admission ---- */

static bool precedes(const struct step *deferred, const struct step *s)
{
    const struct pod_allocation *x = deferred->pod->allocation, *y = s->pod->allocation;
    const int64_t lead =
        json_path_i64(deferred->spec, "priority", 0) - json_path_i64(s->spec, "priority", 0);
    if (lead)
        return lead > 0;
    if (x->qos != y->qos)
        return x->qos == QOS_GUARANTEED;
    return !is_pending(y->resize.state) || x->resize.pending_since_ns < y->resize.pending_since_ns;
}

/* A resize that still does not fit holds up no other. */
static bool goes_first(struct pod *p, const struct step *s)
{
    if (p == s->pod || p->state != POD_RUNNING || p->allocation->resize.state != RESIZE_DEFERRED)
        return false;
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    struct step other = {.pod = p, .a = &a, .tree = pod_tree(p, &a)};
    other.spec = json_get(other.tree, "spec");
    return other.spec && precedes(&other, s) && admit_resize(&other, NULL) == 0;
}

/* As admit_resize, but free room is first offered to the deferred resizes that precede this one. */
static int admit_in_order(struct step *s, struct err *err)
{
    const struct pod_requests *has = &s->pod->allocation->requests;
    const struct map *pods = &s->pod->node->pods;
    struct map_iter it;
    void *value;
    if (qos_pod_request(s->spec, "cpu", true) <= has->cpu_milli &&
        qos_pod_request(s->spec, "memory", false) <= has->memory_bytes)
        return 0;
    int rc = admit_resize(s, err);
    for (map_iter_init(pods, &it); rc == 0 && map_iter_next(pods, &it, NULL, &value);)
        if (goes_first(value, s)) {
            pod_wake(value);
            rc = err_set(err, E_AGAIN, "The deferred resize of another pod takes precedence");
        }
    return rc;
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
    if (cpu != p->allocation->requests.cpu_milli || memory != p->allocation->requests.memory_bytes)
        qos_cgroups_refresh(p->node);
    p->allocation->requests.cpu_milli = cpu;
    p->allocation->requests.memory_bytes = memory;
}

/* Containers without a limit have the pod's, so they follow it. */
static void admit_own(struct step *s, struct container_specs *given)
{
    struct pod *p = s->pod;
    node_text_set(&p->allocation->resize.own, node_json_text(s->a, json_get(s->spec, "resources")));
    for (size_t i = 0; i < p->container_count; i++)
        p->containers[i]->allocation->limits_stale = true;
    for (size_t i = 0; i < p->main_end; i++)
        p->containers[i]->allocation->restart_due = needs_restart(s, given, p->containers[i]);
    enter(p, RESIZE_IN_PROGRESS, NULL);
    pod_wake(p);
}

/* A container that used its new limit within the pod's old one would be killed. */
static bool memory_limit_grows(struct step *s)
{
    const char *text = s->pod->allocation->resize.limits;
    struct json *written;
    return text && json_parse(s->a, str_of(text), NULL, &written, NULL) == 0 &&
           qos_pod_limit(s->spec, "memory", false) >
               json_path_i64(written, "memory.limit", INT64_MAX);
}

void resize_work(struct step *s)
{
    struct pod *p = s->pod;
    const struct json *given = resize_given_spec(s);
    CLEANUP_CONTAINER_SPECS struct container_specs containers = {.spec = given};
    const char *limits = pod_limits_text(s, s->spec);
    struct err err = {0};
    bool behind = false;
    if (s->a->failed)
        return;
    for (size_t i = 0; i < p->main_end; i++)
        behind |= is_behind(s, &containers, p->containers[i]);
    /* After a restart or a reboot, the spec may say what the pod was never given. */
    if (!p->allocation->resize.limits || is_pending(p->allocation->resize.state))
        reserve(p, given, given);
    int rc = behind ? topology_check_resize(s, given, &err) : 0;
    if (rc < 0 || (rc = admit_in_order(s, &err)) < 0) {
        refresh_limits(s, given);
        enter(p, rc == -E_AGAIN ? RESIZE_DEFERRED : RESIZE_INFEASIBLE, err.text);
        return;
    }
    reserve(p, given, s->spec);
    if (differs(given, s->spec, true) || differs(given, s->spec, false)) {
        admit_own(s, &containers);
        return;
    }
    if (behind && p->allocation->resize.state < RESIZE_IN_PROGRESS)
        enter(p, RESIZE_IN_PROGRESS, NULL);
    if (p->allocation->resize.state >= RESIZE_IN_PROGRESS && memory_limit_grows(s)) {
        update(p, NULL, limits, &p->allocation->resize.limits, limits);
        return;
    }
    for (size_t i = 0; behind && i < p->main_end; i++)
        if (is_behind(s, &containers, p->containers[i]))
            resize_container(s, &containers, p->containers[i]);
    if (behind || refresh_limits(s, given))
        return;
    if (!cstr_eq(limits, p->allocation->resize.limits)) {
        update(p, NULL, limits, &p->allocation->resize.limits, limits);
    } else if (p->allocation->resize.state != RESIZE_NONE) {
        node_text_set(&p->allocation->resize.own_done, p->allocation->resize.own);
        enter(p, RESIZE_NONE, NULL);
    }
}

void resize_container_created(struct container *c)
{
    c->allocation->limits_stale = c->allocation->restart_due = false;
}

/* ---- status ---- */

struct resize_status resize_status(const struct pod *p)
{
    const struct resize *r = &p->allocation->resize;
    return (struct resize_status){r->state, r->message, r->own_done};
}

struct json *resize_allocated(struct step *s)
{
    struct amounts total;
    amounts_init(&total, s->a);
    if (s->pod->allocation->resize.own)
        pod_spec_total(resize_given_spec(s), "requests", &total);
    return total.count ? amounts_write(&total, s->a) : NULL;
}

const char *resize_container_resources(const struct container *c)
{
    return c->allocation->resources;
}

void resize_recall_pending(struct pod *p, enum resize_state state, const char *message,
                           int64_t since_ns)
{
    p->allocation->resize.pending_since_ns = since_ns;
    p->allocation->resize.state = state;
    node_text_set(&p->allocation->resize.message, message);
}

static void recall_resources(char **at, const struct json *resources)
{
    struct buf text CLEANUP_BUF = {0};
    if (!resources)
        return;
    buf_init(&text, LIMIT_OBJECT_BYTES);
    json_write(&text, resources);
    node_text_set(at, text.failed ? NULL : buf_cstr(&text));
}

void resize_recall_pod(struct pod *p, const struct json *status)
{
    if (json_get(status, "allocatedResources")) /* admitted, perhaps without pod-level resources */
        node_text_set(&p->allocation->resize.own, "{}");
    recall_resources(&p->allocation->resize.own, json_get(status, "resources"));
    node_text_set(&p->allocation->resize.own_done, p->allocation->resize.own);
}

void resize_recall_container(struct container *c, const struct json *resources)
{
    recall_resources(&c->allocation->resources, resources);
}
