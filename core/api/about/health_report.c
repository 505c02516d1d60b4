/* See health_report.h. */
#include "api/about/health_report.h"

#include "api/about/problem_reports.h"
#include "api/auth/auth.h"
#include "api/machine/machine.h"
#include "api/metrics/object_scan.h"
#include "api/reply.h"
#include "api/server.h"
#include "api/status.h"
#include "codec/names.h"
#include "health/cluster.h"
#include "port/crypto.h"

enum { MAX_FINDINGS = 500, REASON_BYTES = 4096 };

struct assessment {
    struct object_scan scan;
    struct health_cluster cluster;
    enum health_kind_id kind;
    struct auth_ask request; /* as it was authorized */
    const char *namespace;
    bool reads_machines;
    struct json *forbidden;
};

static bool allows(struct assessment *h, const struct auth_ask *ask, const char *name)
{
    struct api_request *r = h->scan.request;
    CLEANUP_BUF struct buf reason;
    buf_init(&reason, REASON_BYTES);
    if (auth_allows(r->api, ask, &reason))
        return true;
    json_append(&r->arena, h->forbidden, json_new_cstr(&r->arena, name));
    return false;
}

static bool may_list(struct assessment *h, const char *group, const char *resource, const char *ns)
{
    struct auth_ask ask = h->request;
    ask.is_resource = true;
    ask.verb = "list";
    ask.group = group;
    ask.resource = resource;
    ask.ns = ns;
    return allows(h, &ask, resource);
}

static void finish(struct assessment *h)
{
    struct api_request *r = h->scan.request;
    struct arena *a = &r->arena;
    struct auth_ask ask = h->request;
    struct cert_outline ca;
    struct json *reports = NULL;
    ask.path = "/problems";
    const int rc = allows(h, &ask, ask.path) ? problem_reports_list(r, &reports) : 0;
    health_cluster_add_reports(&h->cluster, reports);
    health_cluster_finish(
        &h->cluster, cert_outline(str_of(r->api->ca_pem), &ca) == 0 ? ca.not_after_s * 1000 : 0, 0);
    struct json *out = json_new(a, JSON_OBJECT);
    json_set(a, out, "problems", h->cluster.report.problems);
    json_set(a, out, "notes", h->cluster.report.notes);
    json_set_i64(a, out, "omitted", h->cluster.report.omitted);
    json_set(a, out, "forbidden", h->forbidden);
    if (rc < 0 || a->failed)
        fail_memory(r);
    else
        reply_tree(r, 200, out);
}

static void add_object(struct object_scan *s, const struct json *object)
{
    struct assessment *h = (struct assessment *)s;
    const struct json *machine =
        h->kind == HEALTH_NODES && h->reads_machines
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
        if (!may_list(h, k->group, k->resource, ns))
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
    struct assessment *h = (struct assessment *)object_scan_new(r, sizeof *h);
    if (!h || auth_ask_of(r, &h->request) != 0)
        return;
    health_cluster_init(&h->cluster, &r->arena, api_now_us(r->api) / 1000);
    h->cluster.report.max_findings = MAX_FINDINGS;
    h->namespace = ns.n ? arena_str(&r->arena, ns).p : "";
    h->forbidden = json_new(&r->arena, JSON_ARRAY);
    h->reads_machines = may_list(h, MACHINE_GROUP, "nodemachines", "");
    if (r->arena.failed)
        fail_memory(r);
    else
        object_scan_then(&h->scan, begin_kind);
}
