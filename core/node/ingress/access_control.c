/* Access control: determines the real client address, and applies a route's CIDR rules and basic
 * authentication. */
#include "lib/port/password.h"
#include "node/ingress/ingress_int.h"
#include "node/ingress/target.h"

#define BASIC STR("Basic ")
enum { VERIFIED_MAX = 1024 };

/* From the right, as long as who says it is trusted. False: the end is reached. */
static bool follow_hops(struct exchange *x, struct str list)
{
    while (list.n) {
        const char *comma = memrchr(list.p, ',', list.n), *from = comma ? comma + 1 : list.p;
        struct str hop = str_trim(str_make(from, (size_t)(list.p + list.n - from)));
        if ((net_addr_parse(hop, false, &x->client) < 0 &&
             net_addr_parse(hop, true, &x->client) < 0) ||
            !ranges_contain(&x->listener->trusted, &x->client))
            return false;
        list.n = comma ? (size_t)(comma - list.p) : 0;
    }
    return true;
}

void access_identify_client(struct exchange *x, const struct http_head *head)
{
    const bool tls = x->secure;
    x->client = *http_request_peer(x->request);
    x->trusted = ranges_contain(&x->listener->trusted, &x->client);
    for (size_t i = head->header_count; x->trusted && i-- > 0;)
        if (str_eq(head->headers[i].name, STR("x-forwarded-for")) &&
            !follow_hops(x, head->headers[i].value))
            break;
    if (x->trusted && http_header_get(head, "x-forwarded-proto").n)
        x->secure = http_header_has(head, "x-forwarded-proto", "https");
    x->offloaded = x->secure && !tls;
    net_addr_format(&x->client, false, x->client_text);
}

int access_check_address(const struct route *r, const struct net_addr *client)
{
    return ranges_contain(&r->deny, client) ||
                   (r->allow.count && !ranges_contain(&r->allow, client))
               ? 403
               : 0;
}

/* Some backends take "delete" for DELETE, which may have a route or an auth rule of its own. */
int access_check_method(struct exchange *x)
{
    static const char *const standard[] = {"GET",   "POST",    "HEAD",  "PUT",    "DELETE",
                                           "PATCH", "OPTIONS", "TRACE", "CONNECT"};
    for (size_t i = 0; i < sizeof standard / sizeof standard[0]; i++)
        if (str_eq_nocase(str_of(x->method), str_of(standard[i])))
            return cstr_eq(x->method, standard[i])
                       ? 0
                       : exchange_bad_request(x, "a standard method must be in upper case");
    return 0;
}

/* Whether the path, read so, is one that another object guards or has closed. */
static bool bypasses_route(const struct exchange *x, struct route_query *q, struct str path)
{
    q->path = path;
    const struct route *r = route_table_find(&x->ingress->table, q);
    return q->failed || (r && r->closed && r != x->route) ||
           (r && r->set != x->route->set &&
            (r->users || r->external_auth || r->answer || access_check_address(r, &x->client)));
}

/* The backend gets the client's spelling, and may read it otherwise than we do: loosely; with
 * "//open/admin" as a host and a path; or, in "/open%2Fx", without a segment "open". */
int access_check_path(struct exchange *x, struct route_query *q)
{
    const struct str raw = str_make(x->target.p, strcspn(x->target.p, "?"));
    const char *ambiguous = "a backend could read the path as that of another route";
    struct str loose;
    if (target_loose(&x->arena, x->path, &loose) < 0)
        return exchange_bad_request(x,
                                    "the path has a dot segment next to a semicolon or backslash");
    if (loose.p != x->path.p && bypasses_route(x, q, loose))
        return exchange_bad_request(x, ambiguous);
    if (raw.p[1] == '/' || raw.p[1] == '\\') {
        const char *rest = memchr(loose.p + 1, '/', loose.n - 1);
        if (bypasses_route(x, q,
                           rest ? str_make(rest, (size_t)(loose.p + loose.n - rest)) : STR("/")))
            return exchange_bad_request(x, ambiguous);
    }
    const char *slash = raw.n == x->path.n ? NULL : strcasestr(raw.p, "%2f");
    return slash && slash < raw.p + raw.n && bypasses_route(x, q, raw)
               ? exchange_bad_request(x, ambiguous)
               : 0;
}

static bool may_hash(const struct exchange *x, const char *hash)
{
    return hash_budget_take(&x->ingress->hashing,
                            str_of(holder_of_namespace(x->route->set->namespace).text),
                            (uint64_t)password_cost_ms(hash));
}

static int check(struct exchange *x, struct str header)
{
    struct map *verified = &x->route->set->verified;
    char text[4 * PASSWORD_BYTES];
    uint8_t digest[SHA256_BYTES];
    struct str password = {text, 0}, user;
    if (header.n < BASIC.n || header.n > sizeof text ||
        !str_eq_nocase(str_make(header.p, BASIC.n), BASIC) ||
        base64_decode(text, &password.n,
                      str_trim(str_make(header.p + BASIC.n, header.n - BASIC.n))) < 0)
        return 401;
    text[password.n] = 0;
    if (strlen(text) != password.n || !str_split(&password, ':', &user) || !password.p)
        return 401;
    struct str hash = json_str(json_get_str(x->route->users, user)),
               key = str_make(digest, sizeof digest);
    if (hmac_sha256(hash, password, digest) < 0)
        return 503;
    if (map_has(verified, key))
        return 0;
    if (!may_hash(x, hash.p))
        return 429;
    if (!password_matches(hash.p, password.p))
        return 401;
    if (verified->count == VERIFIED_MAX || map_set(verified, key, NULL, NULL) < 0) {
        map_done(verified, NULL);
        map_init(verified);
    }
    return 0;
}

int access_check_password(struct exchange *x, const struct http_head *head)
{
    int status = x->route->users ? check(x, http_header_get(head, "authorization")) : 0;
    if (status == 401)
        forward_to_client(x, STR("www-authenticate"), json_path_str(x->route->json, "challenge"));
    return status;
}
