/* See health_report.h. */
#include "controlplane/api/about/health_report.h"

#include "controlplane/api/about/problem_reports.h"
#include "controlplane/api/auth/auth.h"
#include "controlplane/api/machine/machine.h"
#include "controlplane/api/machine/quorum.h"
#include "controlplane/api/metrics/object_scan.h"
#include "controlplane/api/reply.h"
#include "controlplane/api/server.h"
#include "controlplane/api/status.h"
#include "kube/health/cluster.h"
#include "lib/codec/names.h"
#include "lib/port/crypto.h"

enum { MAX_FINDINGS = 500, MAX_ONLY_PROBLEMS = 2000 };

struct permissions {
    bool kinds[HEALTH_KINDS], machines, problems;
    struct json *forbidden;
};

struct assessment {
    struct object_scan scan;
    struct health_cluster cluster;
    enum health_kind_id kind;
    const char *namespace;
    struct permissions may_read;
    bool only_problems, skips_workloads, as_metrics;
};

static bool allows(struct api_request *r, struct permissions *p, const struct auth_ask *ask)
{
    if (str_is(r->url.path, HEALTH_METRICS_PATH) || auth_allows(r, ask, NULL))
        return true;
    json_append(&r->arena, p->forbidden,
                json_new_cstr(&r->arena, ask->is_resource ? ask->resource : ask->path));
    return false;
}

/* A step (request.h). */
static int find_permissions(struct api_request *r, const char *ns, struct permissions *p)
{
    struct auth_ask path;
    const int rc = auth_ask_of(r, &path);
    if (rc != 0)
        return rc;
    struct auth_ask list = path;
    list.is_resource = true;
    list.verb = "list";
    list.group = MACHINE_GROUP;
    list.resource = "nodemachines";
    p->forbidden = json_new(&r->arena, JSON_ARRAY);
    p->machines = allows(r, p, &list);
    for (size_t i = 0; i < HEALTH_KINDS; i++) {
        list.group = health_kinds[i].group;
        list.resource = health_kinds[i].resource;
        list.ns = health_kinds[i].workload ? ns : "";
        p->kinds[i] = allows(r, p, &list);
    }
    path.path = "/problems";
    p->problems = allows(r, p, &path);
    return auth_wait(r, health_report_serve);
}

void health_report_check_quorum(struct api *api, struct health_report *report)
{
    const struct health_finding finding = {
        {MACHINE_GROUP "/v1alpha1", "Member", NULL}, true, HEALTH_NO_QUORUM, NULL};
    CLEANUP_BUF struct buf why;
    buf_init(&why, LIMIT_REQUEST_ARENA);
    if (store_leader(api->store))
        return;
    quorum_explain(api, &why);
    health_report_add(report, finding, "member %s: %s", api->node_name, buf_cstr(&why));
}

/* `omitted` also counts notes, and neither a metric nor a notifier shows it. */
static void report_overflow(struct health_report *report)
{
    const struct health_finding finding = {{"", "", NULL}, true, "More problems", NULL};
    if (json_count(report->problems) < report->max_findings || !report->omitted)
        return;
    report->max_findings = 0;
    health_report_add(report, finding, "not all problems are listed: see keelson health");
}

/* No label names an object, so the number of series does not grow with the cluster. */
static void send_metrics(struct assessment *h)
{
    enum { HEALTHY, PROBLEMS };
    struct object_scan *s = &h->scan;
    struct arena *a = &s->request->arena;
    struct json *counts = json_new(a, JSON_OBJECT);
    health_report_check_quorum(s->request->api, &h->cluster.report);
    for (const struct json *p = json_first(h->cluster.report.problems); p; p = p->next) {
        struct json *reasons = json_object_at(a, counts, json_path_cstr(p, "object.kind"));
        const char *reason = json_path_cstr(p, "reason");
        json_set_i64(a, reasons, reason, json_i64(json_get(reasons, reason), 0) + 1);
    }
    object_scan_family(s, HEALTHY, "keelson_healthy", "1 if keelson health finds no problem.");
    object_scan_family(s, PROBLEMS, "keelson_health_problems", "The problems that it finds.");
    buf_clear(&s->labels);
    object_scan_sample(s, HEALTHY, !json_count(h->cluster.report.problems));
    for (const struct json *kind = json_first(counts); kind; kind = kind->next)
        for (const struct json *reason = json_first(kind); reason; reason = reason->next) {
            buf_clear(&s->labels);
            object_scan_label(s, STR("kind"), kind->key);
            object_scan_label(s, STR("reason"), reason->key);
            object_scan_sample(s, PROBLEMS, (double)json_i64(reason, 0));
        }
    object_scan_send(s, object_scan_end);
}

static void finish(struct assessment *h)
{
    struct api_request *r = h->scan.request;
    struct arena *a = &r->arena;
    struct cert_outline ca;
    struct json *reports = NULL;
    const int rc = h->may_read.problems ? problem_reports_list(r, &reports) : 0;
    health_cluster_add_reports(&h->cluster, reports);
    health_cluster_finish(
        &h->cluster, cert_outline(str_of(r->api->ca_pem), &ca) == 0 ? ca.not_after_s * 1000 : 0, 0);
    if (h->only_problems)
        report_overflow(&h->cluster.report);
    struct json *out = json_new(a, JSON_OBJECT);
    json_set(a, out, "problems", h->cluster.report.problems);
    json_set(a, out, "notes", h->cluster.report.notes);
    json_set_i64(a, out, "omitted", h->cluster.report.omitted);
    json_set(a, out, "forbidden", h->may_read.forbidden);
    if (rc < 0 || a->failed)
        fail_memory(r);
    else if (h->as_metrics)
        send_metrics(h);
    else
        reply_tree(r, 200, out);
}

static void add_object(struct object_scan *s, const struct json *object)
{
    struct assessment *h = (struct assessment *)s;
    const struct json *machine =
        h->kind == HEALTH_NODES && h->may_read.machines
            ? object_scan_load(s, "/" MACHINE_GROUP "/nodemachines", STR(""),
                               json_path_str(object, "metadata.name"))
            : NULL;
    health_cluster_add(&h->cluster, h->kind, object, json_get(machine, "status"));
}

static object_scan_step_fn begin_kind;

static void end_kind(struct object_scan *s)
{
    struct assessment *h = (struct assessment *)s;
    h->cluster.listed[h->kind++] = true;
    begin_kind(s);
}

static void begin_kind(struct object_scan *s)
{
    struct assessment *h = (struct assessment *)s;
    for (; h->kind < HEALTH_KINDS; h->kind++) {
        const struct health_kind *k = &health_kinds[h->kind];
        const char *ns = k->workload ? h->namespace : "";
        if (!h->may_read.kinds[h->kind] || (k->workload && h->skips_workloads))
            continue;
        const char *prefix =
            arena_printf(&s->scratch, "/%s/%s%s%s", k->group[0] ? k->group : "core", k->resource,
                         ns[0] ? "/" : "", ns);
        if (prefix)
            object_scan_walk(s, prefix, add_object, end_kind);
        return;
    }
    finish(h);
}

void health_report_serve(struct api_request *r)
{
    const struct str ns = url_param(&r->url, "namespace");
    if (ns.n && names_dns1123_label(ns)) {
        fail_bad_request(r, "namespace: %s", names_dns1123_label(ns));
        return;
    }
    const char *namespace = ns.n ? arena_str(&r->arena, ns).p : "";
    struct permissions may_read;
    if (find_permissions(r, namespace, &may_read) != 0)
        return;
    struct assessment *h = (struct assessment *)object_scan_new(r, sizeof *h);
    if (!h)
        return;
    health_cluster_init(&h->cluster, &r->arena, api_now_us(r->api) / 1000);
    h->as_metrics = str_is(r->url.path, HEALTH_METRICS_PATH);
    h->only_problems = h->as_metrics || url_flag(&r->url, HEALTH_ONLY_PROBLEMS);
    h->skips_workloads = h->only_problems && !url_flag(&r->url, HEALTH_WORKLOADS);
    h->cluster.report.max_findings = h->only_problems ? MAX_ONLY_PROBLEMS : MAX_FINDINGS;
    h->namespace = namespace;
    h->may_read = may_read;
    if (r->arena.failed)
        fail_memory(r);
    else
        object_scan_then(&h->scan, begin_kind);
}
