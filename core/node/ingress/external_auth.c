/* External authentication, like nginx's auth_request. The subrequest is an exchange without a
 * client: it has the headers of its parent and no body, and only the head of its response is used.
 */
#include "lib/codec/json_index.h"
#include "node/ingress/ingress_int.h"
#include "node/ingress/target.h"

enum { ADDED_HEADERS = 3 };

/* Of the route for that path of the asker's host. One for all paths is the application, whose 200
 * means nothing. */
static const struct backend *backend_beside(struct exchange *q, const struct exchange *x,
                                            const struct http_head *head)
{
    struct route_query where = {.layer = x->layer,
                                .port = x->listener->port,
                                .scope = x->scope,
                                .host = x->host,
                                .path = str_make(q->next_target, strcspn(q->next_target, "?")),
                                .query = STR(""),
                                .head = head,
                                .arena = &q->arena,
                                .named = true};
    struct route *r = route_table_find(&x->ingress->table, &where);
    if (!r || where.failed || r->external_auth || r->regex || r->target.n || r->rewrite ||
        r->path.n < 2)
        return NULL;
    r->set->refs++;
    route_set_unref(q->route->set);
    q->route = r;
    return route_next_backend(r);
}

/* Has a variable made the path leave the directory that the route names? */
static bool has_dot_segments(struct exchange *q)
{
    struct str path = str_make(q->next_target, strcspn(q->next_target, "?"));
    bool dots;
    return target_path(&q->arena, path, &path, &dots) < 0 || dots ||
           target_loose(&q->arena, path, &path) < 0;
}

static void set_header(struct exchange *q, struct str name, struct str value)
{
    fields_remove(&q->headers, name);
    if (str_is(name, "host"))
        q->next_host = value.n ? value.p : q->next_host;
    else
        forward_to_backend(q, name, value);
}

/* The headers that the backend expects from the auth server must not come from the client. */
static void remove_forged_headers(struct exchange *q, struct exchange *x)
{
    const struct json *names = json_get(x->route->external_auth, "headers");
    for (const struct json *j = json_first(names); j; j = j->next) {
        fields_remove(&x->headers, json_str(j));
        if (!str_eq_nocase(json_str(j), STR("authorization")) &&
            !str_eq_nocase(json_str(j), STR("proxy-authorization")) &&
            !str_eq_nocase(json_str(j), STR("cookie")))
            fields_remove(&q->headers, json_str(j));
    }
}

static void build_headers(struct exchange *q, struct exchange *x)
{
    const struct http_header added[ADDED_HEADERS] = {
        {STR("x-original-url"), variables_expand_url(x, STR("$scheme://$http_host$request_uri"))},
        {STR("x-original-method"), str_of(x->method)},
        {STR("x-auth-request-redirect"), x->target}};
    q->headers.at = arena_alloc(&q->arena, (x->headers.count + ADDED_HEADERS) * sizeof *added);
    if (!q->headers.at)
        return;
    q->headers.count = x->headers.count;
    memcpy(q->headers.at, x->headers.at, x->headers.count * sizeof *added);
    /* With gRPC's type a refusal would be a 200. Some servers take the last for ours. */
    struct str unsent = STR("connection upgrade te content-type x-original-uri"), name;
    while (str_split(&unsent, ' ', &name))
        fields_remove(&q->headers, name);
    remove_forged_headers(q, x);
    for (size_t i = 0; i < ADDED_HEADERS; i++) {
        fields_remove(&q->headers, added[i].name);
        q->headers.at[q->headers.count++] = added[i];
    }
    const struct json *set = json_get(x->route->external_auth, "set");
    for (const struct json *j = json_first(set); j; j = j->next)
        set_header(q, j->key, variables_expand_header(x, json_str(j)));
}

bool external_auth_prepare(struct exchange *q, const struct http_head *head)
{
    struct exchange *x = q->parent;
    const struct json *external_auth = x->route->external_auth;
    const struct str target = json_path_str(external_auth, "target");
    q->next_target = variables_expand_url(x, target).p;
    q->next_host =
        json_get(external_auth, "host") ? json_path_cstr(external_auth, "host") : x->authority.p;
    build_headers(q, x);
    if (q->arena.failed || x->arena.failed ||
        (strcspn(target.p, "$") < strcspn(target.p, "?") && has_dot_segments(q)))
        return false;
    q->method = json_path_cstr(external_auth, "method");
    q->backend = json_get(external_auth, "host") ? &x->route->external_auth_backend
                                                 : backend_beside(q, x, head);
    return q->backend && !q->backend->http2;
}

static void copy_auth_headers(struct exchange *x, const struct http_head *head)
{
    const struct json *names = json_get(x->route->external_auth, "headers");
    CLEANUP_JSON_INDEX struct json_index sources =
        json_index_of(json_get(x->route->external_auth, "sources"));
    for (const struct json *j = json_first(names); j; j = j->next) {
        const struct str name = target_lower(&x->arena, json_str(j));
        const struct json *source = json_index_get(&sources, json_str(j));
        forward_to_backend(x, name,
                           fields_get(&x->arena, head->headers, head->header_count,
                                      source ? json_str(source) : name));
    }
}

int external_auth_verdict(struct exchange *x, const struct http_head *head)
{
    const struct str sign_in = json_path_str(x->route->external_auth, "signIn");
    for (const struct http_header *h = head->headers; h < head->headers + head->header_count; h++)
        if (str_is(h->name, "set-cookie"))
            forward_to_client(x, STR("set-cookie"), h->value);
    if (head->status < 300) {
        copy_auth_headers(x, head);
        return 0;
    }
    if (head->status != 401)
        return head->status == 403 ? 403 : 500;
    if (sign_in.n)
        forward_to_client(x, STR("location"), variables_expand_url(x, sign_in));
    else
        forward_to_client(x, STR("www-authenticate"), http_header_get(head, "www-authenticate"));
    return sign_in.n ? 302 : 401;
}
