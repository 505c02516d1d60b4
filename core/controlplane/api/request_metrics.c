/* See request_metrics.h. Source: k8s.io/apiserver/pkg/endpoints/metrics. */
#include "controlplane/api/request_metrics.h"

#include "controlplane/api/crd/crd.h"
#include "controlplane/api/local.h"
#include "controlplane/api/server.h"
#include "lib/base/str_buffer.h"

/* In the order of the longest list of names; each other list is a run of these. */
enum label { CODE, COMPONENT, GROUP, RESOURCE, SCOPE, SUBRESOURCE, VERB, VERSION, DRY_RUN, LABELS };
enum { KEY_BYTES = 1024 }; /* the longest group, three DNS labels and the constants */

#define NAMES "component", "group", "resource", "scope", "subresource", "verb", "version"
static const char *const plain_labels[] = {NAMES, NULL};
static const char *const code_labels[] = {"code", NAMES, NULL};
static const char *const dry_run_labels[] = {NAMES, "dry_run", NULL};
static const char *const all_labels[] = {"code", NAMES, "dry_run", NULL};
static const char *const kind_labels[] = {"request_kind", NULL};

static const double seconds[] = {0.005, 0.025, 0.05, 0.1, 0.2, 0.4, 0.6, 0.8, 1,  1.25, 1.5, 2,
                                 3,     4,     5,    6,   8,   10,  15,  20,  30, 45,   60,  0};
static const double bytes[] = {1e3, 1e4, 1e5, 1e6, 1e7, 1e8, 1e9, 0};
enum { FIRST_SLI_BUCKET = 2 };

enum { DURATION, SLI_DURATION, SIZE, HISTOGRAMS };
static const struct metric_spec histograms[HISTOGRAMS] = {
    [DURATION] = {"apiserver_request_duration_seconds",
                  "Request latency in seconds, from arrival to the end of the response.",
                  METRIC_HISTOGRAM, dry_run_labels, seconds},
    [SLI_DURATION] = {"apiserver_request_sli_duration_seconds",
                      "Request latency in seconds, without admission webhooks and the queues of "
                      "priority and fairness.",
                      METRIC_HISTOGRAM, plain_labels, seconds + FIRST_SLI_BUCKET},
    [SIZE] = {"apiserver_response_sizes", "Size in bytes of non-streaming responses.",
              METRIC_HISTOGRAM, plain_labels, bytes},
};

enum { RESPONSES, TERMINATIONS, COUNTERS };
static const struct metric_spec counters[COUNTERS] = {
    [RESPONSES] = {"apiserver_request_total",
                   "Number of API requests by verb, resource and HTTP status code.", METRIC_COUNTER,
                   all_labels, NULL},
    [TERMINATIONS] = {"apiserver_request_terminations_total",
                      "Number of requests that timed out or that priority and fairness rejected.",
                      METRIC_COUNTER, code_labels, NULL},
};

static const struct metric_spec inflight = {"apiserver_current_inflight_requests",
                                            "Number of requests in flight, excluding watches.",
                                            METRIC_GAUGE, kind_labels, NULL},
                                watches = {"apiserver_longrunning_requests",
                                           "Number of active watches.", METRIC_GAUGE, plain_labels,
                                           NULL};

struct entry {
    bool custom; /* of a CRD */
    struct status_counts counters[COUNTERS];
    struct histogram histograms[HISTOGRAMS];
};

/* ---- labels ---- */

static const char *verb_of(const struct api_request *r)
{
    static const char *const names[][2] = {
        {"get", "GET"},       {"patch", "PATCH"},
        {"create", "POST"},   {"update", "PUT"},
        {"list", "LIST"},     {"watch", "WATCH"},
        {"delete", "DELETE"}, {"deletecollection", "DELETECOLLECTION"}};
    const char *verb = r->url.verb ? r->url.verb : "";
    if (r->resource && (schema_resource_verbs(r->resource) & SCHEMA_CONNECT))
        return "CONNECT";
    if (cstr_eq(verb, "patch") && str_starts(r->content_type, STR("application/apply-patch")))
        return "APPLY";
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++)
        if (cstr_eq(verb, names[i][0]))
            return names[i][1];
    return "other";
}

static const char *scope_of(const struct api_request *r)
{
    if (!r->url.is_resource)
        return "";
    if (r->url.name.n || (r->url.verb && cstr_eq(r->url.verb, "create")))
        return "resource";
    return r->url.ns.n ? "namespace" : "cluster";
}

/* Only paths that exist become labels: clients could make up any number of others. */
static const char *path_of(const struct api_request *r)
{
    static const char *const known[] = {"/healthz",    "/livez",   "/readyz",
                                        "/metrics",    "/version", "/openapi/v2",
                                        "/openapi/v3", "/api",     "/apis"};
    for (size_t i = 0; !r->url.is_resource && i < sizeof known / sizeof known[0]; i++)
        if (str_is(r->url.path, known[i]))
            return known[i];
    return "";
}

static void read_labels(const struct api_request *r, struct str values[LABELS])
{
    const struct schema_resource *res = r->resource;
    values[COMPONENT] = STR("apiserver");
    values[GROUP] = str_of(res ? schema_resource_group(res) : "");
    values[RESOURCE] = str_of(res ? schema_resource_plural(res) : "");
    values[SCOPE] = str_of(scope_of(r));
    values[SUBRESOURCE] = str_of(res ? schema_resource_subresource(res) : path_of(r));
    values[VERB] = str_of(verb_of(r));
    values[VERSION] = str_of(res ? schema_resource_version(res) : "");
    values[DRY_RUN] = r->dry_run ? STR("All") : STR("");
}

/* ---- counting ---- */

/* The key has the labels from GROUP on, each terminated. */
static struct entry *entry_of(struct api_request_metrics *m, const struct api_request *r,
                              const struct str values[LABELS])
{
    char key[KEY_BYTES];
    size_t n = 0;
    for (enum label l = GROUP; l < LABELS; l++) {
        if (n + values[l].n >= sizeof key)
            return NULL;
        if (values[l].n)
            memcpy(key + n, values[l].p, values[l].n);
        n += values[l].n;
        key[n++] = 0;
    }
    struct entry *e = map_get(&m->by_labels, str_make(key, n));
    if (e)
        return e;
    if (m->by_labels.count > 2 * m->pruned_count) /* nobody may be reading the metrics */
        api_request_metrics_prune(m, r->api);
    if (!(e = mem_zalloc(sizeof *e)) || map_set(&m->by_labels, str_make(key, n), e, NULL) < 0) {
        mem_free(e);
        return NULL;
    }
    e->custom = r->crd != NULL;
    return e;
}

static void observe_us(struct entry *e, size_t which, int64_t duration_us)
{
    histogram_observe_ns(&e->histograms[which], &histograms[which], duration_us * 1000);
}

void api_request_metrics_waited(struct api_request_metrics *m, const struct api_request *r,
                                int64_t duration_us)
{
    const struct str key = str_make((const char *)&r, sizeof r);
    int64_t *total_us = map_get(&m->waits, key);
    if (!total_us && (total_us = mem_zalloc(sizeof *total_us)) &&
        map_set(&m->waits, key, total_us, NULL) < 0)
        mem_free(total_us);
    else if (total_us)
        *total_us += duration_us;
}

static int64_t take_waited_us(struct api_request_metrics *m, const struct api_request *r)
{
    int64_t *total_us =
        m->waits.count ? map_remove(&m->waits, str_make((const char *)&r, sizeof r)) : NULL;
    const int64_t waited_us = total_us ? *total_us : 0;
    mem_free(total_us);
    return waited_us;
}

void api_request_metrics_terminated(struct api_request_metrics *m, const struct api_request *r,
                                    int status)
{
    struct str values[LABELS];
    read_labels(r, values);
    values[DRY_RUN] = STR("");
    struct entry *e = entry_of(m, r, values);
    if (e)
        status_counts_add(&e->counters[TERMINATIONS], status);
}

void api_request_metrics_add(struct api_request_metrics *m, const struct api_request *r)
{
    struct str values[LABELS];
    const int64_t took_us = api_now_us(r->api) - r->began_us, waited_us = take_waited_us(m, r);
    if (!r->status)
        return;
    if (api_local_sent(r) && r->method)
        request_metrics_add(&m->in_process, r->method, r->status,
                            r->watching ? -1 : took_us * 1000);
    read_labels(r, values);
    struct entry *e = entry_of(m, r, values);
    if (!e)
        return;
    status_counts_add(&e->counters[RESPONSES], r->status);
    observe_us(e, DURATION, took_us);
    if (r->dry_run) /* the others have no such label */
        return;
    observe_us(e, SLI_DURATION, took_us - waited_us);
    if (r->sent_bytes && r->resource)
        histogram_observe(&e->histograms[SIZE], &histograms[SIZE], (double)r->sent_bytes);
}

static void entry_free(void *entry)
{
    struct entry *e = entry;
    for (size_t i = 0; i < COUNTERS; i++)
        mem_free(e->counters[i].at);
    mem_free(e);
}

static void split_key(struct str key, struct str values[LABELS])
{
    values[COMPONENT] = STR("apiserver");
    for (enum label l = GROUP; l < LABELS; l++) {
        values[l] = str_of(key.p);
        key.p += values[l].n + 1;
    }
}

static bool is_served(struct api *api, struct str key)
{
    struct str values[LABELS];
    split_key(key, values);
    struct crd *c = crd_get(api, values[GROUP], values[RESOURCE]);
    const bool served = c && crd_version_find(c, values[VERSION]);
    crd_unref(c);
    return served;
}

void api_request_metrics_prune(struct api_request_metrics *m, struct api *api)
{
    struct map_iter it;
    struct str key;
    void *entry;
    for (map_iter_init(&m->by_labels, &it); map_iter_next(&m->by_labels, &it, &key, &entry);)
        if (((struct entry *)entry)->custom && !is_served(api, key))
            entry_free(map_remove(&m->by_labels, key));
    m->pruned_count = m->by_labels.count;
}

void api_request_metrics_done(struct api_request_metrics *m)
{
    map_done(&m->by_labels, entry_free);
    map_done(&m->waits, mem_free);
    request_metrics_done(&m->in_process);
}

/* ---- text ---- */

static void write_counter(const struct entry *e, size_t which, struct str values[LABELS],
                          struct buf *out)
{
    char code[16];
    for (size_t i = 0; i < e->counters[which].size; i++) {
        const struct status_count *c = &e->counters[which].at[i];
        STR_MUST_FORMAT(code, sizeof code, "%d", c->status);
        values[CODE] = str_of(code);
        metrics_write_value(out, &counters[which], values, (double)c->count);
    }
    values[CODE] = STR("");
}

static void write_entry(const struct entry *e, struct str key, size_t family, struct buf *out)
{
    struct str values[LABELS];
    split_key(key, values);
    if (family < COUNTERS)
        write_counter(e, family, values, out);
    else if (histogram_count(&e->histograms[family - COUNTERS]))
        metrics_write_histogram(out, &histograms[family - COUNTERS], values + COMPONENT,
                                &e->histograms[family - COUNTERS]);
}

static void write_in_progress(const struct list *requests, struct buf *out)
{
    const struct str kinds[] = {STR("mutating"), STR("readOnly")};
    double counts[2] = {0, 0};
    struct metrics *registry = NULL;
    const struct api_request *r;
    if (metrics_new(&registry) < 0) {
        out->failed = true;
        return;
    }
    struct metric *open_watches = metrics_add(registry, &watches);
    LIST_EACH (r, requests, link) {
        struct str values[LABELS];
        if (r->watching && r->resource) {
            read_labels(r, values);
            metric_add(open_watches, values + COMPONENT, 1);
        } else {
            counts[cstr_eq(r->method, "GET") || cstr_eq(r->method, "HEAD")]++;
        }
    }
    metrics_write(registry, out);
    metrics_free(registry);
    metrics_write_head(out, &inflight);
    for (size_t i = 0; i < 2; i++)
        metrics_write_value(out, &inflight, &kinds[i], counts[i]);
}

struct api_request_metrics_cursor api_request_metrics_begin(const struct api_request_metrics *m,
                                                            struct api_request *r, struct buf *out)
{
    struct api_request_metrics_cursor c = {
        .keys = arena_alloc(&r->arena, (m->by_labels.count + 1) * sizeof *c.keys)};
    struct map_iter it;
    struct str key;
    void *entry;
    for (map_iter_init(&m->by_labels, &it);
         c.keys && map_iter_next(&m->by_labels, &it, &key, &entry);)
        c.keys[c.count++] = arena_str(&r->arena, key);
    out->failed |= r->arena.failed;
    write_in_progress(&r->api->requests, out);
    request_metrics_write(&m->in_process, out);
    return c;
}

bool api_request_metrics_write_next(const struct api_request_metrics *m,
                                    struct api_request_metrics_cursor *c, struct buf *out)
{
    if (!c->at)
        metrics_write_head(out, c->family < COUNTERS ? &counters[c->family]
                                                     : &histograms[c->family - COUNTERS]);
    if (c->at == c->count) {
        c->at = 0;
        return ++c->family < COUNTERS + HISTOGRAMS;
    }
    const struct str key = c->keys[c->at++];
    const struct entry *e = map_get(&m->by_labels, key);
    if (e)
        write_entry(e, key, c->family, out);
    return true;
}
