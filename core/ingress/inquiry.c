/*
 * A route that lets another server decide who may pass. An inquiry is an exchange without a client:
 * it has the headers of its asker and no body, and of its answer only the head counts.
 */
#include "ingress/ingress_int.h"
#include "ingress/target.h"

enum { ADDED_HEADERS = 3 };

/* Of the route for that path of the asker's host. One for all paths is the application, whose 200
 * means nothing. */
static const struct backend *backend_beside(struct exchange *q, const struct exchange *x,
                                            const struct http_head *head)
{
    struct route_query where = {.layer = x->layer,
                                .port = x->listener->port,
                                .host = x->host,
                                .path = str_make(q->next_target, strcspn(q->next_target, "?")),
                                .query = STR(""),
                                .head = head,
                                .arena = &q->arena,
                                .named = true};
    struct route *r = route_table_find(&x->ingress->table, &where);
    if (!r || where.failed || r->inquiry || r->regex || r->target.n || r->rewrite || r->path.n < 2)
        return NULL;
    r->set->refs++;
    route_set_unref(q->route->set);
    q->route = r;
    return route_next_backend(r);
}

bool inquiry_prepare(struct exchange *q, const struct http_head *head)
{
    struct exchange *x = q->asker;
    const struct json *inquiry = x->route->inquiry;
    const struct http_header added[ADDED_HEADERS] = {
        {STR("x-original-url"), forward_expand(x, STR("$scheme://$http_host$request_uri"))},
        {STR("x-original-method"), str_of(x->method)},
        {STR("x-auth-request-redirect"), x->target}};
    for (const struct json *j = json_first(json_get(inquiry, "headers")); j; j = j->next)
        fields_remove(&x->headers, json_str(j));
    q->headers.at = arena_alloc(&q->arena, (x->headers.count + ADDED_HEADERS) * sizeof *added);
    q->next_target = forward_expand(x, json_path_str(inquiry, "target")).p;
    if (q->arena.failed || x->arena.failed)
        return false;
    q->headers.count = x->headers.count;
    memcpy(q->headers.at, x->headers.at, x->headers.count * sizeof *added);
    /* With gRPC's type a refusal would be a 200. Some servers take the last for ours. */
    struct str unsent = STR("connection upgrade te content-type x-original-uri"), name;
    while (str_split(&unsent, ' ', &name))
        fields_remove(&q->headers, name);
    for (size_t i = 0; i < ADDED_HEADERS; i++) {
        fields_remove(&q->headers, added[i].name);
        q->headers.at[q->headers.count++] = added[i];
    }
    q->method = json_path_cstr(inquiry, "method");
    q->next_host = json_get(inquiry, "host") ? json_path_cstr(inquiry, "host") : x->authority.p;
    q->backend =
        json_get(inquiry, "host") ? &x->route->inquiry_backend : backend_beside(q, x, head);
    return q->backend && !q->backend->http2;
}

static void hand_on(struct exchange *x, const struct http_head *head)
{
    const struct json *names = json_get(x->route->inquiry, "headers");
    for (const struct json *j = json_first(names); j; j = j->next) {
        const struct str name = target_lower(&x->arena, json_str(j));
        if (name.p)
            forward_to_backend(x, name, http_header_get(head, name.p));
    }
}

int inquiry_verdict(struct exchange *x, const struct http_head *head)
{
    const struct str sign_in = json_path_str(x->route->inquiry, "signIn");
    for (const struct http_header *h = head->headers; h < head->headers + head->header_count; h++)
        if (str_is(h->name, "set-cookie"))
            forward_also(x, STR("set-cookie"), h->value);
    if (head->status < 300) {
        hand_on(x, head);
        return 0;
    }
    if (head->status != 401)
        return head->status == 403 ? 403 : 500;
    if (sign_in.n)
        forward_also(x, STR("location"), forward_expand(x, sign_in));
    else
        forward_also(x, STR("www-authenticate"), http_header_get(head, "www-authenticate"));
    return sign_in.n ? 302 : 401;
}
