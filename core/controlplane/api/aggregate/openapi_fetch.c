/*
 * Finds out which OpenAPI documents an available server has: first its v3 index, then its v2
 * document. After a failure, the earlier result stays. A 404 is no failure.
 */
#include "controlplane/api/aggregate/aggregate.h"
#include "controlplane/api/aggregate/swagger.h"
#include "controlplane/api/server.h"

enum { REFRESH_MS = 60 * 1000, FETCH_MS = 30 * 1000 };

static void on_v2_head(void *ctx, const struct http_head *head, const struct url_result *result)
{
    struct aggregate *g = ctx;
    if (result->status != 304 &&
        !str_copy(g->openapi.etag, sizeof g->openapi.etag, http_header_get(head, "etag")))
        g->openapi.etag[0] = 0;
}

static void on_v2(void *ctx, const struct url_result *result)
{
    struct aggregate *g = ctx;
    struct swagger *fetched = NULL;
    struct err err = {0};
    const char *failure = NULL;
    g->openapi.request = NULL;
    if (result->rc < 0 ||
        (result->status != 200 && result->status != 304 && result->status != 404)) {
        failure = result->message;
    } else if (result->status == 200 &&
               swagger_new(result->body, (struct schema_group_version){g->group, g->version},
                           &fetched, &err) < 0) {
        failure = err.text;
    } else if (result->status != 304) {
        swagger_unref(g->openapi.v2);
        g->openapi.v2 = fetched;
    }
    if (failure)
        g->openapi.etag[0] = 0;
    aggregate_report(g, AGGREGATE_OPENAPI_V2, failure);
}

static void fetch(struct aggregate *g, enum aggregate_document document,
                  struct url_request_options o)
{
    struct err err = {0};
    o.deadline_ms = FETCH_MS;
    o.max_body_bytes = SWAGGER_BYTES;
    o.ctx = g;
    if (outbound_get(g, document == AGGREGATE_OPENAPI_V2 ? g->openapi.etag : "", o,
                     &g->openapi.request, &err) < 0)
        aggregate_report(g, document, err.text);
}

static void on_v3_index(void *ctx, const struct url_result *result)
{
    CLEANUP_ARENA struct arena a = {.cap_bytes = LIMIT_REQUEST_ARENA};
    struct aggregate *g = ctx;
    struct json *index = NULL;
    struct err err = {0};
    const char *failure = NULL;
    g->openapi.request = NULL;
    if (result->rc < 0 || (result->status != 200 && result->status != 404))
        failure = result->message;
    else if (result->status == 200 && json_parse(&a, result->body, NULL, &index, &err) < 0)
        failure = err.text;
    else
        g->openapi.has_v3 =
            json_get_str(json_get(index, "paths"),
                         str_of(arena_printf(&a, "apis/%s/%s", g->group, g->version))) != NULL;
    aggregate_report(g, AGGREGATE_OPENAPI_V3, failure);
    fetch(
        g, AGGREGATE_OPENAPI_V2,
        (struct url_request_options){.target = "/openapi/v2", .on_head = on_v2_head, .end = on_v2});
}

void openapi_fetch_due(struct aggregate *g)
{
    const int64_t now_ms = loop_now_ms(aggregate_api(g)->loop);
    if (!g->available)
        g->openapi.next_ms = 0;
    if (!g->available || g->openapi.request || now_ms < g->openapi.next_ms)
        return;
    g->openapi.next_ms = now_ms + REFRESH_MS;
    fetch(g, AGGREGATE_OPENAPI_V3,
          (struct url_request_options){.target = "/openapi/v3", .end = on_v3_index});
}
