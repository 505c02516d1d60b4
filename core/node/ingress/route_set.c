/* Parses a route set from JSON. See routes.h. */
#include "lib/codec/json_shared.h"
#include "node/ingress/routes.h"
#include "node/ingress/target.h"

enum { CONNECT_MS = 5000, SILENCE_MS = 60 * 1000, IDLE_MS = 3600 * 1000, TRIES = 3 };

int ranges_read(struct arena *a, const struct json *list, struct ranges *ret_ranges)
{
    struct ranges r = {.at = arena_alloc(a, json_count(list) * sizeof *r.at + 1)};
    if (!r.at)
        return -E_NOMEM;
    for (const struct json *j = json_first(list); j; j = j->next)
        if (net_prefix_parse(json_str(j), &r.at[r.count++]) < 0)
            return -E_SYNTAX;
    *ret_ranges = r;
    return 0;
}

bool ranges_contain(const struct ranges *r, const struct net_addr *addr)
{
    for (size_t i = 0; i < r->count; i++)
        if (net_prefix_contains(&r->at[i], addr))
            return true;
    return false;
}

/* Routes that share a list also share its parsed form. */
static int read_ranges(struct route_set *s, const struct json *list, struct ranges *ret_ranges)
{
    const uintptr_t address = (uintptr_t)json_first(list);
    const struct str key = str_make(&address, sizeof address);
    const struct ranges *known = map_get(&s->ranges, key);
    if (known) {
        *ret_ranges = *known;
        return 0;
    }
    const int rc = ranges_read(&s->arena, list, ret_ranges);
    return rc < 0 ? rc : map_set(&s->ranges, key, ret_ranges, NULL);
}

static int64_t amount(const struct json *j, const char *name, int64_t otherwise)
{
    int64_t n = json_path_i64(j, name, otherwise);
    return n < 0 ? 0 : n > INT32_MAX ? INT32_MAX : n;
}

static int read_conditions(struct arena *a, const struct json *list, bool lower,
                           struct condition **first)
{
    for (const struct json *j = json_first(list); j; j = j->next) {
        struct condition *c = arena_alloc(a, sizeof *c);
        struct str name = json_path_str(j, "name");
        if (!c)
            return -E_NOMEM;
        *c = (struct condition){lower ? target_lower(a, name) : name, json_path_str(j, "value"),
                                NULL, *first};
        *first = c;
        if (str_is(json_path_str(j, "type"), "RegularExpression") &&
            regex_compile(a, c->value, &c->regex, NULL) < 0)
            return -E_SYNTAX;
    }
    return 0;
}

static int read_match(struct arena *a, const struct json *j, struct route *r)
{
    const struct json *headers = json_get(j, "headers"), *query = json_get(j, "queryParams");
    bool dots;
    int rc = 0;
    r->path_type = (enum route_path)amount(j, "pathType", ROUTE_PREFIX);
    r->path = json_path_str(j, "path");
    r->method = json_path_str(j, "method");
    r->any_depth = json_path_bool(j, "anyDepth", false);
    if (r->path_type == ROUTE_REGEX)
        rc = regex_compile_groups(a, r->path, &r->regex, NULL);
    else if (target_path(a, r->path, &r->path, &dots) == -E_NOMEM) /* else it is taken as it is */
        rc = -E_NOMEM;
    if (r->path_type == ROUTE_PREFIX && str_ends(r->path, STR("/")))
        r->path.n--;
    r->rank = (uint64_t)(r->path_type == ROUTE_EXACT) << 63 |
              (uint64_t)amount(j, "length", (int64_t)r->path.n) << 32 |
              (uint32_t)(r->method.n > 0) << 31 | json_count(headers) << 16 | json_count(query);
    r->whole_host = json_path_bool(j, "wholeHost", false);
    if (r->whole_host)
        r->rank = UINT64_MAX;
    if (rc == 0)
        rc = read_conditions(a, headers, true, &r->headers);
    return rc < 0 ? rc : read_conditions(a, query, false, &r->query);
}

static int read_backend_tls(struct route_set *s, const struct json *all)
{
    for (const struct json *j = json_first(all); j; j = j->next) {
        struct backend_tls *t = arena_alloc(&s->arena, sizeof *t);
        if (!t)
            return -E_NOMEM;
        *t = (struct backend_tls){.set = s, .json = j};
        if (map_set(&s->backend_tls, j->key, t, NULL) < 0)
            return -E_NOMEM;
    }
    return 0;
}

static void backend_tls_done(void *value)
{
    struct backend_tls *t = value;
    tls_context_release(t->contexts[0]);
    tls_context_release(t->contexts[1]);
}

static struct backend read_backend(const struct route_set *s, const struct json *j)
{
    const struct str key = json_path_str(j, "verify");
    struct backend_tls *verify = key.n ? map_get(&s->backend_tls, key) : NULL;
    return (struct backend){
        .service = key.n && !verify ? STR("") : json_path_str(j, "service"),
        .verify = verify,
        .port = json_path_str(j, "port"),
        .weight = amount(j, "weight", 1),
        .status = (int)amount(j, "status", 0),
        .http2 = json_path_bool(j, "http2", false),
        .tls = json_path_bool(j, "tls", false),
    };
}

static int read_backends(struct arena *a, const struct json *list, struct route *r)
{
    r->backends = arena_alloc(a, json_count(list) * sizeof *r->backends + 1);
    if (!r->backends)
        return -E_NOMEM;
    for (const struct json *j = json_first(list); j; j = j->next)
        r->backends[r->backend_count++] = read_backend(r->set, j);
    return 0;
}

static int read_limits(struct arena *a, const struct json *j, struct route *r)
{
    struct route_limits *limits = j ? arena_alloc(a, sizeof *limits) : NULL;
    if (!limits)
        return j ? -E_NOMEM : 0;
    *limits = (struct route_limits){.connections = amount(j, "connections", 0),
                                    .burst_factor = amount(j, "burstFactor", 0),
                                    .rates = {[RATE_PER_SECOND] = amount(j, "perSecond", 0),
                                              [RATE_PER_MINUTE] = amount(j, "perMinute", 0)}};
    r->limits = limits;
    return read_ranges(r->set, json_get(j, "exempt"), &limits->exempt);
}

static const struct json *read_answer(const struct json *j)
{
    return json_path_i64(j, "belowVersion", INT64_MAX) > ROUTE_SET_VERSION ? j : NULL;
}

static int read_mirrors(struct arena *a, const struct json *list, struct route *r)
{
    if (list && !(r->mirrors = arena_alloc(a, json_count(list) * sizeof *r->mirrors + 1)))
        return -E_NOMEM;
    for (const struct json *j = json_first(list); j; j = j->next)
        r->mirrors[r->mirror_count++] = (struct mirror){.backend = read_backend(r->set, j),
                                                        .denominator = amount(j, "denominator", 1)};
    return 0;
}

static int read_route(struct route_set *s, const struct json *j, struct route *r)
{
    *r = (struct route){
        .set = s,
        .json = j,
        .target = json_path_str(j, "target"),
        .always_secure = json_path_bool(j, "alwaysSecure", false),
        .client_auth = json_path_str(j, "clientAuth"),
        .users = json_get(j, "users"),
        .answer = read_answer(json_get(j, "answer")),
        .redirect = json_get(j, "requestRedirect"),
        .rewrite = json_get(j, "urlRewrite"),
        .request_headers = json_get(j, "requestHeaderModifier"),
        .response_headers = json_get(j, "responseHeaderModifier"),
        .cookie = json_get(j, "cookie"),
        .cors = json_get(j, "cors"),
        .external_auth = json_get(j, "inquiry"),
        .external_auth_backend = read_backend(s, json_get(j, "inquiry")),
        .secure_port = amount(j, "securePort", 0),
        .body_bytes = json_path_i64(j, "bodyBytes", 0),
        .tries = amount(j, "tries", TRIES),
        .retry_ms = amount(j, "retryMs", 0),
        .connect_ms = amount(j, "connectMs", CONNECT_MS),
        .send_ms = amount(j, "sendMs", SILENCE_MS),
        .read_ms = amount(j, "readMs", SILENCE_MS),
        .idle_ms = amount(j, "idleMs", amount(j, "readMs", IDLE_MS)),
        .attempt_ms = amount(j, "attemptMs", 0),
        .total_ms = amount(j, "totalMs", 0),
    };
    r->closed = json_path_i64(r->answer, "status", 0) == 503;
    int rc = read_match(&s->arena, j, r);
    if (rc == 0)
        rc = read_limits(&s->arena, json_get(j, "limits"), r);
    if (rc == 0)
        rc = read_ranges(s, json_get(j, "allow"), &r->allow);
    if (rc == 0)
        rc = read_ranges(s, json_get(j, "deny"), &r->deny);
    if (rc == 0)
        rc = read_mirrors(&s->arena, json_get(j, "mirrors"), r);
    return rc < 0 ? rc : read_backends(&s->arena, json_get(j, "backends"), r);
}

static int read_choices(struct route *r)
{
    const struct json *list = json_get(r->json, "choices"), *j = json_first(list);
    if (!list)
        return 0;
    r->has_choices = true;
    r->backend_count = 0;
    int rc = read_backends(&r->set->arena, list, r);
    for (struct backend *b = r->backends; j && rc == 0; j = j->next, b++) {
        if (!(b->choice = arena_alloc(&r->set->arena, sizeof *b->choice)))
            return -E_NOMEM;
        rc = read_route(r->set, j, b->choice);
        b->choice->path_type = r->path_type;
        b->choice->path = r->path;
        b->choice->any_depth = r->any_depth;
        b->choice->client_auth = r->client_auth;
        b->choice->always_secure = r->always_secure;
        b->choice->secure_port = r->secure_port;
    }
    return rc;
}

static int read_set(struct route_set *s, struct str name, struct str text, struct err *err)
{
    struct arena *a = &s->arena;
    struct json *tree;
    int rc = json_parse(a, text, NULL, &tree, err);
    if (rc < 0)
        return rc;
    struct json *packed = json_get(tree, "packed");
    const struct json *body = packed ? json_unpack(a, packed) : tree;
    if (!body)
        return err_set(err, a->failed ? E_NOMEM : E_SYNTAX, "cannot unpack the routes");
    const struct json *routes = json_get(body, "routes"), *source = json_get(tree, "source");
    s->json = tree;
    s->namespace = json_path_str(source, "namespace");
    s->exclusive = json_path_bool(tree, "exclusive", false);
    s->name = arena_str(a, name).p;
    s->label = arena_printf(a, "%s/%s/%s", json_path_cstr(source, "kind"),
                            json_path_cstr(source, "namespace"), json_path_cstr(source, "name"));
    s->order =
        s->label ? arena_printf(a, "%s %s", json_path_cstr(tree, "created"), s->label) : NULL;
    s->routes = arena_alloc(a, json_count(routes) * sizeof *s->routes + 1);
    rc = read_backend_tls(s, json_get(body, "backendTLS"));
    size_t sites = 0;
    for (const struct json *j = json_first(routes); j && rc == 0 && !a->failed; j = j->next) {
        struct route *r = &s->routes[s->route_count++];
        if ((rc = read_route(s, j, r)) == 0)
            rc = read_choices(r);
        sites += json_count(json_get(j, "sites")) + json_count(json_get(j, "scopedSites"));
        if (sites > ROUTE_SET_SITES)
            rc = -E_LIMIT;
    }
    map_done(&s->ranges, NULL);
    if (a->failed)
        rc = -E_NOMEM;
    return rc < 0 ? err_set(err, -rc, "route %zu: %s", s->route_count, err_text(rc)) : 0;
}

int route_set_new(struct str name, struct str text, struct route_set **ret_set, struct err *err)
{
    struct route_set *s = mem_zalloc(sizeof *s);
    if (!s)
        return err_set(err, E_NOMEM, "out of memory");
    s->refs = 1;
    arena_init(&s->arena, LIMIT_RECONCILE_ARENA);
    int rc = read_set(s, name, text, err);
    if (rc < 0)
        route_set_unref(s);
    else
        *ret_set = s;
    return rc;
}

void route_set_unref(struct route_set *s)
{
    if (!s || --s->refs)
        return;
    for (size_t i = 0; i < s->route_count; i++)
        tls_context_release(s->routes[i].tls);
    map_done(&s->backend_tls, backend_tls_done);
    map_done(&s->verified, NULL);
    arena_done(&s->arena);
    mem_free(s);
}

const struct backend *route_next_backend(struct route *r)
{
    struct backend *best = NULL;
    int64_t sum = 0;
    for (struct backend *b = r->backends; b < r->backends + r->backend_count; b++) {
        sum += b->weight;
        b->credit += b->weight;
        if (b->weight && (!best || b->credit > best->credit))
            best = b;
    }
    if (best)
        best->credit -= sum;
    return best;
}
