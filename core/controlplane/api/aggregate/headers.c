/* See headers.h. */
#include "controlplane/api/aggregate/headers.h"

#include "controlplane/api/audit/audit.h"

enum { PROXY_HEADERS = 5, USER_HEADERS = 2 }; /* that are added, besides groups and extra */

static const char *const hop_by_hop[] = {"connection", "keep-alive",        "proxy-",  "te",
                                         "trailer",    "transfer-encoding", "upgrade", NULL};
/* Some servers do not tell an underscore from a hyphen. */
static const char *const identifying[] = {"authorization", "cookie",    "impersonate-",
                                          "impersonate_",  "x-remote-", "x-remote_",
                                          "x_remote-",     "x_remote_", NULL};
static const char *const replaced[] = {
    "audit-id",         "content-length",    "expect",          "host", "x-forwarded-for",
    "x-forwarded-host", "x-forwarded-proto", "x-forwarded-uri", NULL};
static const char *const of_transport[] = {"date", API_HEADER_LARGE, API_HEADER_AGGREGATED, NULL};

/* A name that ends in a separator is a prefix. */
static bool is_one_of(struct str name, const char *const *names)
{
    for (; *names; names++) {
        const struct str one = str_of(*names);
        if (strchr("-_", one.p[one.n - 1]) ? str_starts(name, one) : str_eq(name, one))
            return true;
    }
    return false;
}

static bool makes_hop_by_hop(struct str header, struct str value, struct str name)
{
    for (struct str token; str_is(header, "connection") && str_split(&value, ',', &token);)
        if (str_eq_nocase(str_trim(token), name))
            return true;
    return false;
}

bool aggregate_response_header_passes(const struct http_head *head, struct str name)
{
    for (size_t i = 0; i < head->header_count; i++)
        if (makes_hop_by_hop(head->headers[i].name, head->headers[i].value, name))
            return false;
    return !is_one_of(name, hop_by_hop) && !is_one_of(name, of_transport);
}

static bool request_header_passes(const struct api_request *r, struct str name)
{
    for (size_t i = 0; i < r->header_count; i++)
        if (makes_hop_by_hop(r->headers[i].name, r->headers[i].value, name))
            return false;
    return !is_one_of(name, hop_by_hop) && !is_one_of(name, identifying) &&
           !is_one_of(name, replaced);
}

struct str aggregate_upgrade_of(const struct api_request *r)
{
    for (size_t i = 0; i < r->header_count; i++)
        if (str_is(r->headers[i].name, "upgrade"))
            return r->headers[i].value;
    return STR("");
}

static void add(struct aggregate_headers *h, const char *name, struct str value)
{
    if (value.n)
        h->at[h->count++] = (struct http_header){str_of(name), value};
}

static struct str forwarded_for(struct api_request *r)
{
    CLEANUP_BUF struct buf all;
    char address[NET_ADDR_TEXT];
    buf_init(&all, LIMIT_HEADER_BYTES + sizeof address);
    for (size_t i = 0; i < r->header_count; i++)
        if (str_is(r->headers[i].name, "x-forwarded-for"))
            buf_printf(&all, STR_FMT ", ", STR_ARG(r->headers[i].value));
    if (r->source.family)
        buf_puts(&all, net_addr_format(&r->source, false, address));
    r->arena.failed |= all.failed;
    return arena_str(&r->arena, buf_str(&all));
}

struct aggregate_headers aggregate_headers_of_request(struct api_request *r)
{
    struct aggregate_headers h = {
        .at = arena_alloc(&r->arena, (r->header_count + PROXY_HEADERS) * sizeof *h.at)};
    struct str path, query;
    if (!h.at)
        return h;
    for (size_t i = 0; i < r->header_count; i++)
        if (request_header_passes(r, r->headers[i].name))
            h.at[h.count++] = (struct http_header){r->headers[i].name, r->headers[i].value};
    url_split(r->url.target, &path, &query);
    add(&h, "upgrade", aggregate_upgrade_of(r));
    add(&h, "audit-id", audit_id(r) ? str_of(audit_id(r)) : r->audit_header);
    add(&h, "x-forwarded-for", forwarded_for(r));
    add(&h, "x-forwarded-host", r->host);
    add(&h, "x-forwarded-proto", STR("https"));
    add(&h, "x-forwarded-uri", path);
    return h;
}

/* Keys of extra are header names: what those may not hold is percent-encoded. */
static const char *extra_name(struct arena *a, struct str key)
{
    struct buf b CLEANUP_BUF;
    buf_init(&b, 1024);
    buf_puts(&b, "x-remote-extra-");
    for (size_t i = 0; i < key.n; i++) {
        char c = key.p[i];
        bool plain = (c >= 'a' && c <= 'z') || (c >= '0' && c <= '9') ||
                     (c != 0 && memchr("!#$&'*+-.^_`|~", c, 14));
        if (plain)
            buf_putc(&b, c);
        else
            buf_printf(&b, "%%%02X", (unsigned char)c);
    }
    a->failed |= b.failed;
    return arena_strdup(a, buf_cstr(&b));
}

struct aggregate_headers aggregate_headers_with_user(struct arena *a, struct aggregate_headers h,
                                                     const struct user *user)
{
    size_t capacity = h.count + USER_HEADERS + user->group_count;
    for (const struct json *m = json_first(user->extra); m; m = m->next)
        capacity += json_count(m);
    struct aggregate_headers all = {.at = arena_alloc(a, capacity * sizeof *all.at)};
    if (!all.at)
        return all;
    for (; all.count < h.count; all.count++)
        all.at[all.count] = h.at[all.count];
    add(&all, "x-remote-user", str_of(user->name));
    add(&all, "x-remote-uid", str_of(user->uid));
    for (size_t i = 0; i < user->group_count; i++)
        add(&all, "x-remote-group", str_of(user->groups[i]));
    for (const struct json *m = json_first(user->extra); m; m = m->next)
        for (const struct json *v = json_first(m); v; v = v->next)
            add(&all, extra_name(a, m->key), json_str(v));
    return all;
}
