/* Compiles an Ingress into a route set. Source: kubernetes.io, "Ingress". */
#include "controlplane/controllers/ingress/dedicated.h"
#include "controlplane/controllers/ingress/restriction.h"

#define BASE64URL_ALPHABET "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_"
enum { SOURCE_BYTES = 1024 /* that publishing adds to a set */ };

struct ingress {
    struct job *job;
    struct nginx nginx;
    int64_t http_port, https_port;
    bool shared;
    struct json *hosts;     /* of its rules, as names of members */
    struct json *tls_hosts; /* that spec.tls lists, likewise */
    struct json *shown;     /* hosts that have got a certificate, likewise */
    struct json *by_domain; /* ".example.org" -> those of `hosts` that are one label longer */
    struct json *all_sites; /* a route with only the sites of all `hosts` */
    struct json *cookie;    /* with session-cookie-path, that of all routes */
    bool all_shown;         /* all `hosts` have got a certificate */
};

static const struct json *class_of(struct job *j)
{
    struct str name = json_path_str(j->object, "spec.ingressClassName");
    const struct json *chosen = NULL;
    /* The annotation may name a controller without an IngressClass, which then sets an address. */
    const bool expects_class =
        name.n || !json_count(json_path(j->object, "status.loadBalancer.ingress"));
    if (!name.n)
        name = annotation_of(j->object, "kubernetes.io/ingress.class");
    if (name.n && expects_class && !str_is(name, ROUTING_CLASS) &&
        !job_get(j, KIND_INGRESS_CLASS, "", name.p))
        job_problem(
            j,
            job_text(j,
                     "IngressClass %s not found. For Keelson to serve this Ingress, create it with "
                     "spec.controller: " ROUTING_CONTROLLER
                     ", or set spec.ingressClassName: " ROUTING_CLASS,
                     name.p));
    if (name.n)
        return class_get(j, KIND_INGRESS_CLASS, name.p);
    const struct json *all = job_list(j, KIND_INGRESS_CLASS, "");
    JSON_EACH (class, all) {
        if (!str_is(annotation_of(class, "ingressclass.kubernetes.io/is-default-class"), "true"))
            continue;
        if (!str_is(json_path_str(class, "spec.controller"), ROUTING_CONTROLLER))
            return NULL;
        if (!chosen || str_cmp(json_path_str(class, "metadata.name"),
                               json_path_str(chosen, "metadata.name")) < 0)
            chosen = class;
    }
    return chosen ? chosen : classless_class(j, all);
}

static void add_backend(struct ingress *n, struct json *route, const struct json *to)
{
    struct job *j = n->job;
    struct json *backend = json_append(j->a, json_array_at(j->a, route, "backends"),
                                       json_clone(j->a, n->nginx.backend));
    const struct json *service = json_get(to, "service");
    const struct json *port =
        json_path(service, json_path_str(service, "port.name").n ? "port.name" : "port.number");
    const char *why =
        service ? backend_resolve(j, j->namespace, json_path_cstr(service, "name"), port, backend)
                      .message
                : "Resource backends are not supported, only Services";
    const char *name = json_path_cstr(service, "name");
    const struct restricting_annotations found =
        job_restrictions(j, why ? NULL : job_view(j, KIND_SERVICE, j->namespace, name));
    if (found.https_only) {
        route_require_https(j, route, n->https_port, found.https_only);
        set_add_port(j, n->https_port);
    }
    if (found.closes)
        why =
            job_text(j,
                     "%s of Service %s belongs to another ingress controller, so requests get 503 "
                     "until it is replaced or removed",
                     found.closes, name);
    if (!why)
        why = nginx_verify_backend(j, &n->nginx, name, backend);
    if (why) {
        job_problem(j, why);
        json_remove(backend, "service"); /* tunnels and auth requests have no status */
        json_set_i64(j->a, backend, "status", 503);
    }
}

static struct json *add_route(struct ingress *n, const struct json *to)
{
    struct job *j = n->job;
    struct json *route = json_append(j->a, json_array_at(j->a, j->set, "routes"),
                                     json_alias_members(j->a, n->nginx.route));
    if (to)
        add_backend(n, route, to);
    return route;
}

static void add_sites(struct ingress *n, struct json *route, const char *host)
{
    if (!route)
        return;
    route_add_site(n->job, route, ROUTE_HTTP, n->http_port, host);
    route_add_site(n->job, route, ROUTE_HTTPS, n->https_port, host);
}

static void add_to_all_hosts(struct ingress *n, struct json *route)
{
    JSON_EACH (host, n->hosts)
        add_sites(n, route, host->key.p);
}

/* The same for a route without sites, which then shares them with others. */
static void close_at_all_hosts(struct ingress *n, struct json *route)
{
    struct arena *a = n->job->a;
    if (!n->all_sites)
        add_to_all_hosts(n, n->all_sites = json_new(a, JSON_OBJECT));
    JSON_EACH (sites, n->all_sites)
        json_set(a, route, sites->key.p, json_alias(a, sites));
}

static void scope_cookie(struct ingress *n, struct json *route, const char *path)
{
    struct job *j = n->job;
    if (!json_get(route, "cookie"))
        return;
    if (!n->cookie || !n->nginx.cookie_path.n) {
        if (n->nginx.cookie_path.n)
            path = n->nginx.cookie_path.p;
        if (!is_visible(str_of(path)) || strchr(path, ';'))
            path = "/";
        n->cookie = json_alias_members(j->a, json_get(route, "cookie"));
        json_set_cstr(
            j->a, n->cookie, "attributes",
            job_text(j, "; Path=%s; HttpOnly%s", path, json_path_cstr(n->cookie, "attributes")));
    }
    json_set(j->a, route, "cookie", json_alias(j->a, n->cookie));
}

/* Exact stays exact, and a plain Prefix a prefix, whatever the annotations say. */
static enum route_path path_type(const struct ingress *n, struct str type, const char *path)
{
    if (str_is(type, "Exact"))
        return ROUTE_EXACT;
    const bool prefix = str_is(type, "Prefix");
    if ((n->nginx.regex || n->nginx.target.n) && (!prefix || strpbrk(path, "()[]{}*+?|^$\\")))
        return ROUTE_REGEX;
    return prefix ? ROUTE_PREFIX : ROUTE_BEGINNING;
}

/* For the solver of an ACME client such as cert-manager, which may add its path to this Ingress.
 * The CA has no credentials, so a second route with priority has no access control, redirect or
 * rewrite. It matches only GET requests for a token. */
static void add_challenge_route(struct ingress *n, const char *host, const struct json *entry)
{
    struct job *j = n->job;
    const struct str path = json_path_str(entry, "path"), prefix = STR(ACME_CHALLENGE_PATH);
    const bool any_token = str_starts(prefix, path) && path.n + 1 >= prefix.n;
    if (any_token ? str_is(json_path_str(entry, "pathType"), "Exact")
                  : !str_starts(path, prefix) ||
                        path.p[prefix.n + strspn(path.p + prefix.n, BASE64URL_ALPHABET)])
        return;
    struct json *route = job_append(j, j->set, "routes");
    add_backend(n, route, json_get(entry, "backend"));
    add_sites(n, route, host);
    json_set_cstr(j->a, route, "method", "GET");
    json_set_i64(j->a, route, "pathType", any_token ? ROUTE_REGEX : ROUTE_EXACT);
    json_set_cstr(j->a, route, "path",
                  any_token ? "^/\\.well-known/acme-challenge/[A-Za-z0-9_-]+$" : path.p);
    json_set_i64(j->a, route, "length", (int64_t)path.n);
}

static void add_path(struct ingress *n, const char *host, const struct json *entry)
{
    struct job *j = n->job;
    const char *path = json_path_str(entry, "path").n ? json_path_cstr(entry, "path") : "/", *why;
    const enum route_path type = path_type(n, json_path_str(entry, "pathType"), path);
    const char *pattern = type == ROUTE_REGEX ? job_text(j, "(?is)^(?:%s)", path) : NULL;
    struct nginx guards = n->nginx;
    guards.closed |= ingress_backend_is_restricted(j, json_get(entry, "backend"));
    if (pattern && (why = regex_problem(j, pattern))) {
        job_problem(j, job_text(j, "Path %s is ignored: %s", path, why));
        add_sites(n, closed_route_for_path(j, &guards, path, type, true), host);
        return;
    }
    if (!pattern && strpbrk(path, "*("))
        job_problem(
            j, job_text(j, "Path %s is matched literally: use pathType Prefix, or set use-regex",
                        path));
    struct json *route = add_route(n, json_get(entry, "backend"));
    add_sites(n, route, host);
    /* Also with the default certificate, and while its own is missing. */
    if (job_member(j, n->tls_hosts, host))
        json_set_bool(j->a, route, "alwaysSecure", true);
    json_set_i64(j->a, route, "pathType", type);
    json_set_cstr(j->a, route, "path", pattern ? pattern : path);
    json_set_i64(j->a, route, "length", (int64_t)strlen(path));
    if (n->nginx.target.n && !str_is(n->nginx.target, path))
        json_set(j->a, route, "target", json_alias_str(j->a, n->nginx.target));
    scope_cookie(n, route, type == ROUTE_PREFIX ? path : "/");
    add_sites(n, closed_route_for_path(j, &guards, path, type, false), host);
}

static void add_host(struct ingress *n, const char *host)
{
    struct job *j = n->job;
    const char *domain = strchr(host, '.');
    if (!job_add_name(j, n->hosts, host) || !domain)
        return;
    struct json *hosts = job_member(j, n->by_domain, domain);
    if (!hosts)
        hosts = job_set_member(j, n->by_domain, domain, json_new(j->a, JSON_ARRAY));
    json_append(j->a, hosts, json_new_cstr(j->a, host));
}

static void add_rule(struct ingress *n, const struct json *rule)
{
    struct job *j = n->job;
    const char *host = json_path_cstr(rule, "host");
    const struct json *paths = json_path(rule, "http.paths");
    if (!claim_host(j, host, n->shared))
        return;
    add_host(n, host);
    if (n->nginx.app_root.n) {
        struct json *route = add_route(n, NULL),
                    *answer = json_set(j->a, route, "answer", json_new(j->a, JSON_OBJECT));
        add_sites(n, route, host);
        json_set_i64(j->a, route, "pathType", ROUTE_EXACT);
        json_set_cstr(j->a, route, "path", "/");
        json_set_i64(j->a, answer, "status", 302);
        json_set(j->a, answer, "location", json_alias_str(j->a, n->nginx.app_root));
    }
    JSON_EACH (entry, paths) {
        add_path(n, host, entry);
        add_challenge_route(n, host, entry);
    }
    if (n->nginx.passthrough && (!*host || *host == '*')) {
        job_problem(
            j, "ssl-passthrough is ignored for a rule without an exact host name: it would capture "
               "connections for other hosts");
    } else if (n->nginx.passthrough) {
        route_add_site(j, add_route(n, json_get(json_first(paths), "backend")), ROUTE_HANDSHAKE,
                       n->https_port, host);
        set_add_port(j, n->https_port);
    }
}

/* For its own hosts, and for all others unless an Ingress without rules is there for that. */
static void add_default(struct ingress *n, const struct json *backend)
{
    struct json *route = add_route(n, backend);
    if (json_count(
            n->nginx.closed_locations)) /* it also serves hosts whose paths are not ours to close */
        json_set(n->job->a, route, "answer", ctl_tree(n->job->a, "{\"status\":503}"));
    json_set_i64(n->job->a, route, "pathType", ROUTE_DEFAULT);
    json_set_i64(n->job->a, route, "length", !json_count(json_path(n->job->object, "spec.rules")));
    scope_cookie(n, route, "/");
    add_sites(n, route, "");
    add_to_all_hosts(n, route);
}

/* Many namespaces may have a certificate for one wildcard. Each shows its own for its own hosts. */
static void show_certificate(struct ingress *n, struct json *route, const char *host)
{
    struct job *j = n->job;
    if (!route || !job_add_name(j, n->shown, host))
        return;
    if (claim_certificate(j, host, n->https_port))
        route_add_site(j, route, ROUTE_HANDSHAKE, n->https_port, host);
    else if (*host != '*')
        job_problem(
            j,
            job_text(j, "The certificate for %s is not served: another namespace already has one",
                     *host ? host : "any host"));
    JSON_EACH (own, *host == '*' ? job_member(j, n->by_domain, host + 1) : NULL)
        if (!job_member(j, n->tls_hosts, json_cstr(own)))
            show_certificate(n, route, json_cstr(own));
}

struct certificate {
    struct json *route;
    const char *why; /* there is none */
    bool for_all_hosts;
};

static void add_tls(struct ingress *n, const struct json *tls)
{
    struct job *j = n->job;
    const char *secret = json_path_cstr(tls, "secretName");
    const struct json *hosts =
        json_count(json_get(tls, "hosts")) ? json_get(tls, "hosts") : n->hosts;
    set_add_port(j, n->https_port);
    if (!*secret || n->nginx.passthrough)
        return;
    bool new;
    struct certificate *c =
        job_memo(j, job_text(j, "certificate %p %s", (void *)n->shown, secret), sizeof *c, &new);
    if (!c || (hosts == n->hosts && c->for_all_hosts))
        return;
    if (new)
        c->route = certificate_route(j, j->namespace, secret, &c->why);
    struct json *route = c->route;
    const bool adds_nothing =
        hosts == n->hosts && (!route || n->all_shown) && !renewal_is_asked_for(j);
    c->for_all_hosts |= hosts == n->hosts;
    n->all_shown |= hosts == n->hosts && route;
    JSON_EACH (entry, adds_nothing ? NULL : hosts) {
        const char *host = hosts == n->hosts ? entry->key.p : json_cstr(entry);
        if (*host != '*' && !claim_host(j, host, n->shared))
            continue;
        show_certificate(n, route, host);
        renewal_want(j, secret, host);
    }
    if (!json_count(hosts) && !json_count(json_path(j->object, "spec.rules")))
        show_certificate(n, route, "");
    if (!route && !job_member(j, j->renewals, secret))
        job_problem(j, c->why);
}

static void add_routes(struct ingress *n)
{
    struct job *j = n->job;
    const struct json *spec = json_get(j->object, "spec");
    n->shown = json_new(j->a, JSON_OBJECT);
    n->all_shown = false;
    JSON_EACH (tls, json_get(spec, "tls"))
        JSON_EACH (host, json_get(tls, "hosts"))
            job_add_name(j, n->tls_hosts, json_cstr(host));
    JSON_EACH (rule, json_get(spec, "rules"))
        add_rule(n, rule);
    if (json_get(spec, "defaultBackend"))
        add_default(n, json_get(spec, "defaultBackend"));
    if (n->nginx.closed_hosts)
        close_at_all_hosts(n, closed_route_for_host(j, j->set));
    JSON_EACH (location, n->nginx.closed_locations)
        close_at_all_hosts(n, closed_route_for_location(j, location));
    JSON_EACH (tls, json_get(spec, "tls"))
        add_tls(n, tls);
}

/* A set that is too large is not published, which would leave its paths to other routes. */
static void close_if_too_large(struct ingress *n)
{
    struct job *j = n->job;
    if (job_set_text(j, ROUTE_SET_BYTES - SOURCE_BYTES).n)
        return;
    job_problem(
        j,
        "Requests get 503: its routes and certificates exceed 1 MB. Split it into several objects");
    nginx_close_routes(j, &n->nginx);
    json_remove(j->set, "routes");
    add_routes(n);
}

static void compile(struct job *j)
{
    struct ingress n = {.job = j,
                        .nginx = nginx_read(j),
                        .hosts = json_new(j->a, JSON_OBJECT),
                        .tls_hosts = json_new(j->a, JSON_OBJECT),
                        .by_domain = json_new(j->a, JSON_OBJECT)};
    if (n.nginx.left_out)
        return;
    n.shared = str_is(annotation_of(j->class, ROUTING_SHARED), "true");
    json_set_bool(j->a, j->set, "exclusive", !n.shared);
    n.http_port = class_port(j, INGRESS_ANNOTATION "http-port", 80);
    n.https_port = class_port(j, INGRESS_ANNOTATION "https-port", HTTPS_PORT);
    if (json_path_bool(n.nginx.route, "alwaysSecure",
                       false)) /* TLS may end in front of the nodes */
        json_set_i64(j->a, n.nginx.route, "securePort", n.https_port ? n.https_port : HTTPS_PORT);
    else if (!n.nginx.plain)
        json_set_i64(j->a, n.nginx.route, "securePort", n.https_port);
    if (json_path(j->class, "spec.parameters"))
        job_problem(j, "spec.parameters of its class is ignored: use annotations on the class");
    set_add_port(j, n.http_port);
    if (n.nginx.https_only)
        set_add_port(j, n.https_port);
    add_routes(&n);
    if (nginx_is_restricted(&n.nginx))
        close_if_too_large(&n);
}

void ingress_job(struct job *j)
{
    j->class = class_of(j);
    j->external = class_allows_external(j->class);
    if (!j->class && !job_published(j))
        return;
    struct json *balancer = ingress_place(j);
    if (j->class) {
        compile(j);
        json_set(j->a, j->status, "loadBalancer",
                 j->scope ? balancer : ingress_at_nodes(j, j->set));
    } else if (json_equal(balancer, json_get(j->status, "loadBalancer"))) {
        json_set(j->a, j->status, "loadBalancer", json_new(j->a, JSON_OBJECT));
    }
}
