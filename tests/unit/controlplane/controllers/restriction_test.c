/* What the annotations of other ingress controllers restrict. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "controlplane/controllers/ingress/restriction.h"
#include "lib/base/limits.h"

#define TRAEFIK "traefik.ingress.kubernetes.io/"
#define ALB     "alb.ingress.kubernetes.io/"

static void check(const char *const (*cases)[2], size_t count, enum restriction_kind kind)
{
    struct arena a CLEANUP_ARENA = {0};
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    for (size_t i = 0; i < count; i++) {
        struct json *all = json_new(&a, JSON_OBJECT);
        const struct json *annotation = json_set_cstr(&a, all, cases[i][0], cases[i][1]);
        struct json_index index CLEANUP_JSON_INDEX = json_index_of(all);
        const struct restriction r = restriction_of(&a, &index, annotation);
        if (r.kind != kind || r.locations)
            fail_msg("%s: %s is of kind %d, not %d", cases[i][0], cases[i][1], r.kind, kind);
    }
}

static void access_restrictions_close_their_routes(void **state)
{
    static const char *const cases[][2] = {
        {NGINX_PREFIX "auth-type", "none"},
        {NGINX_PREFIX "enable-owasp-core-rules", "true"},
        {NGINX_PREFIX "ip-whitelist", "192.0.2.1"},
        {NGINX_PREFIX "enable-global-auth", "true"},
        {NGINX_PREFIX "modsecurity-snippet", "SecRuleEngine On"},
        {NGINX_PREFIX "proxy-ssl-verify", "true"},
        {"nginx.ingress.kubernetes.com/auth-url", "http://a"},
        {"ingress.kubernetes.io/auth-secret", "users"},
        {"nginx.org/basic-auth-secret", "users"},
        {"nginx.com/jwt-key", "key"},
        {"nginx.org/policies", "p"},
        {"appprotect.f5.com/app-protect-enable", "True"},
        {TRAEFIK "router.middlewares", "a@file"},
        {TRAEFIK "router.entrypoints", "internal"},
        {"traefik.frontend.whiteList.sourceRange", "192.0.2.1"},
        {"haproxy.org/allow-list", "none"},
        {"haproxy.org/blacklist", "192.0.2.1"},
        {"haproxy.org/auth-type", "basic-auth"},
        {"haproxy.org/backend-config-snippet", "acl a src 192.0.2.1\nhttp-request deny unless a"},
        {"haproxy-ingress.github.io/oauth", "oauth2_proxy"},
        {"haproxy-ingress.github.io/waf", "modsecurity"},
        {"haproxy-ingress.github.io/allowlist-source-range", "0.0.0.0/0,!192.0.2.1"},
        {"haproxy-ingress.github.io/config-backend", "tcp-request content reject"},
        {"haproxy-ingress.github.io/http-header-match", "X: y"},
        {"konghq.com/plugins", "key-auth"},
        {"konghq.com/methods", "GET"},
        {"konghq.com/headers.x-team", "a"},
        {"plugins.konghq.com", "key-auth"},
        {"k8s.apisix.apache.org/auth-uri", "http://a"},
        {"k8s.apisix.apache.org/blocklist-source-range", "192.0.2.1"},
        {"k8s.apisix.apache.org/http-block-methods", "PUT"},
        {"k8s.apisix.apache.org/http-allow-methods", "GET"},
        {"k8s.apisix.apache.org/plugin-config-name", "c"},
        {ALB "auth-type", "oidc"},
        {ALB "inbound-cidrs", "192.0.2.0/24"},
        {ALB "scheme", "internal"},
        {ALB "security-groups", "sg-1"},
        {ALB "wafv2-acl-arn", "arn"},
        {ALB "conditions.web", "[]"},
        {ALB "mutual-authentication", "[{\"mode\": \"off\"}, {\"mode\": \"verify\"}]"},
        {"cloud.google.com/backend-config", "{}"},
        {"appgw.ingress.kubernetes.io/waf-policy-for-path", "/p"},
        {"appgw.ingress.kubernetes.io/use-private-ip", "true"},
        {"ingress.pomerium.io/allowed_domains", "[a]"},
        {"ingress.pomerium.io/pass_identity_headers", "true"},
        {"zalando.org/skipper-filter", "setPath(\"/\") -> oauthTokeninfoAnyScope(\"a\")"},
        {"zalando.org/skipper-predicate", "Source(\"192.0.2.1\")"},
        {"haproxy.router.openshift.io/ip_whitelist", "192.0.2.1"},
        {"service.beta.kubernetes.io/load-balancer-source-ranges", "192.0.2.0/24"},
        {"hub.traefik.io/access-control-policy", "p"},
        {"haproxy.org/cr-backend", "default/b"},
        {"appgw.ingress.kubernetes.io/appgw-trusted-root-certificate", "ca"},
        {"tyk.io/template", "t"},
        {"kubernetes.io/elb.acl-id", "1"},
        {"getambassador.io/config", "kind: FilterPolicy"},
        {"proxy.example.com/ip-allowlist", "192.0.2.1"},
        {"new.ingress.example.com/oidc", "on"},
        {NGINX_PREFIX "configuration-snippet", "allow 192.0.2.1;deny all;"},
        {NGINX_PREFIX "configuration-snippet", "# it's closed\n'deny' all"},
        {NGINX_PREFIX "configuration-snippet", "limit_except GET { deny all; }"},
        {NGINX_PREFIX "configuration-snippet", "internal;"},
        {NGINX_PREFIX "configuration-snippet", "auth_request /a;"},
        {NGINX_PREFIX "configuration-snippet", "if ($http_x_key != \"a;b\") { return 403; }"},
        {NGINX_PREFIX "configuration-snippet",
         "if ($cookie_a = \"\") { set $b 1; } if ($b) { return 302 /login; }"},
        {NGINX_PREFIX "configuration-snippet",
         "access_by_lua_block { if x then ngx.exit(401) end }"},
        {NGINX_PREFIX "configuration-snippet", "access_by_lua_file a.lua;"},
        {NGINX_PREFIX "configuration-snippet", "include a.conf;"},
        {"nginx.org/location-snippets", "deny all;"},
    };
    (void)state;
    check(cases, sizeof cases / sizeof cases[0], RESTRICTS_ROUTES);
}

static void restrictions_of_a_host_close_the_host(void **state)
{
    static const char *const cases[][2] = {
        {NGINX_PREFIX "auth-tls-secret", "ca"},
        {NGINX_PREFIX "server-snippet", "deny all;"},
        {NGINX_PREFIX "server-snippet", "location /a { } if ($request_uri ~ a) { return 444; }"},
        {NGINX_PREFIX "configuration-snippet", "} deny all; location /a {"},
        {"nginx.org/server-snippets", "ssl_verify_client on;"},
        {"projectcontour.io/tls-minimum-protocol-version", "1.3"},
    };
    (void)state;
    check(cases, sizeof cases / sizeof cases[0], RESTRICTS_HOSTS);
}

static void some_forbid_only_plain_http(void **state)
{
    static const char *const cases[][2] = {
        {TRAEFIK "router.entrypoints", "websecure"},
        {TRAEFIK "router.tls", "true"},
        {"kubernetes.io/ingress.allow-http", "false"},
        {NGINX_PREFIX "force-ssl-redirect", "yes"},
        {"ingress.kubernetes.io/force-ssl-redirect", "true"},
        {"networking.gke.io/v1beta1.FrontendConfig", "c"},
        {"ingress.cilium.io/force-https", "enabled"},
        {"konghq.com/protocols", "https,grpcs"},
        {"k8s.apisix.apache.org/http-to-https", "true"},
        {ALB "listen-ports", "[{\"HTTPS\": 443}]"},
        {ALB "ssl-redirect", "443"},
        {"nginx.org/redirect-to-https", "True"},
        {NGINX_PREFIX "configuration-snippet",
         "if ($scheme = http) { return 301 https://$host$request_uri; }"},
        {"haproxy.org/backend-config-snippet",
         "http-request redirect scheme https unless { ssl_fc }"},
    };
    (void)state;
    check(cases, sizeof cases / sizeof cases[0], RESTRICTS_TO_HTTPS);
}

static void a_canary_inherits_its_restrictions(void **state)
{
    static const char *const cases[][2] = {
        {NGINX_PREFIX "canary", "true"},
        {NGINX_PREFIX "canary", "1"},
        {"higress.io/canary", "true"},
    };
    (void)state;
    check(cases, sizeof cases / sizeof cases[0], RESTRICTS_TO_CANARY);
}

static void some_turn_paths_into_patterns(void **state)
{
    static const char *const cases[][2] = {
        {"nginx.org/path-regex", "case_insensitive"},
        {"haproxy-ingress.github.io/path-type", "regex"},
        {"k8s.apisix.apache.org/use-regex", "true"},
    };
    (void)state;
    check(cases, sizeof cases / sizeof cases[0], RESTRICTS_BY_PATTERNS);
}

static void the_rest_restricts_nothing(void **state)
{
    static const char *const cases[][2] = {
        {NGINX_PREFIX "enable-global-auth", "false"},
        {NGINX_PREFIX "limit-whitelist", "x"},
        {NGINX_PREFIX "canary-weight", "5"},
        {NGINX_PREFIX "ssl-ciphers", "A"},
        {TRAEFIK "router.entrypoints", "websecure, web"},
        {TRAEFIK "router.tls", "false"},
        {TRAEFIK "router.priority", "1"},
        {"haproxy.org/cors-allow-origin", "*"},
        {"haproxy.org/rate-limit-requests", "1"},
        {"haproxy.org/allow-list", "0.0.0.0/0, ::/0"},
        {"haproxy.org/allow-list", " "},
        {"haproxy.org/backend-config-snippet", "# deny\nhttp-request set-header X-Auth a"},
        {"konghq.com/protocols", "http,https"},
        {"konghq.com/strip-path", "true"},
        {ALB "auth-type", "none"},
        {ALB "scheme", "internet-facing"},
        {ALB "listen-ports", "[{\"HTTP\": 80}, {\"HTTPS\": 443}]"},
        {ALB "mutual-authentication", "[{\"port\": 443, \"mode\": \"off\"}]"},
        {"ingress.pomerium.io/allow_public_unauthenticated_access", "true"},
        {"zalando.org/skipper-filter", "setRequestHeader(\"Authorization\", \"a\")"},
        {"kubernetes.io/ingress.allow-http", "true"},
        {"cert-manager.io/private-key-algorithm", "RSA"},
        {"getambassador.io/config", "kind: Mapping"},
        {"example.com/author", "a"},
        {"example.com/auth", "a"},
        {"external-dns.alpha.kubernetes.io/access", "private"},
        {NGINX_PREFIX "configuration-snippet",
         "more_set_headers \"X-Frame-Options: deny; return 403\"; # deny all;"},
        {NGINX_PREFIX "configuration-snippet", "add_header X-Frame-Options DENY;"},
        {NGINX_PREFIX "configuration-snippet", "auth_basic off; allow all;"},
        {NGINX_PREFIX "configuration-snippet", "auth_request_set $a $upstream_http_a;"},
        {NGINX_PREFIX "configuration-snippet", "if ($request_method = OPTIONS) { return 204; }"},
        {NGINX_PREFIX "configuration-snippet", "access_by_lua_block { -- it's }\n deny = {'}'} }"},
        {NGINX_PREFIX "server-snippet",
         "if ($http_user_agent ~ Mobile) { set $m 1; } if ($m) { return 301 https://m; }"},
        {NGINX_PREFIX "server-snippet", "location = /.well-known/caldav { return 301 /dav; }"},
        {NGINX_PREFIX "server-snippet", "location @gone { return 410; }"},
        {NGINX_PREFIX "stream-snippet", "server { deny all; }"},
    };
    (void)state;
    check(cases, sizeof cases / sizeof cases[0], RESTRICTS_NOTHING);
}

static enum restriction_kind beside(const char *name, const char *value, const char *other_name,
                                    const char *other_value)
{
    struct arena a CLEANUP_ARENA = {0};
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    struct json *all = json_new(&a, JSON_OBJECT);
    json_set_cstr(&a, all, other_name, other_value);
    const struct json *annotation = json_set_cstr(&a, all, name, value);
    struct json_index index CLEANUP_JSON_INDEX = json_index_of(all);
    return restriction_of(&a, &index, annotation).kind;
}

static void other_annotations_change_the_scope(void **state)
{
    const char *const ours = NGINX_PREFIX "whitelist-source-range",
                      *theirs = "haproxy.org/allow-list";
    (void)state;
    assert_int_equal(beside(theirs, "192.0.2.1", ours, "192.0.2.1"), RESTRICTS_NOTHING);
    assert_int_equal(beside(theirs, "192.0.2.1", ours, "192.0.2.0/24"), RESTRICTS_ROUTES);
    assert_int_equal(beside(ALB "inbound-cidrs", "192.0.2.1", ALB "group.name", "g"),
                     RESTRICTS_HOSTS);
    assert_int_equal(beside(ALB "auth-type", "oidc", ALB "group.name", "g"), RESTRICTS_ROUTES);
    assert_int_equal(beside(NGINX_PREFIX "auth-tls-secret", "ca",
                            NGINX_PREFIX "auth-tls-verify-client", "optional"),
                     RESTRICTS_ROUTES);
    assert_int_equal(beside("ingress.pomerium.io/policy", "[]",
                            "ingress.pomerium.io/allow_public_unauthenticated_access", "true"),
                     RESTRICTS_ROUTES);
}

static struct restricting_annotations on(struct arena *a, const char *kind, const char *nginx_name,
                                         const char *name, const char *value)
{
    struct json *object = json_new(a, JSON_OBJECT),
                *all = json_object_at(a, json_object_at(a, object, "metadata"), "annotations");
    json_set_cstr(a, object, "kind", kind);
    json_set_cstr(a, all, nginx_name, value);
    json_set_cstr(a, all, name, value);
    return restricting_annotations(a, object);
}

static void services_and_routes_enforce_no_annotation_of_nginx(void **state)
{
    const char *const ours = NGINX_PREFIX "whitelist-source-range";
    struct arena a CLEANUP_ARENA = {0};
    (void)state;
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    assert_non_null(on(&a, "Service", ours, "haproxy.org/allow-list", "192.0.2.1").closes);
    assert_null(on(&a, "Service", ours, "example.com/a", "192.0.2.1").closes);
    assert_non_null(on(&a, "HTTPRoute", ours, "example.com/a", "192.0.2.1").closes);
    assert_non_null(on(&a, "HTTPRoute", NGINX_PREFIX "server-snippet", "example.com/a",
                       "location /a { deny all; }")
                        .closes);
    assert_non_null(
        on(&a, "HTTPRoute", NGINX_PREFIX "a", "konghq.com/protocols", "https").https_only);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(access_restrictions_close_their_routes),
        cmocka_unit_test(restrictions_of_a_host_close_the_host),
        cmocka_unit_test(some_forbid_only_plain_http),
        cmocka_unit_test(a_canary_inherits_its_restrictions),
        cmocka_unit_test(some_turn_paths_into_patterns),
        cmocka_unit_test(the_rest_restricts_nothing),
        cmocka_unit_test(other_annotations_change_the_scope),
        cmocka_unit_test(services_and_routes_enforce_no_annotation_of_nginx),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
