#include "controlplane/api/metrics.h"
#include "controlplane/api/flow/flow.h"
#include "controlplane/api/reply.h"
#include "controlplane/api/request_metrics.h"
#include "controlplane/api/server.h"
#include "controlplane/api/status.h"
#include "lib/base/kubernetes.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/time.h"
#include "lib/net/health_slis.h"

#define APISERVICES "/apiregistration.k8s.io/apiservices"

static const double hook_seconds[] = {0.005, 0.025, 0.1, 0.5, 1, 2.5, 10, 25, 0};

static const char *const name_labels[] = {"name", NULL};
static const char *const reason_labels[] = {"name", "reason", NULL};
static const char *const resource_labels[] = {"resource", NULL};
static const char *const result_labels[] = {"result", NULL};
static const char *const hook_labels[] = {"name", "operation", "rejected", "type", NULL};
static const char *const refusal_labels[] = {"error_type", "name", "operation", "rejection_code",
                                             "type", NULL};
static const char *const backup_labels[] = {"backup", "location", NULL};
static const char *const build_labels[] = {"git_version", "major", "minor", "platform", NULL};

enum {
    APISERVICE_UNAVAILABLE,
    APISERVICE_FAILURES,
    OBJECTS,
    AUTHENTICATIONS,
    AUTHORIZATIONS,
    HOOK_DURATIONS,
    HOOK_REFUSALS,
    STORE_KEYS,
    STORE_BYTES,
    STORE_USED,
    STORE_QUOTA,
    STORE_HISTORY,
    STORE_LOG,
    STORE_FREE,
    STORE_COMMITS,
    STORE_SYNCS,
    STORE_REVISION,
    STORE_SEAL_KEY,
    STORE_SEAL_GENERATION,
    STORE_SEAL_MADE,
    STORE_FULL,
    BACKUP_FAILED,
    BACKUP_TIME,
    ETCD_NO_SPACE,
    ETCD_COMPACTION_FAILURES,
    STARTED,
    BUILD,
    METRIC_COUNT
};

static const struct metric_spec specs[METRIC_COUNT] = {
    [APISERVICE_UNAVAILABLE] = {"aggregator_unavailable_apiservice", "1 if the APIService is not available.",
                                METRIC_GAUGE, name_labels, NULL},
    [APISERVICE_FAILURES] = {"aggregator_unavailable_apiservice_total",
                             "Number of times that the APIService became unavailable.", METRIC_COUNTER,
                             reason_labels, NULL},
    [OBJECTS] = {"apiserver_storage_objects", "Number of stored objects by resource.", METRIC_GAUGE,
                 resource_labels, NULL},
    [AUTHENTICATIONS] = {"authentication_attempts", "Number of authentication attempts by result.",
                         METRIC_COUNTER, result_labels, NULL},
    [AUTHORIZATIONS] = {"authorization_attempts_total", "Number of authorization attempts by result.",
                        METRIC_COUNTER, result_labels, NULL},
    [HOOK_DURATIONS] = {"apiserver_admission_webhook_admission_duration_seconds",
                        "Admission webhook latency in seconds.", METRIC_HISTOGRAM, hook_labels,
                        hook_seconds},
    [HOOK_REFUSALS] = {"apiserver_admission_webhook_rejection_count",
                       "Number of requests rejected by admission webhooks.", METRIC_COUNTER,
                       refusal_labels, NULL},
    [STORE_KEYS] = {"keelson_store_keys", "Number of keys in the store.", METRIC_GAUGE, NULL, NULL},
    [STORE_BYTES] = {"apiserver_storage_size_bytes", "Total size of all stored values in bytes.", METRIC_GAUGE,
                     NULL, NULL},
    [STORE_USED] = {"keelson_store_used_bytes", "Memory used by keys and values in bytes, as counted against the "
                                                "quota.",
                    METRIC_GAUGE, NULL, NULL},
    [STORE_QUOTA] = {"keelson_store_quota_bytes", "Store quota in bytes; above it, writes that add or grow "
                                                  "objects are rejected.",
                     METRIC_GAUGE, NULL, NULL},
    [STORE_HISTORY] = {"keelson_store_history_bytes", "Size of the history kept for watches, in bytes.",
                       METRIC_GAUGE, NULL, NULL},
    [STORE_LOG] = {"keelson_store_log_bytes", "Size of the write-ahead log on disk, in bytes.", METRIC_GAUGE, NULL, NULL},
    [STORE_FREE] = {"keelson_store_free_bytes", "Free space on the store's file system, in bytes.",
                    METRIC_GAUGE, NULL, NULL},
    [STORE_COMMITS] = {"keelson_store_commits_total", "Commands committed.", METRIC_COUNTER, NULL,
                       NULL},
    [STORE_SYNCS] = {"keelson_store_syncs_total", "Number of times the write-ahead log was synced to disk.",
                     METRIC_COUNTER, NULL, NULL},
    [STORE_REVISION] = {"keelson_store_revision", "Current revision of the store.", METRIC_GAUGE, NULL, NULL},
    [STORE_SEAL_KEY] = {"keelson_store_seal_key", "ID of the data key that encrypts this replica's data at rest.",
                        METRIC_GAUGE, NULL, NULL},
    [STORE_SEAL_GENERATION] = {"keelson_store_seal_generation", "Generation of the key encryption key that wraps "
                                                                "the data key.",
                               METRIC_GAUGE, NULL, NULL},
    [STORE_FULL] = {"keelson_store_disk_full", "1 while new objects are rejected because the disk is full.",
                    METRIC_GAUGE, NULL, NULL},
    [BACKUP_FAILED] = {"keelson_backup_failed", "1 if the last attempt to write (local) or upload (s3) a backup failed.",
                       METRIC_GAUGE, backup_labels, NULL},
    [BACKUP_TIME] = {"keelson_backup_last_success_timestamp_seconds",
                     "When the newest backup at that location was taken, in seconds since the epoch; 0 if there is none.",
                     METRIC_GAUGE, backup_labels, NULL},
    [ETCD_NO_SPACE] = {"keelson_store_etcd_no_space", "1 while the external etcd rejects writes for lack of space.",
                       METRIC_GAUGE, NULL, NULL},
    [ETCD_COMPACTION_FAILURES] = {"keelson_store_etcd_compaction_failures_total",
                                  "Compactions that the external etcd refused.", METRIC_COUNTER, NULL, NULL},
    [STORE_SEAL_MADE] = {"keelson_store_seal_made_seconds", "Creation time of the encryption key, in seconds since "
                                                            "the epoch.", METRIC_GAUGE,
                         NULL, NULL},
    [STARTED] = {"process_start_time_seconds", "Start time of the API server, in seconds since the epoch.",
                 METRIC_GAUGE, NULL, NULL},
    [BUILD] = {"kubernetes_build_info", "Version information in labels; the value is always 1.", METRIC_GAUGE,
               build_labels, NULL},
};

struct api_metrics {
    struct metrics *registry;
    struct metric *of[METRIC_COUNT];
    struct api_request_metrics requests;
    struct health_slis slis;
    int64_t started_ms; /* monotonic */
};

int api_metrics_new(struct api *api)
{
    struct api_metrics *m = mem_zalloc(sizeof *m);
    if (!m || metrics_new(&m->registry) < 0) {
        mem_free(m);
        return -E_NOMEM;
    }
    for (size_t i = 0; i < METRIC_COUNT; i++)
        m->of[i] = metrics_add(m->registry, &specs[i]);
    struct str build[] = {STR(KUBERNETES_VERSION "+keelson"), STR("1"), STR(KUBERNETES_MINOR), STR("linux")};
    metric_set(m->of[BUILD], build, 1);
    metric_set(m->of[STARTED], NULL, (double)(api_now_us(api) / 1000000));
    m->started_ms = loop_now_ms(api->loop);
    api->metrics = m;
    return 0;
}

int64_t api_metrics_started_us(struct api *api)
{
    return api_now_us(api) - (loop_now_ms(api->loop) - api->metrics->started_ms) * 1000;
}

void api_metrics_free(struct api *api)
{
    if (!api->metrics)
        return;
    metrics_free(api->metrics->registry);
    api_request_metrics_done(&api->metrics->requests);
    health_slis_done(&api->metrics->slis);
    mem_free(api->metrics);
    api->metrics = NULL;
}

struct health_slis *api_metrics_slis(struct api *api)
{
    return &api->metrics->slis;
}

struct metrics *api_metrics_registry(struct api *api)
{
    return api->metrics->registry;
}

/* ---- requests ---- */

void api_metrics_request(struct api_request *r)
{
    if (r->api && r->api->metrics)
        api_request_metrics_add(&r->api->metrics->requests, r);
}

void api_metrics_waited(struct api_request *r, int64_t duration_us)
{
    if (r->api->metrics && !r->ended)
        api_request_metrics_waited(&r->api->metrics->requests, r, duration_us);
}

void api_metrics_terminated(struct api_request *r, int status)
{
    if (r->api->metrics)
        api_request_metrics_terminated(&r->api->metrics->requests, r, status);
}

void api_metrics_apiservice_failed(struct api *api, const char *name, const char *reason)
{
    metric_add(api->metrics->of[APISERVICE_FAILURES], (struct str[]){str_of(name), str_of(reason)}, 1);
}

/* ---- admission and access ---- */

void api_metrics_webhook(struct api *api, const struct api_metrics_hook *h)
{
    char code[12];
    struct str type = h->mutating ? STR("admit") : STR("validating");
    struct str values[] = {str_of(h->name), str_of(h->operation),
                           h->rejected ? STR("true") : STR("false"), type};
    metric_observe(api->metrics->of[HOOK_DURATIONS], values,
                   (double)(api_now_us(api) - h->began_us) / 1e6);
    if (!h->rejected)
        return;
    STR_MUST_FORMAT(code, sizeof code, "%d", h->code);
    struct str refusal[] = {str_of(h->error_type), str_of(h->name), str_of(h->operation),
                            str_of(code), type};
    metric_add(api->metrics->of[HOOK_REFUSALS], refusal, 1);
}

void api_metrics_authentication(struct api *api, bool good)
{
    struct str result = good ? STR("success") : STR("failure");
    metric_add(api->metrics->of[AUTHENTICATIONS], &result, 1);
}

void api_metrics_authorization(struct api *api, bool allowed)
{
    struct str result = allowed ? STR("allowed") : STR("denied");
    metric_add(api->metrics->of[AUTHORIZATIONS], &result, 1);
}

/* ---- what is so now ---- */

/* One that was not checked yet has no condition, and no series. */
static bool take_apiservice(void *ctx, struct store_value *v)
{
    struct api_metrics *m = ctx;
    struct arena a CLEANUP_ARENA;
    struct json *o;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    if (json_parse(&a, store_value_bytes(v), NULL, &o, NULL) < 0)
        return true;
    const struct str name = json_path_str(o, "metadata.name");
    for (const struct json *c = json_first(json_path(o, "status.conditions")); c; c = c->next)
        if (str_is(json_path_str(c, "type"), "Available"))
            metric_set(m->of[APISERVICE_UNAVAILABLE], &name, !str_is(json_path_str(c, "status"), "True"));
    return true;
}

/* Keys are /GROUP/RESOURCE/..., in order: one walk counts all. */
struct count {
    struct api_metrics *m;
    struct str group, resource;
    double number;
};

static void take_count(struct count *c)
{
    char name[600];
    if (!c->resource.n)
        return;
    bool core = str_is(c->group, "core");
    if (str_format(name, sizeof name, STR_FMT "%s" STR_FMT, STR_ARG(c->resource), core ? "" : ".",
                   core ? 0 : (int)c->group.n, c->group.p))
        metric_set(c->m->of[OBJECTS], (struct str[]){str_of(name)}, c->number);
}

static bool count_object(void *ctx, struct store_value *v)
{
    struct count *c = ctx;
    struct str key = store_value_key(v), group, resource;
    key = str_make(key.p + 1, key.n - 1);
    if (!str_split(&key, '/', &group) || !str_split(&key, '/', &resource))
        return true;
    if (!str_eq(group, c->group) || !str_eq(resource, c->resource)) {
        take_count(c);
        c->group = group;
        c->resource = resource;
        c->number = 0;
    }
    c->number++;
    return true;
}

static void take_backup_status(struct api_metrics *m, struct str name, const char *location, const struct json *status)
{
    const struct str labels[] = {name, str_of(location)};
    metric_set(m->of[BACKUP_FAILED], labels, str_is(json_path_str(status, "phase"), "Failed"));
    metric_set(m->of[BACKUP_TIME], labels, (double)time_text_ms(json_path_str(status, "time"), 0) / 1000);
}

static bool take_backup(void *ctx, struct store_value *v)
{
    struct arena a CLEANUP_ARENA;
    struct json *o;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    if (json_parse(&a, store_value_bytes(v), NULL, &o, NULL) < 0)
        return true;
    take_backup_status(ctx, json_path_str(o, "metadata.name"), "local", json_get(o, "status"));
    if (json_path(o, "spec.s3"))
        take_backup_status(ctx, json_path_str(o, "metadata.name"), "s3", json_path(o, "status.s3"));
    return true;
}

static void take_store(struct api *api, struct api_metrics *m)
{
    struct store_stats s;
    struct store_snapshot *snap;
    struct count c = {.m = m, .group = STR(""), .resource = STR("")};
    store_stats(api->store, &s);
    metric_set(m->of[STORE_KEYS], NULL, (double)s.keys);
    metric_set(m->of[STORE_BYTES], NULL, (double)s.value_bytes);
    metric_set(m->of[STORE_USED], NULL, (double)s.used_bytes);
    metric_set(m->of[STORE_QUOTA], NULL, (double)s.quota_bytes);
    metric_set(m->of[STORE_HISTORY], NULL, (double)s.history_bytes);
    metric_set(m->of[STORE_LOG], NULL, (double)s.log_bytes);
    metric_set(m->of[STORE_FREE], NULL, (double)s.free_bytes);
    metric_set(m->of[STORE_COMMITS], NULL, (double)s.commits);
    metric_set(m->of[STORE_SYNCS], NULL, (double)s.syncs);
    metric_set(m->of[STORE_REVISION], NULL, (double)store_revision(api->store));
    metric_set(m->of[STORE_SEAL_KEY], NULL, s.seal_key);
    metric_set(m->of[STORE_SEAL_GENERATION], NULL, s.seal_generation);
    metric_set(m->of[STORE_SEAL_MADE], NULL, (double)s.seal_made_s);
    if (s.etcd.used) {
        metric_set(m->of[ETCD_NO_SPACE], NULL, s.etcd.full);
        metric_set(m->of[ETCD_COMPACTION_FAILURES], NULL, (double)s.etcd.compaction_failures);
    }
    metric_set(m->of[STORE_FULL], NULL, store_disk_full(api->store));
    metric_clear(m->of[BACKUP_FAILED]);
    metric_clear(m->of[BACKUP_TIME]);
    metric_clear(m->of[OBJECTS]);
    metric_clear(m->of[APISERVICE_UNAVAILABLE]);
    if (store_snapshot_take(api->store, &snap) < 0)
        return;
    store_snapshot_range(snap, STR("/"), STR("0"), count_object, &c);
    take_count(&c);
    store_snapshot_range(snap, STR("/machine.keelson.dev/backups/"), STR("/machine.keelson.dev/backups0"), take_backup, m);
    store_snapshot_range(snap, STR(APISERVICES "/"), STR(APISERVICES "0"), take_apiservice, m);
    store_snapshot_release(snap);
}

struct scrape {
    struct paced paced;
    struct api_request_metrics_cursor cursor;
};

static void scrape_step(struct api_request *r)
{
    struct scrape *s = r->state;
    struct paced *p = &s->paced;
    bool more = true;
    while (more && paced_has_time(p)) {
        const size_t before = buf_len(&p->out);
        more = api_request_metrics_write_next(&r->api->metrics->requests, &s->cursor, &p->out);
        p->cost += PACER_VISIT_COST + (buf_len(&p->out) - before) * PACER_PARSE_COST;
    }
    if (!more)
        paced_finish(p);
}

static void scrape_release(struct api_request *r)
{
    paced_done(r->paced);
}

void metrics_handle(struct api_request *r)
{
    struct api_metrics *m = r->api->metrics;
    if (!cstr_eq(r->url.verb, "get")) {
        fail_method(r);
        return;
    }
    struct scrape *s = r->state = arena_alloc(&r->arena, sizeof *s);
    if (!s) {
        fail_memory(r);
        return;
    }
    paced_init(&s->paced, r, scrape_step);
    r->on_cancel = scrape_release;
    take_store(r->api, m);
    flow_metrics_take(r->api);
    api_request_metrics_prune(&m->requests, r->api);
    s->cursor = api_request_metrics_begin(&m->requests, r, &s->paced.out);
    metrics_write(m->registry, &s->paced.out);
    if (s->paced.out.failed)
        fail_memory(r);
    else if (reply_head(r, 200, "text/plain; version=0.0.4; charset=utf-8", REPLY_LENGTH_LARGE))
        paced_start(r);
}
