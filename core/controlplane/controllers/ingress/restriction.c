/* See restriction.h. Sources: the annotation references of the controllers named below. */
#include "controlplane/controllers/ingress/restriction.h"

#include <ctype.h>

#include "controlplane/controllers/ingress/snippet.h"

#define NGINX           "nginx.ingress.kubernetes.io"
#define ALB             "alb.ingress.kubernetes.io"
#define POMERIUM_PUBLIC "ingress.pomerium.io/allow_public_unauthenticated_access"
#define ALLOW_LISTS     "whitelist white-list allowlist allow-list inbound-cidrs"
/* These mean a restriction under any prefix. */
#define UNAMBIGUOUS                                                                      \
    ALLOW_LISTS                                                                          \
    " denylist deny-list blacklist black-list blocklist block-list source-range "        \
    "source-ranges sourcerange allowed-ips allowed-cidrs basic-auth basicauth auth-url " \
    "auth-secret auth-type forward-auth load-balancer-internal elb-acl-id"

struct rule {
    const char *domains; /* patterns; NULL: of any controller */
    const char *phrases; /* whole words of the name, joined by "-" */
    const char *values;  /* patterns for any item of the value, in lower case; NULL: any value */
    enum restriction_kind kind;
};

/* The first rule that matches decides. */
static const struct rule rules[] = {
    {NULL, "cors hsts limit-whitelist limit-allowlist security-log", NULL, RESTRICTS_NOTHING},
    {NULL, ALLOW_LISTS, "!*", RESTRICTS_ROUTES},
    {NULL, ALLOW_LISTS, "0.0.0.0/0", RESTRICTS_NOTHING},
    {NULL, ALLOW_LISTS " source-range middlewares plugins tls-options", NULL, RESTRICTS_ROUTES},
    {NULL, "allow-http", "true", RESTRICTS_NOTHING},
    {NULL, "allow-http", NULL, RESTRICTS_TO_HTTPS},
    {NULL, "entrypoints entry-points", "web http", RESTRICTS_NOTHING},
    {NULL, "entrypoints entry-points", "websecure web-secure https", RESTRICTS_TO_HTTPS},
    {NULL, "entrypoints entry-points", NULL, RESTRICTS_ROUTES},
    {NULL, "scheme", "internal", RESTRICTS_ROUTES},
    {NULL, "path-type pathmatcher", "regex begin pathregexp", RESTRICTS_BY_PATTERNS},
    {NULL, "tls-minimum-protocol-version", "1.3", RESTRICTS_HOSTS},
    {NULL, "insecure-termination redirect-entry-point", "disallow redirect https",
     RESTRICTS_TO_HTTPS},
    {NULL, "response-rewrite-status-code", "4* 5*", RESTRICTS_ROUTES},
    {NULL, "auth-tls-secret", NULL, RESTRICTS_HOSTS},
    {NGINX, "global-auth", "false", RESTRICTS_NOTHING},
    {NGINX " ingress.kubernetes.io", "auth modsecurity-snippet", NULL, RESTRICTS_ROUTES},
    {ALB, "listen-ports", "*\"http\"*", RESTRICTS_NOTHING},
    {ALB, "listen-ports", NULL, RESTRICTS_TO_HTTPS},
    {ALB, "mutual-authentication", "*verify* *passthrough*", RESTRICTS_ROUTES},
    {ALB, "mutual-authentication", "*\"off\"*", RESTRICTS_NOTHING},
    {ALB, "ssl-policy", "*tls13-1-3*", RESTRICTS_ROUTES},
    {"konghq.com", "protocols", "http grpc ws", RESTRICTS_NOTHING},
    {"konghq.com", "protocols", NULL, RESTRICTS_TO_HTTPS},
};

/* After those, unless the value is "false", "off" or the like. */
static const struct rule switches[] = {
    {NULL,
     "force-ssl-redirect force-https redirect-to-https http-to-https router-tls "
     "skipper-ingress-redirect",
     NULL, RESTRICTS_TO_HTTPS},
    {ALB " appgw.ingress.kubernetes.io haproxy.org haproxy.com traefik*", "ssl-redirect", NULL,
     RESTRICTS_TO_HTTPS},
    {NULL, "use-regex path-regex", NULL, RESTRICTS_BY_PATTERNS},
    {NULL, "appgw-ssl-profile", NULL, RESTRICTS_HOSTS},
    {NULL, UNAMBIGUOUS, NULL, RESTRICTS_ROUTES},
    {NULL,
     "auth authn authz authentication authorization authorized oauth oauth2 oidc openid jwt "
     "saml ldap sso apikey api-key htpasswd mtls client-ca enable-csrf",
     NULL, RESTRICTS_ROUTES},
    {NULL,
     "allowed deny block acl cidr cidrs allow-methods security-groups security-group-prefix-lists "
     "load-balancer-security-group internal private-ip waf wafv2 modsecurity owasp "
     "app-protect-enable",
     NULL, RESTRICTS_ROUTES},
    {NULL, "proxy-ssl-verify server-ca verify-ca-secret tls-verify trusted-root-certificate", NULL,
     RESTRICTS_ROUTES},
    {NULL, "conditions http-header-match skipper-predicate", NULL, RESTRICTS_ROUTES},
    {NULL, "policies plugin-config-name access-control-policy cr-backend", NULL, RESTRICTS_ROUTES},
    {"tyk.io", "template", NULL, RESTRICTS_ROUTES},
    {"networking.gke.io", "frontendconfig", NULL, RESTRICTS_TO_HTTPS},
    {"konghq.com", "methods headers snis override", NULL, RESTRICTS_ROUTES},
    {"configuration.konghq.com", "configuration", NULL, RESTRICTS_ROUTES},
    {"*cloud.google.com", "backend-config", NULL, RESTRICTS_ROUTES},
    {"*ngrok.com", "modules traffic-policy", NULL, RESTRICTS_ROUTES},
    {"ingress.pomerium.io", "policy", NULL, RESTRICTS_ROUTES},
};

struct subject {
    struct str domain, name, value; /* in lower case; the name's words are joined by "-" */
};

static bool matches(struct str text, struct str pattern)
{
    const bool any_start = str_starts(pattern, STR("*"));
    const bool any_end = pattern.n > 1 && str_ends(pattern, STR("*"));
    const struct str core = str_make(pattern.p + any_start, pattern.n - any_start - any_end);
    if (any_start)
        return any_end ? str_find(text, core) >= 0 : str_ends(text, core);
    return any_end ? str_starts(text, core) : str_eq(text, core);
}

bool matches_any(struct str text, const char *patterns)
{
    struct str rest = str_of(patterns), pattern;
    while (str_split(&rest, ' ', &pattern))
        if (matches(text, pattern))
            return true;
    return false;
}

static bool has_phrase(struct str name, const char *phrases)
{
    struct str rest = str_of(phrases), phrase;
    while (str_split(&rest, ' ', &phrase))
        for (size_t at = 0; at + phrase.n <= name.n; at++)
            if ((!at || !isalnum((unsigned char)name.p[at - 1])) &&
                (at + phrase.n == name.n || !isalnum((unsigned char)name.p[at + phrase.n])) &&
                str_eq(str_make(name.p + at, phrase.n), phrase))
                return true;
    return false;
}

static struct str folded(struct arena *a, struct str text, bool join_words)
{
    char *to = arena_alloc(a, text.n + 1);
    for (size_t i = 0; to && i < text.n; i++)
        to[i] = (char)(join_words && (text.p[i] == '_' || text.p[i] == '.')
                           ? '-'
                           : tolower((unsigned char)text.p[i]));
    return to ? str_make(to, text.n) : STR("");
}

static struct str domain_of(struct str key)
{
    const ptrdiff_t slash = str_find_byte(key, '/');
    return slash < 0 ? key : str_make(key.p, (size_t)slash);
}

bool is_controller_annotation(struct str key)
{
    const struct str domain = domain_of(key);
    if (str_is(domain, "ingress.keelson.dev"))
        return false;
    return has_phrase(domain, "ingress nginx haproxy traefik") ||
           matches_any(domain,
                       "*konghq.com projectcontour.io contour.heptio.com *apisix.apache.org "
                       "*.f5.com higress.io bunkerweb.io *ngrok.com tyk.io getambassador.io") ||
           matches_any(key,
                       "kubernetes.io/ingress.allow-http zalando.org/skipper-* zalando.org/aws-* "
                       "zalando.org/ratelimit networking.gke.io/v1beta1.FrontendConfig "
                       "*cloud.google.com/backend-config");
}

static const struct rule *find_rule(const struct rule *r, size_t count, const struct subject *s)
{
    for (; count--; r++) {
        struct str rest = s->value, item;
        if ((r->domains && !matches_any(s->domain, r->domains)) || !has_phrase(s->name, r->phrases))
            continue;
        while (str_split(&rest, ',', &item))
            if (!r->values || matches_any(str_trim(item), r->values))
                return r;
    }
    return NULL;
}

static bool is_off(struct str value)
{
    return matches_any(value, "false off none disabled no 0");
}

/* One statement of HAProxy on each line. */
static enum restriction_kind haproxy_restriction(struct str text)
{
    enum restriction_kind kind = RESTRICTS_NOTHING;
    struct str line;
    while (str_split(&text, '\n', &line)) {
        line = str_trim(line);
        if (matches_any(line, "#* acl*") ||
            has_phrase(line, "set-header add-header del-header replace-header"))
            continue;
        if (has_phrase(line, "deny reject tarpit silent-drop auth block lua spoe use-service "
                             "reqdeny reqideny") ||
            (has_phrase(line, "return") && str_find(line, STR("status 2")) < 0))
            return RESTRICTS_ROUTES;
        if (has_phrase(line, "redirect") && has_phrase(line, "ssl_fc scheme"))
            kind = RESTRICTS_TO_HTTPS;
        else if (has_phrase(line, "redirect") && has_phrase(line, "unless src cook http_auth"))
            return RESTRICTS_ROUTES;
    }
    return kind;
}

/* Skipper's filters are calls. Their string arguments, such as header names, say nothing. */
static bool skipper_restricts(struct str text)
{
    struct str code, quoted;
    while (str_split(&text, '"', &code)) {
        if (matches_any(code, "*auth* *jwt* *oidc* *token* *webhook* *opa* *block* *lua* *apikey* "
                              "*status(4* *status(5* *source* *clientip*"))
            return true;
        str_split(&text, '"', &quoted);
    }
    return false;
}

static enum restriction_kind kind_of(struct json_index *annotations, const struct subject *s)
{
    const struct str public = json_str(json_index_get(annotations, STR(POMERIUM_PUBLIC)));
    if (str_is(s->domain, "ingress.pomerium.io") && !str_eq_nocase(public, STR("true")))
        return RESTRICTS_ROUTES; /* Pomerium denies by default */
    if (str_is(s->name, "canary"))
        return is_off(s->value) ? RESTRICTS_NOTHING : RESTRICTS_TO_CANARY;
    if (has_phrase(s->name, "config-snippet config-backend config-frontend"))
        return haproxy_restriction(s->value);
    if (str_is(s->domain, "getambassador.io") && str_is(s->name, "config"))
        return has_phrase(s->value, "authservice filterpolicy cert_required ip_allow ip_deny")
                   ? RESTRICTS_ROUTES
                   : RESTRICTS_NOTHING;
    if (has_phrase(s->name, "skipper-filter skipper-routes"))
        return skipper_restricts(s->value) ? RESTRICTS_ROUTES : RESTRICTS_NOTHING;
    const struct rule *r = find_rule(rules, sizeof rules / sizeof rules[0], s);
    if (!r && !is_off(s->value))
        r = find_rule(switches, sizeof switches / sizeof switches[0], s);
    return r ? r->kind : RESTRICTS_NOTHING;
}

static struct str value_of(struct arena *a, struct json_index *annotations, struct str domain,
                           struct str name)
{
    return str_trim(json_str(
        json_index_get(annotations, arena_join(a, (struct str[]){domain, STR("/"), name}, 3))));
}

/* Charts write one restriction for several controllers, and that for ingress-nginx is enforced. */
static bool has_nginx_twin(struct arena *a, struct json_index *annotations, const struct subject *s)
{
    if (str_is(s->domain, NGINX))
        return false;
    const struct str twin = value_of(a, annotations, STR(NGINX), s->name);
    if (twin.n && (str_is(s->domain, "ingress.kubernetes.io") || str_is(s->name, "auth-type") ||
                   str_eq_nocase(twin, s->value)))
        return true;
    struct str list = value_of(a, annotations, STR(NGINX), STR("allowlist-source-range"));
    if (!list.n)
        list = value_of(a, annotations, STR(NGINX), STR("whitelist-source-range"));
    return has_phrase(s->name, ALLOW_LISTS) && str_eq_nocase(list, s->value);
}

/* Other Ingresses inherit from a master of F5's controller, and share the load balancer of a group
 * of AWS's. A client certificate that is not required restricts only the Ingress that asks for it.
 */
static enum restriction_kind with_scope(struct arena *a, struct json_index *annotations,
                                        const struct subject *s, enum restriction_kind kind)
{
    const bool master = str_is(
        json_str(json_index_get(annotations, STR("nginx.org/mergeable-ingress-type"))), "master");
    const bool group = json_index_get(annotations, STR(ALB "/group.name")) &&
                       str_is(s->domain, ALB) && !has_phrase(s->name, "auth conditions jwt");
    if (kind == RESTRICTS_ROUTES && (master || group))
        return RESTRICTS_HOSTS;
    if (str_is(s->name, "auth-tls-secret") &&
        matches_any(value_of(a, annotations, s->domain, STR("auth-tls-verify-client")),
                    "off optional*"))
        return RESTRICTS_ROUTES;
    return kind;
}

struct restriction restriction_of(struct arena *a, struct json_index *annotations,
                                  const struct json *annotation)
{
    const struct str key = annotation->key, domain = domain_of(key);
    const struct str value = str_trim(json_str(annotation));
    const size_t name_at = domain.n < key.n ? domain.n + 1 : 0;
    struct subject s = {.domain = domain,
                        .name = folded(a, str_make(key.p + name_at, key.n - name_at), true)};
    struct restriction r = {.kind = RESTRICTS_NOTHING};
    const bool of_controller = is_controller_annotation(key);
    if (!value.n || (!of_controller && !has_phrase(s.name, UNAMBIGUOUS)))
        return r;
    s.value = folded(a, value, false);
    if (has_nginx_twin(a, annotations, &s))
        return r;
    if (matches_any(s.name, "server-snippet server-snippets"))
        r = snippet_restriction(a, value, RESTRICTS_HOSTS);
    else if (matches_any(s.name, "configuration-snippet location-snippet location-snippets"))
        r = snippet_restriction(a, value, RESTRICTS_ROUTES);
    else
        r.kind = kind_of(annotations, &s);
    r.kind = with_scope(a, annotations, &s, r.kind);
    return r;
}

struct restricting_annotations restricting_annotations(struct arena *a, const struct json *object)
{
    const bool service = str_is(json_path_str(object, "kind"), "Service");
    struct restricting_annotations found = {0};
    /* Only the public access of Pomerium lifts another annotation's restriction here. */
    struct json *others = json_new(a, JSON_OBJECT);
    json_set_str(a, others, POMERIUM_PUBLIC,
                 json_str(json_get(json_path(object, "metadata.annotations"), POMERIUM_PUBLIC)));
    struct json_index index CLEANUP_JSON_INDEX = json_index_of(others);
    for (const struct json *j = json_first(json_path(object, "metadata.annotations")); j;
         j = j->next) {
        /* ingress-nginx reads none from Services, which are therefore open under it too. */
        if (!is_controller_annotation(j->key) || (service && str_starts(j->key, STR(NGINX_PREFIX))))
            continue;
        const struct restriction r = restriction_of(a, &index, j);
        if (r.kind == RESTRICTS_ROUTES || r.kind == RESTRICTS_HOSTS || r.locations)
            found.closes = j->key.p;
        else if (r.kind == RESTRICTS_TO_HTTPS)
            found.https_only = j->key.p;
    }
    return found;
}
