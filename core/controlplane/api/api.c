/* Creation of the server, and dispatch of requests. See request.h. */
#include <stdio.h>

#include "controlplane/api/metrics.h"
#include "controlplane/api/about/component.h"
#include "controlplane/api/about/health_report.h"
#include "controlplane/api/about/problem_reports.h"
#include "controlplane/api/admission/webhook/webhook.h"
#include "controlplane/api/admission/pod_security/configuration.h"
#include "controlplane/api/admission/quota_flight.h"
#include "controlplane/api/admission/system_writes.h"
#include "controlplane/api/conversion/conversion.h"
#include "controlplane/api/aggregate/aggregate.h"
#include "controlplane/api/aggregate/path.h"
#include "controlplane/api/audit/audit.h"
#include "controlplane/api/audit/backends.h"
#include "controlplane/api/machine/machine.h"
#include "controlplane/api/machine/namespace_restore.h"
#include "controlplane/api/machine/node_configuration.h"
#include "controlplane/api/machine/power.h"
#include "controlplane/api/machine/quorum.h"
#include "controlplane/api/auth/auth.h"
#include "controlplane/api/auth/console_login.h"
#include "controlplane/api/auth/signing/key_registry.h"
#include "controlplane/api/auth/recovery.h"
#include "controlplane/api/auth/revocations.h"
#include "controlplane/api/auth/issuer.h"
#include "controlplane/api/auth/signing/token_usage.h"
#include "controlplane/api/auth/webhook/webhooks.h"
#include "controlplane/api/metrics/handlers.h"
#include "controlplane/api/envtest.h"
#include "controlplane/api/flow/flow.h"
#include "controlplane/api/local.h"
#include "controlplane/api/object.h"
#include "controlplane/api/problems.h"
#include "controlplane/api/redaction.h"
#include "controlplane/api/reply.h"
#include "controlplane/api/request.h"
#include "controlplane/api/default_objects.h"
#include "controlplane/api/server.h"
#include "controlplane/api/status.h"
#include "controlplane/api/metrics/usage.h"
#include "controlplane/api/verbs/list_items.h"
#include "controlplane/api/verbs/node_pods.h"
#include "controlplane/api/write.h"
#include "lib/base/assert.h"
#include "lib/base/mem_cache.h"
#include "lib/base/str_buffer.h"
#include "kube/machine_api/node_certificates.h"
#include "lib/codec/time.h"
#include "kube/machine_api/endpoint_address.h"
#include "controlplane/store/format.h"
#include "kube/schema/protobuf/protobuf.h"

enum {
    TICK_MS = 1000,
    MANAGED_MEMO_MS = 10 * 1000, /* then it and other caches are emptied, so that an idle server holds little */
    REQUEST_MOST_MS = 60 * 1000, /* upstream's request-timeout */
};

static void on_tick(void *ctx)
{
    struct api *api = ctx;
    snapshots_expire(api, false);
    list_items_expire(api, false);
    if (loop_now_ms(api->loop) >= api->managed_memo_until_ms) {
        managed_memo_clear(&api->managed_memo);
        frames_free(api);
        auth_webhooks_expire(api->auth_webhooks, loop_now_ms(api->loop));
        api->managed_memo_until_ms = loop_now_ms(api->loop) + MANAGED_MEMO_MS;
    }
    mem_cache_trim(); /* concurrent writes reuse their arenas instead of mapping new pages */
    watch_tick(api);
    pacer_tick(&api->pacer);
    aggregates_tick(api);
    flow_tick(api);
    expiry_tick(api);
    key_registry_tick(api->signing_keys);
    crd_cleanup_tick(api);
    revocations_tick(api);
    access_recovery_tick(api);
    console_login_tick(api);
    system_writes_tick(api);
    audit_tick(api);
    api_problems_tick(api);
    problem_reports_tick(api);
    loop_timer_set(api->loop, &api->watch_timer, TICK_MS);
}

/* Where who joins reaches the API. */
static char *endpoint_of(const struct api_options *o)
{
    char text[300];
    bool six = o->node_addr && strchr(o->node_addr, ':');
    if (o->endpoint && o->endpoint[0])
        return mem_strdup(o->endpoint);
    STR_MUST_FORMAT(text, sizeof text, "%s%s%s:%u", six ? "[" : "", o->node_addr ? o->node_addr : "", six ? "]" : "", (unsigned)o->port);
    return mem_strdup(text);
}

int api_new(const struct api_options *o, struct api **ret_api, struct err *err)
{
    if (store_format_check(o->store, err) < 0)
        return -E_UNSUPPORTED;
    struct api *api = mem_zalloc(sizeof *api);
    uint64_t seed;
    if (!api)
        return err_set(err, E_NOMEM, "out of memory");
    api->loop = o->loop;
    api->store = o->store;
    api->port = o->port;
    api->http = o->http;
    api->sign = o->sign;
    api->sign_ctx = o->ctx;
    api->backups = o->backups;
    api->replicas = o->replicas;
    api->zones = o->zones;
    api->dual_stack = o->dual_stack;
    api->web_console = o->web_console;
    api->console_swept_ms = loop_now_ms(o->loop);
    api->prices = o->prices;
    api->envtest = o->envtest;
    api->disabled = o->disabled;
    api->configuration_rules = o->configuration_rules;
    api->pod_security_minor = (unsigned)json_path_i64(o->settings, "pod_security_minor_version", 0);
    api->pod_security = pod_security_configuration(json_get(o->settings, "pod_security"));
    list_init(&api->measuring);
    list_init(&api->requests);
    list_init(&api->guarded);
    list_init(&api->snapshots);
    api_pools_init(api);
    pacer_init(&api->pacer, api->loop);
    large_writes_init(api);
    loop_timer_init(&api->watch_timer, on_tick, api);
    crypto_random(&seed, sizeof seed);
    prng_init(&api->prng, seed);
    buf_init(&api->proxy_ca_pem, 64 * 1024);
    buf_init(&api->proxy_cert_pem, 64 * 1024);
    buf_init(&api->proxy_key_pem, 64 * 1024);
    api->node_name = mem_strdup(o->node_name ? o->node_name : "");
    api->node_addr = mem_strdup(o->node_addr ? o->node_addr : "");
    api->endpoint = endpoint_of(o);
    api->ca_pem = mem_strndup(o->ca_pem.p ? o->ca_pem.p : "", o->ca_pem.n);
    api->cluster = o->cluster ? *o->cluster : cluster_net_default;
    api->settings = o->settings;
    int rc = api->node_name && api->node_addr && api->endpoint && api->ca_pem ? api_problems_new(api) : -E_NOMEM;
    if (rc < 0)
        err_set(err, E_NOMEM, "out of memory");
    else
        rc = auth_new(api, o, err);
    if (rc == 0 && ((rc = crds_new(api)) < 0 || (rc = crd_cleanup_new(api)) < 0 ||
                    (rc = hooks_new(api)) < 0 || (rc = conversions_new(api)) < 0 || (rc = api_metrics_new(api)) < 0 ||
                    (rc = aggregates_new(api)) < 0 || (rc = revocations_new(api)) < 0 ||
                    (rc = flow_new(api)) < 0))
        err_set(err, E_NOMEM, "out of memory");
    if (rc < 0) {
        api_free(api);
        return rc;
    }
    loop_timer_set(api->loop, &api->watch_timer, TICK_MS);
    *ret_api = api;
    return 0;
}

void api_free(struct api *api)
{
    if (!api)
        return;
    struct api_request *r, *next;
    api_bootstrap_stop(api);
    token_usage_free(api);
    crd_cleanup_free(api);
    LIST_EACH_SAFE(r, next, &api->requests, link)
    request_gone(r);
    LIST_EACH_SAFE(r, next, &api->guarded, link)
    request_gone(r);
    usage_free(api);
    loop_timer_cancel(api->loop, &api->watch_timer);
    snapshots_expire(api, true);
    list_items_expire(api, true);
    managed_memo_clear(&api->managed_memo);
    frames_free(api);
    pacer_done(&api->pacer);
    large_writes_done(api);
    node_pods_free(api);
    expiry_free(api->expiry);
    quota_flights_free(api);
    aggregates_free(api);
    crds_free(api);
    conversions_free(api);
    hooks_free(api);
    buf_done(&api->proxy_ca_pem);
    buf_done(&api->proxy_cert_pem);
    buf_done(&api->proxy_key_pem);
    flow_free(api);
    audit_free(api);
    api_metrics_free(api);
    system_writes_free(api);
    revocations_free(api);
    access_recovery_free(api);
    auth_free(api);
    api_pools_done(api);
    problem_reports_free(api);
    api_problems_free(api);
    mem_free(api->node_name);
    mem_free(api->node_addr);
    mem_free(api->endpoint);
    mem_free(api->ca_pem);
    mem_free(api);
}

int api_set_trust(struct api *api, struct str trust_pem)
{
    char *copy = mem_strndup(trust_pem.p, trust_pem.n);
    if (!copy)
        return -E_NOMEM;
    mem_free(api->ca_pem);
    api->ca_pem = copy;
    return 0;
}

void api_proxy_identity(struct api *api, struct str cert_pem, struct str key_pem, struct str ca_pem)
{
    api->proxy_identity++;
    buf_clear(&api->proxy_cert_pem);
    buf_clear(&api->proxy_key_pem);
    buf_clear(&api->proxy_ca_pem);
    buf_append_str(&api->proxy_cert_pem, cert_pem);
    buf_append_str(&api->proxy_key_pem, key_pem);
    buf_append_str(&api->proxy_ca_pem, ca_pem);
    defaults_changed(api);
}

int64_t api_now_us(struct api *api)
{
    return loop_realtime_ns(api->loop) / 1000;
}

/* ---- dispatch ---- */

static struct str *header_field(struct api_request *r, struct str name)
{
    return str_is(name, "accept")          ? &r->accept_header
           : str_is(name, "content-type")  ? &r->content_type
           : str_is(name, "if-none-match") ? &r->if_none_match
           : str_is(name, "user-agent")    ? &r->user_agent
           : str_is(name, "audit-id")      ? &r->audit_header
           : str_is(name, "origin")        ? &r->origin
           : str_is(name, "host")          ? &r->host
                                           : NULL;
}

/* Of a repeated header the first one counts, as upstream. */
static void read_headers(struct api_request *r, const struct api_call *call)
{
    r->headers = arena_alloc(&r->arena, (call->header_count + 1) * sizeof *r->headers);
    for (size_t i = 0; r->headers && i < call->header_count; i++) {
        struct api_header *h = &r->headers[r->header_count++];
        *h = (struct api_header){arena_str(&r->arena, call->headers[i].name), arena_str(&r->arena, call->headers[i].value)};
        struct str *field = header_field(r, h->name);
        if (field && !field->p)
            *field = h->value;
        else if (str_starts(h->name, STR("impersonate-")))
            auth_read_impersonation(r, h);
    }
}

static unsigned verb_bit(const char *verb)
{
    for (unsigned bit = SCHEMA_CREATE; bit <= SCHEMA_CONNECT; bit <<= 1)
        if (cstr_eq(schema_verb_name(bit), verb))
            return bit;
    return 0;
}

/* Does the path answer to this verb? Connect subresources take any method. Across all namespaces
 * objects can only be listed and watched: a write there would touch those of every namespace, or make
 * one that no path names. */
static bool verb_served(const struct api_request *r)
{
    unsigned verbs = schema_resource_verbs(r->resource);
    if (schema_resource_namespaced(r->resource) && !r->url.ns.n && !cstr_eq(r->url.verb, "list") &&
        !cstr_eq(r->url.verb, "watch"))
        return false;
    if (verbs & SCHEMA_CONNECT)
        return true;
    if (cstr_eq(r->url.verb, "watch"))
        return (verbs & SCHEMA_WATCH) != 0;
    return (verbs & verb_bit(r->url.verb)) != 0;
}

static bool find_resource(struct api_request *r)
{
    const struct url *u = &r->url;
    const char *name = u->subresource.n
                           ? arena_join(&r->arena, (struct str[]){u->resource, STR("/"), u->subresource}, 3).p
                           : arena_strndup(&r->arena, u->resource.p, u->resource.n);
    r->resource = name ? schema_resource_find(u->group, u->version, str_of(name)) : NULL;
    if (r->resource && r->api->envtest && !api_local_sent(r) &&
        !api_serves_version(r->api, schema_resource_group(r->resource), schema_resource_version(r->resource)))
        r->resource = NULL;
    if (!r->resource)
        crd_find_resource(r);
    if (!r->resource)
        return false;
    bool namespaced = schema_resource_namespaced(r->resource);
    if (!namespaced && u->ns.n) {
        /* "namespaces/x" is itself; a namespace before a cluster resource names nothing. */
        if (!str_is(u->resource, "namespaces"))
            return false;
        r->url.ns = STR("");
    }
    /* Without a namespace there is no single object of a namespaced kind, and what clients defined
     * can only be read. */
    bool reads = cstr_eq(u->verb, "list") || cstr_eq(u->verb, "watch");
    if (namespaced && !u->ns.n && (u->name.n || (r->crd && !reads)))
        return false;
    r->kind = kind_find(r->resource);
    return true;
}

static void dispatch_verb(struct api_request *r)
{
    const char *verb = r->url.verb;
    const char *sub = schema_resource_subresource(r->resource);
    if (machine_handle(r))
        return;
    if (resource_connects(r->resource))
        connect_handle(r);
    else if (!r->crd && cstr_eq(schema_resource_group(r->resource), "metrics.k8s.io"))
        connect_metrics(r);
    else if (reviews_owns(r->resource))
        reviews_handle(r);
    else if (cstr_eq(schema_resource_name(r->resource), "componentstatuses"))
        component_status_handle(r);
    else if (cstr_eq(sub, "binding") || cstr_eq(sub, "eviction") || cstr_eq(sub, "scale") ||
             cstr_eq(sub, "token") || cstr_eq(schema_resource_name(r->resource), "bindings"))
        subresource_handle(r);
    else if (cstr_eq(verb, "get"))
        rest_get(r);
    else if (cstr_eq(verb, "list"))
        rest_list(r);
    else if (cstr_eq(verb, "watch"))
        rest_watch(r);
    else if (cstr_eq(verb, "delete"))
        rest_delete(r);
    else if (cstr_eq(verb, "deletecollection"))
        rest_delete_collection(r);
    else
        rest_write(r);
}

/* As upstream warns about them, whatever the verb. */
static void warn_deprecated(struct api_request *r)
{
    static const struct {
        const char *group, *plural, *warning;
    } old[] = {
        {"", "endpoints",
         "v1 Endpoints is deprecated in v1.33+; use discovery.k8s.io/v1 EndpointSlice"},
        {"", "componentstatuses", "v1 ComponentStatus is deprecated in v1.19+"},
    };
    for (size_t i = 0; i < sizeof old / sizeof old[0]; i++)
        if (cstr_eq(schema_resource_plural(r->resource), old[i].plural) &&
            cstr_eq(schema_resource_group(r->resource), old[i].group))
            request_warn(r, "%s", old[i].warning);
}

static void dispatch_resource(struct api_request *r)
{
    if (redaction_decide(r) != 0 || auth_wait(r, dispatch_resource) != 0)
        return;
    warn_deprecated(r);
    if (r->url.query.dropped)
        request_warn(r, URL_QUERY_DROPPED ", and is ignored");
    r->path_warnings = r->warning_count;
    if (!verb_served(r) ||
        (cstr_eq(r->url.verb, "create") && r->url.name.n && !r->url.subresource.n) ||
        ((cstr_eq(r->url.verb, "update") || cstr_eq(r->url.verb, "patch")) && !r->url.name.n)) {
        fail_method(r);
        return;
    }
    bool reads = cstr_eq(r->url.verb, "get") || cstr_eq(r->url.verb, "list") || cstr_eq(r->url.verb, "watch");
    if (!reads && !resource_connects(r->resource) && options_check_query(r) != 0)
        return;
    if (cstr_eq(r->url.verb, "watch") && api_pool_take_stream(r, API_POOL_WATCHES) != 0)
        return;
    if (accept_check_table(r) == 0 && large_write_check_memory(r) == 0)
        large_write_schedule(r, dispatch_verb);
}

/* Streams last as long as they like. nonzero: answered. */
static int check_timeout(struct api_request *r)
{
    struct str text = url_param(&r->url, "timeout");
    struct err err = {0};
    int64_t ns;
    if (cstr_eq(r->url.verb, "watch") || resource_connects(r->resource) ||
        (r->url.aggregated && aggregate_path_is_long_running(&r->url)))
        return 0;
    r->timeout_ms = REQUEST_MOST_MS;
    if (!text.n)
        return 0;
    if (duration_parse(text, &ns, &err) < 0)
        return fail_bad_request(r, "invalid timeout specified in the request URL - %s", err.text);
    if (ns > 0 && ns / 1000000 < REQUEST_MOST_MS)
        r->timeout_ms = ns < 1000000 ? 1 : ns / 1000000;
    return 0;
}

/* Nodes of release 0.1.0, whose user agents have no version, would use the defaults regardless. The
 * message fits a line of their console. */
static int refuse_old_node(struct api_request *r)
{
    if (!(str_is(r->user_agent, "keelson-join") || str_is(r->user_agent, "keelson-node")) ||
        cluster_net_equal(&r->api->cluster, &cluster_net_default))
        return 0;
    return fail_bad_request(r, "release 0.1.0 cannot use this cluster's CIDRs, domain and NodePort range: upgrade this node");
}

/* Without authorization: nodes take a 403 for the response of release 0.1.0. */
static void serve_cluster_net(struct api_request *r)
{
    CLEANUP_BUF struct buf text;
    buf_init(&text, 4096);
    cluster_net_write(&r->api->cluster, &text);
    if (!cstr_eq(r->url.verb, "get"))
        fail_method(r);
    else if (text.failed)
        fail_memory(r);
    else
        reply_bytes(r, 200, "application/json", buf_str(&text));
}

/* It has no values, and says no more than the manual. */
static void serve_configuration_keys(struct api_request *r)
{
    const struct json *keys = r->api->configuration_rules->describe(&r->arena);
    if (r->arena.failed)
        fail_memory(r);
    else
        reply_tree(r, 200, keys);
}

static bool is_health_check(const struct api_request *r)
{
    const struct str path = r->url.path;
    return str_starts(path, STR("/healthz")) || str_starts(path, STR("/livez")) || str_starts(path, STR("/readyz"));
}

/* Once it is its turn, and the store is as new as any answer so far. */
static void dispatch_current(struct api_request *r)
{
    const bool aggregated = aggregate_requested(r);
    if (!accept_parse(r, r->kind != NULL) && !aggregated && !component_requested(r)) {
        r->accept = (struct accept){MEDIA_JSON, FORM_OBJECT, false, STR(""), STR("")};
        fail_status(
            r, 406, "NotAcceptable", NULL,
            "only the following media types are accepted: application/json, application/yaml%s",
            protobuf_supports(schema_resource_type(r->resource)) ? ", application/vnd.kubernetes.protobuf" : "");
        return;
    }
    if (!r->url.is_resource && !api_serves_path(r->api, r->url.path)) {
        if (auth_authorize(r, dispatch_current) == 0)
            fail_no_route(r);
        return;
    }
    if (access_recovery_requested(r)) {
        access_recovery_serve(r);
        return;
    }
    if (revocations_check(r) != 0 || console_login_check(r) != 0) /* again: this replica may have been behind */
        return;
    if (refuse_old_node(r) != 0)
        return;
    if (console_login_handle(r)) {
        if (r->oidc_wait) /* an anonymous caller must not hold a seat while the issuer is slow */
            flow_begun(r);
        return;
    }
    if (str_is(r->url.path, CLUSTER_NET_PATH) && user_in(&r->user, "system:authenticated")) {
        serve_cluster_net(r);
        return;
    }
    if (str_is(r->url.path, "/configuration-keys") && r->api->configuration_rules &&
        user_in(&r->user, "system:authenticated")) {
        serve_configuration_keys(r);
        return;
    }
    int rc = auth_authorize(r, dispatch_current);
    if (rc == REQUEST_WAITS)
        return;
    api_metrics_authorization(r->api, rc == 0);
    if (rc != 0)
        return;
    if (aggregated) {
        aggregate_forward(r);
        if (aggregate_path_is_long_running(&r->url))
            flow_begun(r);
        return;
    }
    if (r->url.is_resource) {
        if (r->kind)
            dispatch_resource(r);
        else if (r->url.aggregated != aggregate_owns_target(r)) /* a 404 would say that the object is gone */
            fail_code(r, -E_UNAVAILABLE, "the APIService has changed while the request waited: try again");
        else
            fail_no_route(r);
        return;
    }
    if (is_health_check(r)) {
        health_handle(r);
        return;
    }
    if (audit_log_handle(r))
        return;
    if (str_is(r->url.path, TRUST_BUNDLE_PATH)) {
        reply_bytes(r, 200, "application/x-pem-file", str_of(r->api->ca_pem));
        return;
    }
    if (str_is(r->url.path, "/problems")) {
        problem_reports_serve(r);
        return;
    }
    if (str_is(r->url.path, HEALTH_REPORT_PATH) || str_is(r->url.path, HEALTH_METRICS_PATH)) {
        health_report_serve(r);
        return;
    }
    if (namespace_restore_handle(r))
        return;
    if (component_requested(r)) {
        component_serve(r);
        return;
    }
    if (str_is(r->url.path, "/metrics")) {
        metrics_handle(r);
        return;
    }
    if (str_is(r->url.path, "/metrics/state")) {
        serve_state_metrics(r);
        return;
    }
    if (str_is(r->url.path, "/metrics/costs")) {
        serve_costs(r);
        return;
    }
    if (!issuer_handle(r) && !discovery_handle(r))
        fail_no_route(r);
}

static void dispatch_without_quorum(struct api_request *r)
{
    if (!power_refuses_caller(r))
        dispatch_current(r);
}

static void on_current(void *ctx, int rc)
{
    struct api_request *r = ctx;
    ASSERT(r->in_store);
    request_enter(r);
    r->in_store = false;
    if (!r->ended && !r->resource && r->url.is_resource && !r->url.extra_segments && !r->url.aggregated)
        find_resource(r); /* this replica may have lacked its CRD until now */
    if (r->ended)
        write_done(r);
    else if (rc < 0 && power_takes_without_quorum(r, rc))
        dispatch_without_quorum(r);
    else if (rc == -E_UNAVAILABLE)
        quorum_fail(r);
    else if (rc < 0) /* nothing was done yet */
        fail_code(r, -E_BUSY, "timed out waiting for the store replicas");
    else
        dispatch_current(r);
    request_leave(r);
}

/* Whether the request could pass only because this member has restarted. */
static bool awaits_replay(const struct api_request *r)
{
    return revocations_are_replaying(r->api) && !is_health_check(r) && !quorum_is_recovery(r);
}

static void on_caught_up(void *ctx, int rc)
{
    struct api_request *r = ctx;
    r->in_store = false;
    if (!r->on_caught_up)
        return;
    request_enter(r);
    if (!r->ended && rc < 0 && awaits_replay(r)) {
        if (!power_takes_without_quorum(r, rc) || !power_refuses_caller(r))
            quorum_fail(r);
    } else if (!r->ended) { /* without a quorum, what this replica has must do */
        r->on_caught_up(r);
    }
    request_leave(r);
}

int request_catch_up(struct api_request *r, void (*resume)(struct api_request *r))
{
    if (r->caught_up || store_current(r->api->store))
        return 0;
    r->caught_up = r->in_store = true;
    if (store_read(r->api->store, on_caught_up, r) < 0)
        r->in_store = false;
    if (!r->in_store)
        return 0;
    r->on_caught_up = resume;
    return REQUEST_WAITS;
}

/* What is read here was perhaps written by way of another replica: with several of them the store
 * must first be as new as anything acknowledged before this request. A client that names revision 0
 * takes what is there, unless that is older than before a restart. */
static void dispatch_admitted(struct api_request *r)
{
    struct store *store = r->api->store;
    const bool stored = r->url.is_resource || str_is(r->url.path, TRUST_BUNDLE_PATH);
    if (!stored || (str_is(url_param(&r->url, "resourceVersion"), "0") && !awaits_replay(r)) ||
        quorum_is_recovery(r) || store_current(store)) {
        dispatch_current(r);
        return;
    }
    r->in_store = true;
    int rc = store_read(store, on_current, r);
    if (rc < 0) {
        r->in_store = false;
        if (rc == -E_UNAVAILABLE)
            quorum_fail(r);
        else
            fail_code(r, rc, NULL);
    }
}

static void dispatch_authenticated(struct api_request *r)
{
    if (auth_impersonate(r, dispatch_authenticated) != 0)
        return;
    if (r->as)
        api_pools_identify(r);
    if (large_write_check_memory(r) != 0)
        return;
    if (flow_admit(r, dispatch_admitted) == 0)
        dispatch_admitted(r);
}

static void authenticate_again(struct api_request *r);

/* Only a bearer token makes a request wait, so nothing else of the peer is needed afterwards. */
static void keep_peer(struct api_request *r, const struct api_peer *peer)
{
    if (r->peer || !(r->peer = arena_zalloc(&r->arena, sizeof *r->peer)))
        return;
    r->peer->authorization = arena_strdup(&r->arena, peer->authorization);
    r->peer->address = peer->address ? arena_strdup(&r->arena, peer->address) : NULL;
}

static void authenticate(struct api_request *r, const struct api_peer *peer)
{
    const bool by_token = peer->authorization && !peer->has_cert;
    int rc = by_token && awaits_replay(r) ? request_catch_up(r, authenticate_again) : 0;
    if (rc == 0)
        rc = auth_authenticate(r, peer, authenticate_again);
    if (rc == REQUEST_WAITS) {
        keep_peer(r, peer);
        if (r->arena.failed)
            fail_memory(r);
        return;
    }
    api_metrics_authentication(r->api, rc == 0);
    if (rc != 0) {
        audit_unauthenticated(r, peer);
        return;
    }
    if (peer->has_cert || peer->authorization)
        node_configuration_count_request(r->api, &r->source);
    api_pools_identify(r);
    audit_begin(r, peer);
    dispatch_authenticated(r);
}

static void authenticate_again(struct api_request *r)
{
    authenticate(r, r->peer);
}

static void set_connection(struct api_request *r, const struct api_peer *peer)
{
    struct net_addr a;
    if (!peer->address || net_addr_parse(str_of(peer->address), true, &a) < 0)
        return;
    r->source = net_addr_unmapped(&a);
    r->connected_ms = peer->connected_ms;
}

/* Only a path that url_parse accepts can name a resource of this server. */
static int read_target(struct api_request *r, struct str target, struct err *err)
{
    const int rc = url_parse(&r->arena, r->method, target, &r->url, err);
    if (rc == 0 && r->url.is_resource && !r->url.extra_segments)
        find_resource(r);
    if (!aggregate_owns_target(r))
        return rc;
    return aggregate_path_parse(&r->arena, r->method, r->url.target, &r->url, err);
}

static void dispatch(struct api_request *r, const struct api_peer *peer)
{
    set_connection(r, peer);
    if (check_timeout(r) == 0)
        authenticate(r, peer);
}

static bool copy_body(struct api_request *r, const struct api_call *call)
{
    if (!call->body.n)
        return true;
    r->body = arena_str(&r->arena, call->body);
    return r->body.p != NULL;
}

int api_handle(struct api *api, const struct api_call *call, const struct api_reply_ops *ops,
               void *ctx, struct api_request **ret_request)
{
    struct api_request *r = request_new(api, ops, ctx);
    struct err err = {0};
    if (!r)
        return -E_NOMEM;
    r->needs_leader = call->needs_leader;
    r->holder = holder_of_endpoint(str_of(call->peer.address));
    r->method = arena_strdup(&r->arena, call->method);
    read_headers(r, call);
    if (r->arena.failed || call->body.n > LIMIT_BODY_BYTES || !copy_body(r, call)) {
        if (call->body.n > LIMIT_BODY_BYTES)
            fail_status(r, 413, "RequestEntityTooLarge", NULL,
                        "Request entity too large: limit is %d", (int)LIMIT_BODY_BYTES);
        else
            fail_memory(r);
    } else {
        int rc = read_target(r, call->target, &err);
        if (rc < 0)
            fail_code(r, rc, err.text);
        else
            dispatch(r, &call->peer);
    }
    *ret_request = r->ended && !r->guarded ? NULL : r;
    if (!r->ended && r->timeout_ms)
        loop_timer_set(api->loop, &r->deadline, r->timeout_ms);
    request_leave(r);
    return 0;
}
