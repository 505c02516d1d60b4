/* The metrics of an autoscaler: what is asked for each, and how many pods follow from the answer. See hpa.h. */
#include <stdlib.h>

#include "lib/base/limits.h"
#include "lib/codec/quantity.h"
#include "lib/codec/selector.h"
#include "lib/codec/time.h"
#include "controlplane/controllers/scaling/hpa.h"
#include "kube/quota/quota.h"
#include "lib/net/url.h"

#define RESOURCES "/apis/metrics.k8s.io/v1beta1"
#define EXTERNAL  "/apis/external.metrics.k8s.io/v1beta1"

static bool is_resource(const struct json *metric)
{
    const char *type = json_path_cstr(metric, "type");
    return cstr_eq(type, "Resource") || cstr_eq(type, "ContainerResource");
}

/* What of a metric bears its settings: spec.metrics[].pods and the like. */
static const struct json *source_of(const struct json *metric)
{
    static const char *const types[][2] = {{"Resource", "resource"}, {"ContainerResource", "containerResource"},
                                           {"Pods", "pods"}, {"Object", "object"}, {"External", "external"}};
    for (size_t i = 0; i < sizeof types / sizeof types[0]; i++)
        if (cstr_eq(json_path_cstr(metric, "type"), types[i][0]))
            return json_get(metric, types[i][1]);
    return NULL;
}

/* ---- questions ---- */

static void put_selector(struct hpa_look *l, struct buf *path, const char *name, const struct json *selector)
{
    struct buf text CLEANUP_BUF;
    struct selector s;
    buf_init(&text, LIMIT_BODY_BYTES);
    if (json_absent(selector) || selector_from_object(l->arena, selector, &s, NULL) < 0)
        return;
    selector_write(&text, &s);
    path->failed |= text.failed;
    buf_printf(path, "%s%s=", str_find_byte(buf_str(path), '?') < 0 ? "?" : "&", name);
    url_encode(path, buf_str(&text));
}

static void ask(struct hpa_look *l, struct hpa_ask *q, int metric, struct buf *path)
{
    *q = (struct hpa_ask){.metric = metric, .path = path->failed ? NULL : arena_strdup(&l->state->arena, buf_cstr(path))};
    buf_clear(path);
}

static bool has_metrics_server(struct hpa_look *l)
{
    const struct json *api = object_json(cache_get(l->ctl->api_services, "", "v1beta1.metrics.k8s.io"), l->arena);
    return !json_absent(json_path(api, "spec.service")) &&
           cstr_eq(json_path_cstr(ctl_condition(api, "Available"), "status"), "True");
}

static void put_pod_metrics_path(struct hpa_look *l, struct buf *path)
{
    buf_printf(path, RESOURCES "/namespaces/%s/pods?labelSelector=", l->ns);
    url_encode(path, json_path_str(l->scale, "status.selector"));
}

/* Each node's kubelet knows its own pods. */
static void ask_nodes(struct hpa_look *l, struct hpa_ask *asks, size_t *count, struct buf *path)
{
    struct map seen = {0};
    for (size_t i = 0; i < l->pods.count; i++) {
        struct str node = json_path_str(l->pods.at[i].tree, "spec.nodeName");
        if (!node.n || cache_index_count(l->ctl->nodes, "unreachable", node.p) || map_has(&seen, node) || map_set(&seen, node, l, NULL) < 0)
            continue;
        put_pod_metrics_path(l, path);
        buf_puts(path, "&fieldSelector=spec.nodeName%3D");
        url_encode(path, node);
        ask(l, &asks[*count], -1, path);
        asks[(*count)++].front = true;
    }
    map_done(&seen, NULL);
}

static void ask_custom(struct hpa_look *l, struct hpa_ask *q, int number, const struct json *metric, struct buf *path)
{
    static const char *const versions[] = {"v1beta2", "v1beta1"};
    const struct json *source = source_of(metric), *object = json_get(source, "describedObject");
    const char *otherwise = NULL;
    const char *resource = object ? scaling_resource(l->arena, l->ctl->definitions, object) : "pods";
    for (size_t i = 0; i < 2; i++) {
        buf_printf(path, "/apis/custom.metrics.k8s.io/%s/namespaces/%s/", versions[i], l->ns);
        if (cstr_eq(resource, "namespaces")) { /* always its own, whatever the name says */
            buf_puts(path, "metrics");
        } else {
            buf_printf(path, "%s/%s", resource ? resource : "unknown", object ? "" : "*");
            url_encode(path, json_path_str(object, "name"));
        }
        buf_putc(path, '/');
        url_encode(path, json_path_str(source, "metric.name"));
        if (!object) {
            buf_puts(path, "?labelSelector=");
            url_encode(path, json_path_str(l->scale, "status.selector"));
        }
        put_selector(l, path, "metricLabelSelector", json_path(source, "metric.selector"));
        otherwise = i ? q->path : NULL;
        ask(l, q, number, path);
    }
    q->otherwise = q->path;
    q->path = otherwise;
}

struct hpa_ask *hpa_metric_asks(struct hpa_look *l, size_t *ret_count)
{
    const struct json *metrics = json_get(l->spec, "metrics"), *m;
    struct buf path CLEANUP_BUF;
    size_t count = 0, most = l->pods.count + json_count(metrics) + 1;
    struct hpa_ask *asks = arena_zalloc(&l->state->arena, most * sizeof *asks);
    int number = 0;
    buf_init(&path, LIMIT_BODY_BYTES);
    for (m = json_first(metrics); m && !is_resource(m); m = m->next)
        ;
    if (asks && m && has_metrics_server(l)) {
        put_pod_metrics_path(l, &path);
        ask(l, &asks[count++], -1, &path);
    } else if (asks && m) {
        ask_nodes(l, asks, &count, &path);
    }
    for (m = json_first(metrics); asks && m; m = m->next, number++) {
        if (is_resource(m))
            continue;
        if (cstr_eq(json_path_cstr(m, "type"), "External")) {
            buf_printf(&path, EXTERNAL "/namespaces/%s/", l->ns);
            url_encode(&path, json_path_str(m, "external.metric.name"));
            put_selector(l, &path, "labelSelector", json_path(m, "external.metric.selector"));
            ask(l, &asks[count++], number, &path);
        } else {
            ask_custom(l, &asks[count++], number, m, &path);
        }
    }
    *ret_count = count;
    return asks;
}

/* ---- answers ---- */

static int by_metric(const void *metric, const void *request)
{
    return *(const int *)metric - ((const struct hpa_ask *)request)->metric;
}

/* After the request for the scale, they are in the order of their metrics. */
static const struct hpa_ask *answer_of(const struct hpa_look *l, int metric)
{
    return l->state->ask_count ? bsearch(&metric, l->state->asks + 1, l->state->ask_count - 1,
                                         sizeof *l->state->asks, by_metric)
                               : NULL;
}

static struct json *quantity_json(struct arena *a, int64_t milli, enum quantity_format format)
{
    char text[QUANTITY_TEXT];
    struct quantity q = quantity_from_milli(milli);
    q.format = format;
    quantity_format(&q, text);
    return json_new_cstr(a, text);
}

static struct hpa_proposal fail(struct hpa_look *l, const char *reason, const char *what, const char *why)
{
    struct hpa_proposal p = {.reason = reason, .message = arena_printf(l->arena, "%s: %s", what ? what : "", why ? why : "")};
    p.message = p.message ? p.message : "";
    return p;
}

/* Milli-units of what a pod uses, of all its containers or one. False: not known. */
static bool pod_use(const struct json *item, const char *resource, const struct json *container, int64_t *ret)
{
    bool any = false;
    *ret = 0;
    for (const struct json *c = json_first(json_get(item, "containers")); c; c = c->next) {
        const struct json *v = json_get(json_get(c, "usage"), resource);
        if (!json_absent(container) && !str_eq(json_path_str(c, "name"), json_str(container)))
            continue;
        if (!v)
            return false;
        *ret += quantity_text_milli(json_str(v));
        any = true;
    }
    return any;
}

/* A pod with any pod-level request counts as the scheduler counts it (KEP-2837). */
static const char *pod_level_request(struct hpa_look *l, const struct json *pod, const char *resource, int64_t *ret)
{
    struct arena a CLEANUP_ARENA;
    struct amounts total, overhead;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    amounts_init(&total, &a);
    amounts_init(&overhead, &a);
    pod_spec_total(json_get(pod, "spec"), "requests", &total);
    amounts_read(&overhead, json_path(pod, "spec.overhead"));
    amounts_add(&total, &overhead);
    l->arena->failed |= a.failed;
    const struct amount *request = amounts_get(&total, str_of(resource));
    if (!request)
        return arena_printf(l->arena, "missing pod-level request for %s in Pod %s", resource, json_path_cstr(pod, "metadata.name"));
    *ret = quantity_milli(&request->quantity);
    return NULL;
}

/* The requests of the pod, else those of its containers, or of one. NULL: good; or which one has none. */
static const char *pod_request(struct hpa_look *l, const struct json *pod, const char *resource, const struct json *container,
                               int64_t *ret)
{
    static const char *const lists[] = {"spec.containers", "spec.initContainers"};
    bool found = json_absent(container);
    *ret = 0;
    if (json_count(json_path(pod, "spec.resources.requests")) && json_absent(container))
        return pod_level_request(l, pod, resource, ret);
    for (size_t i = 0; i < 2; i++)
        for (const struct json *c = json_first(json_path(pod, lists[i])); c; c = c->next) {
            const struct json *v = json_get(json_path(c, "resources.requests"), resource);
            if ((i && !cstr_eq(json_path_cstr(c, "restartPolicy"), "Always")) ||
                (!json_absent(container) && !str_eq(json_path_str(c, "name"), json_str(container))))
                continue;
            if (!v)
                return arena_printf(l->arena, "missing request for %s in container %s of Pod %s", resource,
                                    json_path_cstr(c, "name"), json_path_cstr(pod, "metadata.name"));
            *ret += quantity_text_milli(json_str(v));
            found = true;
        }
    return found ? NULL : arena_printf(l->arena, "container %s not found in Pod %s", json_cstr(container),
                                       json_path_cstr(pod, "metadata.name"));
}

static void index_items(struct map *items, const struct json *list, const char *name)
{
    for (const struct json *m = json_first(json_get(list, "items")); m; m = m->next)
        if (map_set(items, json_path_str(m, name), (void *)m, NULL) < 0)
            return; /* missing ones are known for that */
}

static const char *sample_use(struct hpa_look *l, struct hpa_sample *samples, const char *resource, const struct json *container,
                              bool by_request)
{
    struct map items = {0};
    const char *wrong = NULL;
    for (size_t i = 1; i < l->state->ask_count && l->state->asks[i].metric == -1; i++)
        if (l->state->asks[i].rc == 0)
            index_items(&items, l->state->asks[i].answer, "metadata.name");
        else
            wrong = l->state->asks[i].message;
    if (!items.count)
        wrong = arena_printf(l->arena, "unable to get metrics for resource %s: %s%s", resource,
                             wrong ? "unable to fetch metrics from resource metrics API: " : "",
                             wrong ? wrong : "no metrics returned from resource metrics API");
    for (size_t i = 0; i < l->pods.count && items.count; i++) {
        const struct json *pod = l->pods.at[i].tree, *item = map_get(&items, json_path_str(pod, "metadata.name"));
        int64_t window = 0;
        wrong = by_request ? pod_request(l, pod, resource, container, &samples[i].request) : NULL;
        if (wrong)
            break;
        samples[i].pod = pod;
        samples[i].found = pod_use(item, resource, container, &samples[i].value);
        samples[i].time_s = ctl_time(json_get(item, "timestamp"));
        if (duration_parse(json_path_str(item, "window"), &window, NULL) == 0)
            samples[i].window_s = window / 1000000000;
    }
    map_done(&items, NULL);
    return wrong;
}

static struct hpa_proposal by_resource(struct hpa_look *l, const struct json *metric)
{
    const struct json *source = source_of(metric), *container = json_get(source, "container"), *target = json_get(source, "target");
    const char *name = json_path_cstr(source, "name"), *type = json_path_cstr(metric, "type");
    bool by_request = json_absent(json_get(target, "averageValue"));
    const char *reason = json_absent(container) ? "FailedGetResourceMetric" : "FailedGetContainerResourceMetric";
    struct hpa_aim aim = {.by_request = by_request, .cpu = cstr_eq(name, "cpu"),
                          .value = by_request ? json_path_i64(target, "averageUtilization", 0)
                                              : quantity_text_milli(json_path_str(target, "averageValue"))};
    struct hpa_sample *samples = arena_zalloc(l->arena, (l->pods.count + 1) * sizeof *samples);
    struct hpa_proposal p = {0};
    int64_t use = 0, average = 0;
    const char *wrong = !samples ? "out of memory" : l->pods.count ? sample_use(l, samples, name, container, by_request) : NULL;
    if (!wrong && aim.value <= 0)
        wrong = "neither an average utilization target nor an average value (usage) target was set";
    if (!wrong)
        wrong = hpa_replicas_by_pods(l, samples, l->pods.count, &aim, &p.replicas, &use, &average);
    if (wrong)
        return fail(l, reason, arena_printf(l->arena, "failed to get %s %s", name, by_request ? "utilization" : "usage"), wrong);
    p.name = arena_printf(l->arena, "%s %sresource%s", name, by_request && !json_absent(container) ? "container " : "",
                          by_request ? " utilization (percentage of request)" : "");
    p.status = json_new(l->arena, JSON_OBJECT);
    json_set_cstr(l->arena, p.status, "type", type);
    struct json *s = json_object_at(l->arena, p.status, json_absent(container) ? "resource" : "containerResource");
    json_set_cstr(l->arena, s, "name", name);
    if (!json_absent(container))
        json_set_str(l->arena, s, "container", json_str(container));
    struct json *current = json_object_at(l->arena, s, "current");
    if (by_request)
        json_set_i64(l->arena, current, "averageUtilization", use);
    json_set(l->arena, current, "averageValue",
             quantity_json(l->arena, average, cstr_eq(name, "memory") ? QUANTITY_BINARY_SI : QUANTITY_DECIMAL_SI));
    return p;
}

static struct json *status_of(struct hpa_look *l, const struct json *metric, const char *part, const char *unit, int64_t milli)
{
    const struct json *source = source_of(metric), *object = json_get(source, "describedObject");
    struct json *status = json_new(l->arena, JSON_OBJECT), *s = json_object_at(l->arena, status, part);
    json_set_cstr(l->arena, status, "type", json_path_cstr(metric, "type"));
    json_set(l->arena, s, "metric", json_clone(l->arena, json_get(source, "metric")));
    if (object)
        json_set(l->arena, s, "describedObject", json_clone(l->arena, object));
    json_set(l->arena, json_object_at(l->arena, s, "current"), unit, quantity_json(l->arena, milli, QUANTITY_DECIMAL_SI));
    return status;
}

static struct hpa_proposal by_pods(struct hpa_look *l, const struct json *metric, const struct hpa_ask *q)
{
    const char *name = json_path_cstr(metric, "pods.metric.name"), *wrong = NULL;
    struct hpa_aim aim = {.value = quantity_text_milli(json_path_str(metric, "pods.target.averageValue"))};
    struct hpa_sample *samples = arena_zalloc(l->arena, (l->pods.count + 1) * sizeof *samples);
    struct hpa_proposal p = {0};
    struct map items = {0};
    int64_t use = 0, average = 0;
    index_items(&items, q->answer, "describedObject.name");
    for (size_t i = 0; samples && i < l->pods.count; i++) {
        const struct json *pod = l->pods.at[i].tree, *item = map_get(&items, json_path_str(pod, "metadata.name"));
        samples[i] = (struct hpa_sample){.pod = pod, .found = item, .value = quantity_text_milli(json_path_str(item, "value"))};
    }
    map_done(&items, NULL);
    wrong = !samples ? "out of memory" : hpa_replicas_by_pods(l, samples, l->pods.count, &aim, &p.replicas, &use, &average);
    if (wrong)
        return fail(l, "FailedGetPodsMetric", "failed to get pods metric value", wrong);
    p.name = arena_printf(l->arena, "pods metric %s", name);
    p.status = status_of(l, metric, "pods", "averageValue", average);
    return p;
}

/* One number, or several that are summed, for all pods. */
static struct hpa_proposal by_value(struct hpa_look *l, const struct json *metric, const struct hpa_ask *q, bool external)
{
    const struct json *target = json_get(source_of(metric), "target"), *each = json_get(target, "averageValue");
    const char *name = json_path_cstr(source_of(metric), "metric.name");
    int64_t aim = quantity_text_milli(json_absent(each) ? json_path_str(target, "value") : json_str(each)), value = 0;
    struct hpa_proposal p = {0};
    for (const struct json *m = json_first(json_get(q->answer, "items")); m; m = m->next)
        value += quantity_text_milli(json_path_str(m, "value"));
    p.replicas = hpa_replicas_by_value(l, value, aim > 0 ? aim : 1, !json_absent(each));
    if (p.replicas < 0)
        return fail(l, external ? "FailedGetExternalMetric" : "FailedGetObjectMetric", "unable to calculate ready pods",
                    "no pods returned by selector while calculating replica count");
    int64_t shown = json_absent(each) ? value : l->observed ? (value + l->observed - 1) / l->observed : value;
    p.status = status_of(l, metric, external ? "external" : "object", json_absent(each) ? "value" : "averageValue", shown);
    p.name = external ? arena_printf(l->arena, "external metric %s", name)
                      : arena_printf(l->arena, "%s metric %s", json_path_cstr(metric, "object.describedObject.kind"), name);
    return p;
}

struct hpa_proposal hpa_metric_propose(struct hpa_look *l, const struct json *metric, int number)
{
    const char *type = json_path_cstr(metric, "type");
    const struct hpa_ask *q = answer_of(l, number);
    bool pods = cstr_eq(type, "Pods"), external = cstr_eq(type, "External");
    struct hpa_proposal p;
    if (is_resource(metric)) {
        p = by_resource(l, metric);
    } else if (!q || q->rc < 0 || !json_count(json_get(q->answer, "items"))) {
        const char *what = pods       ? "failed to get pods metric value"
                           : external ? "failed to get external metric value"
                                      : "failed to get object metric value";
        const char *name = json_path_cstr(source_of(metric), "metric.name"), *why = q && q->rc < 0 ? q->message : "no metrics returned";
        p = fail(l, pods ? "FailedGetPodsMetric" : external ? "FailedGetExternalMetric" : "FailedGetObjectMetric", what,
                 arena_printf(l->arena, "unable to get metric %s: %s", name, why));
    } else {
        p = pods ? by_pods(l, metric, q) : by_value(l, metric, q, external);
    }
    p.name = p.name ? p.name : "";
    return p;
}
