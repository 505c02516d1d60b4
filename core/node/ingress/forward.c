/* Rewrites request targets and headers for proxying, and generates redirects. Framing headers are
 * never passed on: each side gets its own. */
#include <ctype.h>

#include "lib/net/http/http_upgrade.h"
#include "node/ingress/ingress_int.h"
#include "node/ingress/target.h"

#define NAME(literal) {literal, sizeof(literal) - 1}
#define JOIN(arena, ...)                                 \
    arena_join(arena, (const struct str[]){__VA_ARGS__}, \
               sizeof((const struct str[]){__VA_ARGS__}) / sizeof(struct str))
#define VIA STR("1.1 keelson")
enum { OWN_HEADERS = 8, CONNECTION_OPTIONS = 32, MAX_PASSES = 10 };

/* RFC 9110, section 7.6.1, and what the two ends write themselves. */
static const struct str of_one_hop[] = {NAME("connection"),
                                        NAME("content-length"),
                                        NAME("host"),
                                        NAME("keep-alive"),
                                        NAME("proxy-connection"),
                                        NAME("te"),
                                        NAME("transfer-encoding"),
                                        NAME("upgrade"),
                                        NAME("expect"),
                                        NAME("http2-settings"),
                                        {0}};
/* Backends believe these. "proxy" would become HTTP_PROXY in a CGI program. */
static const struct str always_ours[] = {
    NAME("x-forwarded-for"), NAME("x-forwarded-proto"), NAME("x-real-ip"), NAME("proxy"), {0}};
/* And these, with all of "x-forwarded-", which only a trusted proxy may send. */
static const struct str of_proxies[] = {
    NAME("forwarded"),      NAME("x-scheme"),      NAME("x-original-forwarded-for"),
    NAME("x-original-url"), NAME("x-rewrite-url"), {0}};

/* As many backends compare names: CGI spells "-" and "_" alike, and PHP "." too. */
static bool is_alike(struct str a, struct str b)
{
    for (size_t i = 0; a.n == b.n && i < a.n; i++)
        if (a.p[i] != b.p[i] && tolower(a.p[i]) != tolower(b.p[i]) &&
            !(strchr("-_.", a.p[i]) && strchr("-_.", b.p[i])))
            return false;
    return a.n == b.n;
}

static bool is_among(struct str name, const struct str *names)
{
    while (names->n && (name.n != names->n || !is_alike(name, *names)))
        names++;
    return names->n;
}

/* The names in Connection. They are bounded, since each is compared with each header. */
struct connection_options {
    struct str names[CONNECTION_OPTIONS];
    size_t count;
};

static void read_connection_options(const struct http_head *head, struct connection_options *o)
{
    struct str rest = http_header_get(head, "connection"), name;
    for (o->count = 0; o->count < CONNECTION_OPTIONS && str_split(&rest, ',', &name);)
        o->names[o->count++] = str_trim(name);
}

static bool is_hop_by_hop(struct str name, const struct connection_options *options)
{
    for (size_t i = 0; i < options->count; i++)
        if (str_eq_nocase(options->names[i], name))
            return true;
    return is_among(name, of_one_hop);
}

static struct fields fields_new(struct arena *a, size_t count, const struct json *modifier)
{
    if (modifier)
        count += json_count(json_get(modifier, "set")) + json_count(json_get(modifier, "add"));
    struct http_header *at = arena_alloc(a, (count + OWN_HEADERS) * sizeof *at);
    return (struct fields){.at = at};
}

static void add(struct fields *f, struct str name, struct str value)
{
    if (f->at && name.p && value.p)
        f->at[f->count++] = (struct http_header){name, value};
}

struct str fields_get(struct arena *a, const struct http_header *at, size_t count, struct str name)
{
    struct buf rest CLEANUP_BUF = {0};
    struct str first = STR("");
    buf_init(&rest, a->cap_bytes);
    for (size_t i = 0; i < count; i++) {
        if (!is_alike(at[i].name, name))
            continue;
        if (first.n) {
            buf_puts(&rest, ", ");
            buf_append_str(&rest, at[i].value);
        } else {
            first = at[i].value;
        }
    }
    a->failed |= rest.failed;
    return buf_len(&rest) ? JOIN(a, first, buf_str(&rest)) : first;
}

void fields_remove(struct fields *f, struct str name)
{
    size_t kept = 0;
    for (size_t i = 0; i < f->count; i++)
        if (!is_alike(f->at[i].name, name))
            f->at[kept++] = f->at[i];
    f->count = kept;
}

static void add_all(struct arena *a, struct fields *f, const struct json *list, bool replace)
{
    for (const struct json *j = json_first(list); j; j = j->next) {
        struct str name = target_lower(a, json_path_str(j, "name"));
        if (is_among(name, of_one_hop))
            continue;
        if (replace)
            fields_remove(f, name);
        add(f, name, json_path_str(j, "value"));
    }
}

static void modify(struct arena *a, struct fields *f, const struct json *modifier)
{
    if (!modifier)
        return;
    for (const struct json *j = json_first(json_get(modifier, "remove")); j; j = j->next)
        fields_remove(f, json_str(j));
    add_all(a, f, json_get(modifier, "set"), true);
    add_all(a, f, json_get(modifier, "add"), false);
}

static void append(struct arena *a, struct fields *f, struct str name, struct str value)
{
    if (!value.n)
        return;
    if (f->count >= f->capacity) {
        const size_t capacity = 2 * f->count + 1;
        struct http_header *at = arena_alloc(a, capacity * sizeof *at);
        if (!at)
            return;
        for (size_t i = 0; i < f->count; i++)
            at[i] = f->at[i];
        f->at = at;
        f->capacity = capacity;
    }
    add(f, name, arena_str(a, value));
}

void forward_to_client(struct exchange *x, struct str name, struct str value)
{
    append(&x->arena, &x->own_headers, name, value);
}

void forward_to_backend(struct exchange *x, struct str name, struct str value)
{
    if (!is_among(name, of_one_hop))
        append(&x->arena, &x->headers, name, value);
}

static struct str with_query(struct exchange *x, struct str path)
{
    struct str mark = str_find_byte(path, '?') < 0 ? STR("?") : STR("&");
    return JOIN(&x->arena, str_starts(path, STR("/")) ? STR("") : STR("/"), path,
                x->query.n ? mark : STR(""), x->query);
}

static struct str expand_groups(struct exchange *x)
{
    const struct route *r = x->route;
    struct buf out CLEANUP_BUF = {0};
    bool in_query = false;
    buf_init(&out, LIMIT_HEADER_BYTES);
    for (const char *p = r->target.p; *p; p++) {
        struct str group = STR("");
        in_query |= *p == '?';
        if (*p != '$' || p[1] < '1' || p[1] > '9') {
            buf_putc(&out, *p);
            continue;
        }
        p++;
        out.failed |= r->regex && regex_find_group(r->regex, x->path, (unsigned)(*p - '0'),
                                                   ROUTE_REGEX_STEPS, &group) < 0;
        buf_append_str(&out, target_escape(&x->arena, group, in_query));
    }
    x->arena.failed |= out.failed;
    return with_query(x, buf_str(&out));
}

/* What follows the route's prefix: in the client's spelling, where that has the prefix in ours. */
static struct str behind_prefix(struct exchange *x)
{
    const struct str prefix = x->route->path,
                     raw = str_make(x->target.p, strcspn(x->target.p, "?"));
    if (!x->dots && str_starts(raw, prefix) && (raw.n == prefix.n || raw.p[prefix.n] == '/'))
        return str_make(raw.p + prefix.n, raw.n - prefix.n);
    return target_escape(&x->arena, str_make(x->path.p + prefix.n, x->path.n - prefix.n), false);
}

/* filter: a redirect or rewrite of Gateway API, or NULL. */
static struct str changed_target(struct exchange *x, const struct json *filter)
{
    const struct json *modifier = json_get(filter, "path"), *j;
    if ((j = json_get(modifier, "replaceFullPath")))
        return with_query(x, json_str(j));
    if ((j = json_get(modifier, "replacePrefixMatch")) && x->route->path_type == ROUTE_PREFIX) {
        struct str prefix = json_str(j);
        prefix.n -= str_ends(prefix, STR("/"));
        return with_query(x, JOIN(&x->arena, prefix, behind_prefix(x)));
    }
    return x->dots ? with_query(x, target_escape(&x->arena, x->path, false)) : x->target;
}

struct str forward_target(struct exchange *x)
{
    return changed_target(x, NULL);
}

static void locate(struct exchange *x, bool https, struct str host, int64_t port, struct str target)
{
    const char *suffix =
        port == (https ? 443 : 80) ? "" : arena_printf(&x->arena, ":%d", (int)port);
    forward_to_client(
        x, STR("location"),
        JOIN(&x->arena, https ? STR("https://") : STR("http://"), host, str_of(suffix), target));
}

int forward_to_https(struct exchange *x)
{
    const struct route *r = x->route;
    struct route_query q = {.layer = ROUTE_HANDSHAKE,
                            .port = (uint16_t)r->secure_port,
                            .scope = x->scope,
                            .host = x->host,
                            .named = true};
    if (x->secure || !r->secure_port ||
        !(r->always_secure || route_table_find(&x->ingress->table, &q)) ||
        str_starts(x->path, STR(ACME_CHALLENGE_PATH)))
        return 0;
    locate(x, true, x->host, r->secure_port, x->target);
    return 308;
}

int forward_redirect(struct exchange *x)
{
    const struct json *answer = x->route->answer, *redirect = x->route->redirect;
    if (answer) {
        x->own_body = json_path_str(answer, "body");
        forward_to_client(x, STR("location"),
                          variables_expand_url(x, json_path_str(answer, "location")));
        return (int)json_path_i64(answer, "status", 200);
    }
    if (!redirect)
        return 0;
    struct str scheme = json_path_str(redirect, "scheme"),
               host = json_path_str(redirect, "hostname");
    bool https = scheme.n ? str_is(scheme, "https") : x->secure;
    int64_t port = json_path_i64(redirect, "port",
                                 !scheme.n && !x->offloaded ? x->listener->port
                                 : https                    ? 443
                                                            : 80);
    locate(x, https, host.n ? host : x->host, port, changed_target(x, redirect));
    return (int)json_path_i64(redirect, "statusCode", 302);
}

/* Backends expect one field (RFC 6265, section 5.4). */
static void forward_cookies(struct exchange *x, struct str *parts, size_t count)
{
    struct str all = arena_join(&x->arena, parts, count), pair, name;
    add(&x->headers, STR("cookie"), all);
    while (x->route->cookie && !x->sticky.n && str_split(&all, ';', &pair))
        if (str_split(&pair, '=', &name) &&
            str_eq(str_trim(name), json_path_str(x->route->cookie, "name")))
            x->sticky = pair;
}

static bool is_forged(const struct exchange *x, struct str name)
{
    const struct str family = STR("x-forwarded-");
    return is_among(name, always_ours) ||
           (!x->trusted && (is_among(name, of_proxies) ||
                            (name.n > family.n && is_alike(str_make(name.p, family.n), family))));
}

static void copy_headers(struct exchange *x, const struct http_head *head)
{
    struct connection_options options;
    struct str *cookies = arena_alloc(&x->arena, (2 * head->header_count + 1) * sizeof *cookies);
    size_t count = 0;
    if (!cookies)
        return;
    read_connection_options(head, &options);
    for (const struct http_header *h = head->headers; h < head->headers + head->header_count; h++) {
        if (str_eq(h->name, STR("cookie"))) {
            cookies[count++] = h->value;
            cookies[count++] = STR("; ");
        } else if (!is_hop_by_hop(h->name, &options) && !is_forged(x, h->name)) {
            add(&x->headers, arena_str(&x->arena, h->name), arena_str(&x->arena, h->value));
        }
    }
    if (count)
        forward_cookies(x, cookies, count - 1);
}

bool forward_is_loop(const struct http_head *head)
{
    size_t passes = 0;
    for (size_t i = 0; i < head->header_count; i++)
        passes += str_eq(head->headers[i].name, STR("via")) && str_eq(head->headers[i].value, VIA);
    return passes >= MAX_PASSES;
}

void forward_request(struct exchange *x, const struct http_head *head)
{
    const struct route *r = x->route;
    struct fields *f = &x->headers;
    struct str authority = x->authority, client = str_of(x->client_text);
    const struct json *host = json_get(r->rewrite, "hostname");
    x->next_host = host ? json_cstr(host) : authority.p;
    x->next_target = (r->target.n ? expand_groups(x) : changed_target(x, r->rewrite)).p;
    *f = fields_new(&x->arena, head->header_count, r->request_headers);
    copy_headers(x, head);
    if (r->users) /* it was meant for us: a backend with logins of its own would refuse it */
        fields_remove(f, STR("authorization"));
    add(f, STR("x-forwarded-for"), client);
    add(f, STR("x-real-ip"), client);
    add(f, STR("x-forwarded-proto"), x->secure ? STR("https") : STR("http"));
    if (!x->trusted || !http_header_get(head, "x-forwarded-host").p)
        add(f, STR("x-forwarded-host"), authority);
    if (!x->trusted || !http_header_get(head, "x-forwarded-port").p)
        add(f, STR("x-forwarded-port"), x->offloaded ? STR("443") : str_of(x->listener->port_text));
    if (x->upgrade && x->backend->http2) /* other protocols are not worth giving up HTTP/2 */
        x->upgrade = http_header_has(head, "upgrade", "websocket") ||
                     http_header_has(head, "upgrade", "spdy/3.1");
    if (x->upgrade) {
        add(f, STR("connection"), STR("Upgrade"));
        add(f, STR("upgrade"), arena_str(&x->arena, http_upgrade_protocol(head)));
    } else if (x->backend->http2 && http_header_has(head, "te", "trailers")) {
        add(f, STR("te"), STR("trailers"));
    }
    modify(&x->arena, f, r->request_headers);
    /* A name may lead back here. */
    if (str_find_byte(x->backend->service, ':') >= 0 ||
        str_find_byte(r->external_auth_backend.service, ':') >= 0)
        add(f, STR("via"), VIA);
}

/* gRPC's own table for HTTP's statuses. */
static struct str grpc_status_of(int status)
{
    switch (status) {
    case 401:
        return STR("16");
    case 403:
        return STR("7");
    case 404:
        return STR("12");
    default:
        return status >= 429 ? STR("14") : STR("13");
    }
}

static void describe_own(const struct exchange *x, struct fields *f)
{
    add(f, STR("content-type"), x->grpc ? STR("application/grpc") : STR("text/plain"));
    if (x->grpc) {
        add(f, STR("grpc-status"), grpc_status_of(x->status));
        add(f, STR("grpc-message"), str_of(http_status_text(x->status)));
    }
}

static void pass_on(struct exchange *x, struct fields *f, const struct http_head *head)
{
    const struct json *cookie = x->route->cookie;
    struct connection_options options;
    read_connection_options(head, &options);
    for (size_t i = 0; i < head->header_count; i++) {
        const struct http_header *h = &head->headers[i];
        if (!is_hop_by_hop(h->name, &options) && !str_eq(h->name, STR("date")) &&
            !(x->route->cors && str_starts(h->name, STR("access-control-allow-"))))
            add(f, h->name, h->value);
    }
    if (head->upgrade) {
        add(f, STR("connection"), STR("Upgrade"));
        add(f, STR("upgrade"), http_header_get(head, "upgrade"));
    }
    if (cookie && !str_is(x->sticky, x->endpoint->id))
        add(f, STR("set-cookie"),
            JOIN(&x->arena, json_path_str(cookie, "name"), STR("="), str_of(x->endpoint->id),
                 json_path_str(cookie, "attributes"), x->secure ? STR("; Secure") : STR("")));
}

struct fields forward_trailers(struct exchange *x, const struct http_head *trailers)
{
    struct fields f = fields_new(&x->arena, trailers->header_count, NULL);
    for (size_t i = 0; i < trailers->header_count; i++)
        if (!is_among(trailers->headers[i].name, of_one_hop))
            add(&f, trailers->headers[i].name, trailers->headers[i].value);
    return f;
}

struct fields forward_response(struct exchange *x, const struct http_head *head)
{
    const struct json *modifier = x->route ? x->route->response_headers : NULL;
    struct fields f =
        fields_new(&x->arena, (head ? head->header_count : 0) + x->own_headers.count, modifier);
    if (head)
        pass_on(x, &f, head);
    else
        describe_own(x, &f);
    for (size_t i = 0; i < x->own_headers.count; i++)
        add(&f, x->own_headers.at[i].name, x->own_headers.at[i].value);
    modify(&x->arena, &f, modifier);
    return f;
}
