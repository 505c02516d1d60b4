/*
 * Delegated authentication (TokenReview) and authorization (SubjectAccessReview) of kubelet
 * clients.
 */
#include "lib/base/limits.h"
#include "node/kubelet/context.h"
#include "node/kubelet/server/server_int.h"

static void refuse(void *request)
{
    request_fail(request, 429, "too many clients are waiting for authorization: try again");
}

static void query(struct request *q, const char *path, struct json *spec, client_reply_fn *reported)
{
    struct buf body CLEANUP_BUF = {0};
    buf_init(&body, LIMIT_BODY_BYTES);
    buf_puts(&body, "{\"spec\":");
    json_write(&body, spec);
    buf_puts(&body, "}");
    struct client_request r = {.method = "POST", .path = path, .body = buf_str(&body)};
    const struct holder_name holder = holder_of_address(http_request_peer(q->http));
    pool_slot_init(&q->slot, refuse, q);
    if (pool_slot_take(&q->server->reviews, holder.text, &q->slot) < 0)
        refuse(q);
    else if (body.failed || q->arena.failed ||
             client_do(q->server->node->client, &r, reported, q, &q->review) < 0)
        request_fail(q, 500, "out of memory");
}

/* NULL: the request has been answered. */
static struct json *response_of(struct request *q, const struct client_reply *r)
{
    struct json *review = NULL;
    q->review = NULL;
    pool_slot_release(&q->slot);
    if (r->rc == 0 && json_parse(&q->arena, r->body, NULL, &review, NULL) == 0)
        return review;
    request_fail(q, 503, "cannot reach the API server to authorize the request");
    return NULL;
}

static void query_for_access(struct request *q, struct json *user);

/* These were part of nodes/proxy before upstream split them off, and it still grants them. */
static bool proxy_grants(const char *subresource)
{
    return cstr_eq(subresource, "configz") || cstr_eq(subresource, "healthz") ||
           cstr_eq(subresource, "pods");
}

static void access_reported(void *ctx, const struct client_reply *r)
{
    struct request *q = ctx;
    const struct json *review = response_of(q, r);
    if (json_path_bool(review, "status.allowed", false)) {
        request_respond(q);
    } else if (review && proxy_grants(q->subresource)) {
        q->subresource = "proxy";
        query_for_access(q, json_get(review, "spec"));
    } else if (review) {
        request_fail(q, 403, "Forbidden (user=%.200s, verb=get, resource=nodes, subresource=%s)",
                     json_path_cstr(review, "spec.user"), request_subresource(q->path));
    }
}

static void query_for_access(struct request *q, struct json *user)
{
    struct json *what = json_object_at(&q->arena, user, "resourceAttributes");
    json_set_cstr(&q->arena, what, "verb", "get");
    json_set_cstr(&q->arena, what, "resource", "nodes");
    json_set_cstr(&q->arena, what, "subresource", q->subresource);
    json_set_cstr(&q->arena, what, "name", q->server->node->o.node_name);
    query(q, "/apis/authorization.k8s.io/v1/subjectaccessreviews", user, access_reported);
}

static void token_reported(void *ctx, const struct client_reply *r)
{
    struct request *q = ctx;
    const struct json *review = response_of(q, r);
    if (json_path_bool(review, "status.authenticated", false)) {
        struct json *user = json_path(review, "status.user");
        json_set_str(&q->arena, user, "user", json_path_str(user, "username"));
        json_remove(user, "username");
        query_for_access(q, user);
    } else if (review) {
        request_fail(q, 401, "Unauthorized");
    }
}

void review_begin(struct request *q)
{
    struct arena *a = &q->arena;
    struct json *spec = json_new(a, JSON_OBJECT);
    struct cert_info peer;
    struct err err = {0};
    struct str token = q->authorization, scheme;
    q->subresource = request_subresource(q->path);
    if (http_request_peer_cert(q->http, &peer, &err) == 0 && (peer.use & CERT_USE_CLIENT)) {
        struct json *groups = json_array_at(a, spec, "groups");
        json_set_cstr(a, spec, "user", peer.common_name);
        for (size_t i = 0; i < peer.org_count; i++)
            json_append(a, groups, json_new_cstr(a, peer.orgs[i]));
        json_append(a, groups, json_new_cstr(a, "system:authenticated"));
        query_for_access(q, spec);
    } else if (str_split(&token, ' ', &scheme) && str_eq_nocase(scheme, STR("bearer")) && token.n) {
        json_set_str(a, spec, "token", token);
        query(q, "/apis/authentication.k8s.io/v1/tokenreviews", spec, token_reported);
    } else {
        request_fail(q, 401, "Unauthorized");
    }
}

void review_forget(struct request *q)
{
    if (q->review)
        client_cancel(q->server->node->client, q->review);
}
