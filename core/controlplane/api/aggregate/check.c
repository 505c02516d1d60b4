/*
 * Are they there: each server is asked for its discovery document, as upstream's availability
 * controller does, by the API server itself. What came of it is the condition Available of its
 * APIService, and what it serves goes into discovery here.
 */
#include "controlplane/api/aggregate/aggregate.h"
#include "controlplane/api/aggregate/resource_list.h"
#include "controlplane/api/local.h"
#include "controlplane/api/metrics.h"
#include "controlplane/api/object.h"
#include "controlplane/api/server.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/condition.h"
#include "lib/codec/time.h"

#include <stdio.h>

enum { FINE_MS = 10000, AGAIN_MS = 1000, PROBE_MS = 5000, STATUS_BYTES = 16384 };

/* ---- the condition ---- */

static void patched(void *ctx, const struct client_reply *r)
{
    (void)ctx;
    (void)r; /* it is looked at again soon */
}

static void write_condition(struct aggregate *g)
{
    struct api *api = aggregate_api(g);
    struct arena a CLEANUP_ARENA;
    char now[TIME_TEXT];
    arena_init(&a, LIMIT_REQUEST_ARENA);
    const struct json *object = object_load(api, &a, "apiregistration.k8s.io", "apiservices",
                                            STR(""), str_of(g->name), NULL);
    struct json *patch = json_new(&a, JSON_OBJECT), *status = json_object_at(&a, patch, "status");
    if (json_path(object, "status.conditions"))
        json_set(&a, status, "conditions", json_clone(&a, json_path(object, "status.conditions")));
    time_format(api_now_us(api), now);
    const struct condition_update update = {
        .type = "Available", .status = condition_status(g->available), .reason = g->reason,
        .message = g->message, .now = now};
    if (!object || !condition_set(&a, status, &update))
        return;
    const char *path =
        arena_printf(&a, "/apis/apiregistration.k8s.io/v1/apiservices/%s/status", g->name);
    struct client *client = aggregates_client(api);
    if (path && client && !a.failed)
        (void)!client_send_json(client, "PATCH", path, "application/merge-patch+json", patch,
                                patched, NULL);
}

static void conclude(struct aggregate *g, bool available, const char *reason, const char *message)
{
    if (g->available && !available)
        api_metrics_apiservice_failed(aggregate_api(g), g->name, reason);
    g->checked = true;
    g->available = available;
    g->current &= available;
    g->next_ms = loop_now_ms(aggregate_api(g)->loop) + (available ? FINE_MS : AGAIN_MS);
    str_shorten_format(g->reason, sizeof g->reason, "%s", reason);
    str_shorten_format(g->message, sizeof g->message, "%s", message);
    aggregate_report_unavailable(g, available ? NULL : reason);
    openapi_fetch_due(g);
    write_condition(g);
}

/* ---- what it serves ---- */

/* Keeps what was there when the document is no good. */
static void take_document(struct aggregate *g, const struct url_result *result)
{
    const struct schema_group_version gv = {g->group, g->version};
    struct buf fresh;
    struct err err = {0};
    buf_init(&fresh, 2 * (size_t)AGGREGATE_DOCUMENT_BYTES);
    g->current = result->rc == 0 && resource_list_convert(result->body, gv, &fresh, &err) == 0;
    buf_done(g->current ? &g->resources : &fresh);
    if (g->current)
        g->resources = fresh;
    aggregate_report(g, AGGREGATE_DISCOVERY, g->current ? NULL : result->rc < 0 ? result->message : err.text);
}

/* ---- the question ---- */

static void fail(struct aggregate *g, const char *why)
{
    char text[AGGREGATE_TEXT];
    str_shorten_format(text, sizeof text,
                       "failing or missing response from https://" STR_FMT "." STR_FMT
                       ".svc:%lld/apis/%s/%s: %.300s",
                       STR_ARG(g->service), STR_ARG(g->ns), (long long)g->port, g->group, g->version, why);
    conclude(g, false, "FailedDiscoveryCheck", text);
}

static void on_end(void *ctx, const struct url_result *result)
{
    struct aggregate *g = ctx;
    char why[120];
    g->probe = NULL;
    if (result->rc < 0 && result->rc != -E_TOO_LARGE) {
        fail(g, result->message);
    } else if (result->status / 100 != 2) {
        snprintf(why, sizeof why, "bad status from the server: %d", result->status);
        fail(g, why);
    } else {
        take_document(g, result);
        conclude(g, true, "Passed", "all checks passed");
    }
}

static void ask(struct aggregate *g)
{
    char target[700];
    struct err err = {0};
    STR_MUST_FORMAT(target, sizeof target, "/apis/%s/%s", g->group, g->version);
    const struct url_request_options o = {
        .target = target, .deadline_ms = PROBE_MS, .max_body_bytes = AGGREGATE_DOCUMENT_BYTES, .end = on_end, .ctx = g};
    if (outbound_get(g, "", o, &g->probe, &err) < 0)
        fail(g, err.text);
}

void check_due(struct aggregate *g, int64_t now_ms)
{
    struct arena a CLEANUP_ARENA;
    struct endpoint at;
    const char *reason;
    struct err err = {0};
    arena_init(&a, LIMIT_REQUEST_ARENA);
    if (g->probe || now_ms < g->next_ms ||
        (!buf_len(&aggregate_api(g)->proxy_cert_pem) && !aggregate_api(g)->envtest))
        return;
    if (aggregate_place(g, &a, &at, &reason, &err) < 0)
        conclude(g, false, reason, err.text);
    else
        ask(g);
}
