/* The routing table. See routes.h. A site is a layer, a port, a scope and a host; a wildcard host
 * is stored without its asterisk. */
#include "lib/net/url.h"
#include "node/ingress/preread.h"
#include "node/ingress/routes.h"

#include <stdlib.h>

enum { KEY_BYTES = 4 + ROUTE_SCOPE_BYTES + HOST_BYTES };

struct site {
    struct route **routes; /* in the order in which they are tried */
    size_t count, room;
    size_t sorted;                /* the others belong to the set that is being entered */
    const struct route_set *left; /* the last that has left, until another enters */
};

static struct str site_key(char key[KEY_BYTES], int64_t layer, int64_t port, struct str scope,
                           struct str host)
{
    const size_t n = host.n < HOST_BYTES ? host.n : HOST_BYTES;
    const size_t before = scope.n < ROUTE_SCOPE_BYTES ? scope.n : ROUTE_SCOPE_BYTES;
    key[0] = (char)layer;
    key[1] = (char)(port >> 8);
    key[2] = (char)port;
    key[3] = (char)before;
    if (before)
        memcpy(key + 4, scope.p, before);
    memcpy(key + 4 + before, host.p, n);
    return str_make(key, 4 + before + n);
}

static bool goes_before(const struct route *a, const struct route *b)
{
    return a->rank != b->rank ? a->rank > b->rank : strcmp(a->set->order, b->set->order) < 0;
}

/* Of one set. */
static int by_rank(const void *a, const void *b)
{
    const struct route *x = *(struct route *const *)a, *y = *(struct route *const *)b;
    if (x->rank != y->rank)
        return x->rank > y->rank ? -1 : 1;
    return (x > y) - (x < y);
}

static int enter(struct route_table *t, struct str key, struct route *r)
{
    struct site *s = map_get(&t->sites, key);
    if (!s && (!(s = mem_zalloc(sizeof *s)) || map_set(&t->sites, key, s, NULL) < 0)) {
        mem_free(s);
        return -E_NOMEM;
    }
    const size_t needed =
        2 * (s->count + 1) - s->sorted; /* with a copy of the new ones, for merge */
    if (needed > s->room) {
        struct route **routes = mem_realloc(s->routes, 2 * needed * sizeof *routes);
        if (!routes)
            return -E_NOMEM;
        s->routes = routes;
        s->room = 2 * needed;
    }
    s->routes[s->count++] = r;
    s->left = NULL;
    return 0;
}

static int merge(struct route_table *t, struct str key, struct route *r)
{
    struct site *s = map_get(&t->sites, key);
    struct route **added = s->routes + s->count;
    size_t old = s->sorted, rest = s->count - old;
    (void)r;
    memcpy(added, s->routes + old, rest * sizeof *added);
    qsort(added, rest, sizeof *added, by_rank);
    for (size_t at = s->count; rest;)
        s->routes[--at] = old && goes_before(added[rest - 1], s->routes[old - 1]) ? s->routes[--old]
                                                                                  : added[--rest];
    s->sorted = s->count;
    return 0;
}

static int leave(struct route_table *t, struct str key, struct route *r)
{
    struct site *s = map_get(&t->sites, key);
    size_t kept = 0;
    if (!s || s->left == r->set)
        return 0;
    s->left = r->set;
    for (size_t i = 0; i < s->count; i++)
        if (s->routes[i]->set != r->set)
            s->routes[kept++] = s->routes[i];
    s->count = s->sorted = kept;
    if (!kept) {
        mem_free(s->routes);
        mem_free(map_remove(&t->sites, key));
    }
    return 0;
}

typedef int site_fn(struct route_table *t, struct str key, struct route *r);

static int each_listed(struct route_table *t, struct route *r, const char *member, site_fn *fn)
{
    char key[KEY_BYTES];
    int rc = 0;
    for (const struct json *j = json_first(json_get(r->json, member)); j && rc == 0; j = j->next) {
        const char *host = json_path_cstr(j, "host");
        rc = fn(t,
                site_key(key, json_path_i64(j, "layer", 0), json_path_i64(j, "port", 0),
                         json_path_str(j, "scope"), str_of(host + (*host == '*'))),
                r);
    }
    return rc;
}

static int each_site(struct route_table *t, struct route_set *s, site_fn *fn)
{
    int rc = 0;
    for (struct route *r = s->routes; r < s->routes + s->route_count && rc == 0; r++)
        if ((rc = each_listed(t, r, "sites", fn)) == 0)
            rc = each_listed(t, r, "scopedSites", fn);
    return rc;
}

void route_table_remove(struct route_table *t, struct str name)
{
    struct route_set *s = map_remove(&t->sets, name);
    if (s)
        each_site(t, s, leave);
    route_set_unref(s);
}

int route_table_put(struct route_table *t, struct route_set *s)
{
    const struct route_set *former = map_get(&t->sets, str_of(s->name));
    if (former)
        s->route_metrics = former->route_metrics;
    route_table_remove(t, str_of(s->name));
    int rc = map_set(&t->sets, str_of(s->name), s, NULL);
    if (rc < 0)
        route_set_unref(s);
    else if ((rc = each_site(t, s, enter)) < 0)
        route_table_remove(t, str_of(s->name));
    else
        each_site(t, s, merge);
    return rc;
}

void route_table_done(struct route_table *t)
{
    struct map_iter it;
    void *s;
    for (map_iter_init(&t->sets, &it); map_iter_next(&t->sets, &it, NULL, &s);)
        route_table_remove(t, str_of(((struct route_set *)s)->name));
    map_done(&t->sets, NULL);
    map_done(&t->sites, NULL);
}

static bool regex_matches(struct route_query *q, const struct regex *r, struct str text)
{
    struct regex_match match = {0};
    q->failed = q->failed || q->steps > ROUTE_REGEX_STEPS ||
                regex_find(r, text, 0, true, ROUTE_REGEX_STEPS, &match) < 0;
    q->steps += match.steps;
    return match.found;
}

static bool holds(struct route_query *q, const struct condition *c, struct str value)
{
    return value.p && (c->regex ? regex_matches(q, c->regex, value) : str_eq(c->value, value));
}

static bool path_matches(struct route_query *q, const struct route *r)
{
    switch (r->path_type) {
    case ROUTE_EXACT:
        return str_eq(q->path, r->path);
    case ROUTE_PREFIX:
        return str_starts(q->path, r->path) &&
               (q->path.n == r->path.n || q->path.p[r->path.n] == '/');
    case ROUTE_BEGINNING:
        return str_starts(q->path, r->path) &&
               !(r->whole_host && str_starts(q->path, STR(ACME_CHALLENGE_PATH)));
    case ROUTE_REGEX:
        return regex_matches(q, r->regex, q->path);
    default:
        return false;
    }
}

static bool matches(struct route_query *q, const struct route *r)
{
    if (!path_matches(q, r) || (r->method.n && !str_is(r->method, q->head->method)))
        return false;
    for (const struct condition *c = r->headers; c; c = c->next)
        if (!holds(q, c, http_header_get(q->head, c->name.p)))
            return false;
    for (const struct condition *c = r->query; c; c = c->next)
        if (!holds(q, c, url_query_find(q->arena, q->query, c->name.p)))
            return false;
    return true;
}

static bool is_foreign_namespace(const struct route_set *holder, const struct route_set *s)
{
    return holder && (holder->exclusive || s->exclusive) &&
           !str_eq(holder->namespace, s->namespace);
}

struct route *route_table_find(const struct route_table *t, struct route_query *q)
{
    struct route *otherwise = NULL;
    const struct route_set *holder = NULL; /* of the narrowest host so far */
    struct str host = q->host;
    char key[KEY_BYTES];
    for (unsigned cut = 0; host.n || !q->named; cut++) {
        const struct site *s = map_get(&t->sites, site_key(key, q->layer, q->port, q->scope, host));
        const struct route_set *here = NULL;
        for (size_t i = 0; s && i < s->count; i++) {
            struct route *r = s->routes[i];
            if ((cut > 1 && host.n && !r->any_depth) || is_foreign_namespace(holder, r->set))
                continue;
            here = r->set;
            if (r->path_type == ROUTE_DEFAULT)
                otherwise = otherwise ? otherwise : r;
            else if (!q->head || matches(q, r))
                return r;
        }
        holder = holder ? holder : here;
        if (!host.n)
            break;
        do
            host = str_make(host.p + 1, host.n - 1);
        while (host.n && host.p[0] != '.');
    }
    return otherwise;
}
