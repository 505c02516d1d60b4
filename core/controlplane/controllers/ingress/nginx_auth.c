/* The ingress-nginx annotations for authentication: basic, external, and of TLS backends. */
#include <ctype.h>

#include "controlplane/controllers/ingress/nginx_int.h"
#include "controlplane/controllers/ingress/snippet.h"
#include "lib/net/http/http_url.h"
#include "lib/port/crypto.h"
#include "lib/port/password.h"

#define OWN_HOST "$host $http_host $best_http_host $server_name"
/* Directives of auth-snippet that ask for what happens anyway, or only tune nginx. */
#define WITHOUT_EFFECT                                                                           \
    "internal proxy_pass_request_body proxy_http_version proxy_buffer* proxy_busy_buffers_size " \
    "proxy_ssl_server_name client_body_buffer_size access_log"
enum { USERS_MAX = 1000 };

/* Nothing of the Secret is quoted: who reads events need not be allowed to read that. */
static void add_user(struct job *j, struct json *users, struct str name, struct str hash)
{
    const char *text = job_text(j, STR_FMT, STR_ARG(str_trim(hash)));
    if (password_cost_ms(text) && json_count(users) < USERS_MAX)
        job_set_member(j, users, job_text(j, STR_FMT, STR_ARG(name)), json_new_cstr(j->a, text));
    else
        job_problem(j, "A user in auth-secret cannot log in: at most 1000 users are supported, "
                       "hashed with apr1, "
                       "SHA, or bcrypt up to cost 12");
}

static void add_users(struct job *j, struct json *users, const struct json *secret, bool map)
{
    struct str lines = map ? STR("") : secret_get(j, secret, "auth"), line, name, hash;
    while (str_split(&lines, '\n', &line))
        if (!str_starts(line, STR("#")) && str_split(&line, ':', &name) &&
            str_split(&line, ':', &hash))
            add_user(j, users, name, hash);
    JSON_EACH (entry, map ? json_get(secret, "data") : NULL)
        add_user(j, users, entry->key, secret_decode(j, json_str(entry)));
}

void nginx_read_passwords(struct nginx_reader *r)
{
    struct job *j = r->job;
    struct buf challenge CLEANUP_BUF = {0};
    struct str type = nginx_take(r, "auth-type");
    if (!type.n)
        return;
    if (!str_is(type, "basic"))
        nginx_refuse(r, "is not basic");
    buf_init(&challenge, ROUTE_SET_BYTES);
    for (const char *p = nginx_take(r, "auth-realm").p; *p; p++)
        buf_printf(&challenge, "%s%c", strchr("\"\\", *p) ? "\\" : "",
                   is_field_value(str_make(p, 1)) ? *p : ' ');
    json_set_cstr(j->a, r->out.route, "challenge",
                  job_text(j, "Basic realm=\"%s\"", buf_cstr(&challenge)));
    const bool map = str_is(nginx_take(r, "auth-secret-type"), "auth-map");
    struct str name = nginx_take(r, "auth-secret");
    struct json *users = json_object_at(j->a, r->out.route, "users");
    add_users(j, users, job_get(j, KIND_SECRET, j->namespace, nginx_own_name(r, name)), map);
    if (!json_count(users))
        nginx_close(r, "does not name a Secret with users in this namespace");
    else if (r->out.passthrough)
        nginx_close(r, "cannot be enforced with ssl-passthrough");
}

/* Otherwise the client would choose who is asked. */
static bool names_all_hosts(const struct json *ingress)
{
    JSON_EACH (rule, json_path(ingress, "spec.rules"))
        if (strchr("*", *json_path_cstr(rule, "host")))
            return false;
    return !json_path(ingress, "spec.defaultBackend");
}

/* Authelia and authentik serve all namespaces, and these endpoints only judge the caller's session.
 * Returns patterns for the names of the server that has the endpoint, or none. */
static const char *shared_server(const char *target, struct str method)
{
    const struct str path = str_make(target, strcspn(target, "?"));
    if (!matches_any(method, "GET HEAD"))
        return "";
    if (matches_any(path, "/api/authz/auth-request /api/verify"))
        return "*authelia*";
    return str_is(path, "/outpost.goauthentik.io/auth/nginx") ? "*authentik* ak-outpost-*" : "";
}

/* Returns what is wrong, or NULL. */
static const char *resolve_auth_url(struct nginx_reader *r, struct json *auth, struct str text)
{
    struct job *j = r->job;
    const char *mark = strstr(text.p, "://");
    if (!mark)
        return "is not an http or https URL with a host name";
    const struct str host = str_make(mark + 3, strcspn(mark + 3, "/?"));
    const char *path = host.p + host.n;
    const bool variable_path = strcspn(path, "$") < strcspn(path, "?");
    struct http_url url;
    json_set_cstr(j->a, auth, "target", job_text(j, "%s%s", *path == '/' ? "" : "/", path));
    r->needs_version_2 |= variable_path;
    if (matches_any(host, OWN_HOST) && variable_path)
        return "has a variable in both its host and its path";
    if (matches_any(host, OWN_HOST))
        return names_all_hosts(j->object)
                   ? NULL
                   : "uses $host, which requires an exact host name in every rule and no "
                     "default backend";
    if (http_url_parse(str_make(text.p, (size_t)(path - text.p)), &url, NULL) < 0 ||
        strpbrk(url.host, "$:,"))
        return "is not an http or https URL with a host name";
    json_set_str(j->a, auth, "host", host);
    json_set_bool(j->a, auth, "tls", url.https);
    json_set_bool(j->a, auth, "http2", false);
    const char *shared = shared_server(path, json_path_str(auth, "method"));
    const char *why = backend_by_host(j, url.host, url.port, shared, auth);
    return why ? job_text(j, "is not a usable backend (%s)", why) : NULL;
}

static void set_auth_header(struct job *j, struct json *auth, struct str name, struct str value)
{
    char *lower = arena_strndup(j->a, name.p, name.n);
    for (char *p = lower; p && *p; p++)
        *p = (char)tolower((unsigned char)*p);
    if (lower)
        job_set_member(j, json_object_at(j->a, auth, "set"), lower, json_new_str(j->a, value));
}

static void read_auth_snippet(struct nginx_reader *r, struct json *auth)
{
    struct job *j = r->job;
    struct str rest = nginx_take(r, "auth-snippet");
    struct directive d;
    while (snippet_next(&rest, &d)) {
        const struct str value = snippet_unescape(j->a, d.words[2]);
        if (d.kind == DIRECTIVE_SIMPLE && matches_any(d.words[0], WITHOUT_EFFECT))
            continue;
        if (d.kind != DIRECTIVE_SIMPLE || !str_is(d.words[0], "proxy_set_header")) {
            nginx_close(r, "supports only proxy_set_header");
            return;
        }
        if (d.count != 3 || !is_token(d.words[1]) || !is_field_value(value) ||
            !nginx_check_variables(r, value, NGINX_ALL_VARIABLES)) {
            nginx_close(r, "has a proxy_set_header with an invalid name, value or variable");
            return;
        }
        set_auth_header(j, auth, d.words[1], value);
        r->needs_version_2 = true;
    }
}

/* A configuration-snippet may pass on the user's identity with auth_request_set and
 * proxy_set_header. If that were ignored, the client could send those headers itself. */
static void read_identity_headers(struct nginx_reader *r, struct json *auth)
{
    struct job *j = r->job;
    const struct str snippet = annotation_of(j->object, NGINX_PREFIX "configuration-snippet"),
                     prefix = STR("$upstream_http_");
    struct json *variables = json_new(j->a, JSON_OBJECT);
    struct directive d;
    for (struct str rest = snippet; snippet_next(&rest, &d);)
        if (str_is(d.words[0], "auth_request_set") && str_starts(d.words[2], prefix))
            json_set_key(
                j->a, variables, d.words[1],
                json_new_str(j->a, str_make(d.words[2].p + prefix.n, d.words[2].n - prefix.n)));
    for (struct str rest = snippet; snippet_next(&rest, &d);) {
        const struct json *source = json_get_str(variables, d.words[2]);
        if (!source || !matches_any(d.words[0], "proxy_set_header grpc_set_header") ||
            !is_token(d.words[1]))
            continue;
        bool listed = false;
        JSON_EACH (name, json_get(auth, "headers"))
            listed |= str_eq_nocase(json_str(name), d.words[1]);
        if (listed)
            continue;
        json_append(j->a, json_array_at(j->a, auth, "headers"), json_new_str(j->a, d.words[1]));
        json_set_key(j->a, json_object_at(j->a, auth, "sources"), d.words[1],
                     json_clone(j->a, source));
    }
}

static void read_sign_in(struct nginx_reader *r, struct json *auth)
{
    struct job *j = r->job;
    const char *parameter = nginx_take_token(r, "auth-signin-redirect-param", "", "rd");
    struct str url = nginx_take_text(r, "auth-signin", NGINX_ALL_VARIABLES);
    if (url.n && !strstr(url.p, job_text(j, "?%s=", parameter)) &&
        !strstr(url.p, job_text(j, "&%s=", parameter)))
        url = str_of(job_text(j, "%s%c%s=$scheme://$http_host$escaped_request_uri", url.p,
                              strchr(url.p, '?') ? '&' : '?', parameter));
    json_set_str(j->a, auth, "signIn", url);
}

void nginx_read_external_auth(struct nginx_reader *r)
{
    struct job *j = r->job;
    struct str unneeded = STR("auth-always-set-cookie auth-keepalive auth-keepalive-requests "
                              "auth-keepalive-timeout auth-keepalive-share-vars"),
               name;
    if (!str_trim(annotation_of(j->object, NGINX_PREFIX "auth-url")).n)
        return;
    struct json *auth = json_object_at(j->a, r->out.route, "inquiry");
    const char *method = nginx_take_token(r, "auth-method", "", NULL);
    json_set_cstr(j->a, auth, "method", method ? method : "GET");
    if (method) {
        set_auth_header(j, auth, STR("x-original-uri"), STR("$request_uri"));
        set_auth_header(j, auth, STR("x-scheme"), STR("$scheme"));
    }
    struct str value = nginx_take_text(r, "auth-url", NGINX_ALL_VARIABLES);
    const char *why = r->out.passthrough ? "cannot be enforced with ssl-passthrough"
                                         : resolve_auth_url(r, auth, value);
    if (why && value.n)
        nginx_close(r, why);
    nginx_set_list(j->a, auth, "headers", nginx_take(r, "auth-response-headers"));
    JSON_EACH (header, json_get(auth, "headers"))
        if (!is_token(json_str(header)))
            nginx_close(r, "is not a comma-separated list of header names");
    if ((value = nginx_take_text(r, "auth-request-redirect", NGINX_ALL_VARIABLES)).n)
        set_auth_header(j, auth, STR("x-auth-request-redirect"), value);
    read_identity_headers(r, auth);
    read_auth_snippet(r, auth);
    read_sign_in(r, auth);
    while (str_split(&unneeded, ' ', &name))
        nginx_take(r, job_text(j, STR_FMT, STR_ARG(name)));
    if (nginx_take(r, "auth-cache-key").n + nginx_take(r, "auth-cache-duration").n)
        job_problem(j, NGINX_PREFIX "auth-cache-key and auth-cache-duration are ignored: auth-url "
                                    "is called for each request");
}

static void read_tls_secret(struct nginx_reader *r, struct backend_tls_spec *spec)
{
    struct job *j = r->job;
    const struct str name = nginx_take(r, "proxy-ssl-secret");
    if (!name.n)
        return;
    const struct json *secret = job_get(j, KIND_SECRET, j->namespace, nginx_own_name(r, name));
    spec->trust = pem_blocks(j, secret_get(j, secret, "ca.crt"), STR("CERTIFICATE"));
    spec->certificate = pem_blocks(j, secret_get(j, secret, "tls.crt"), STR("CERTIFICATE"));
    spec->key = pem_blocks(j, secret_get(j, secret, "tls.key"), STR("PRIVATE KEY"));
    if (!spec->trust.n)
        nginx_close(r, "does not name a Secret with ca.crt in this namespace");
    else if (!spec->key.n)
        spec->certificate = STR("");
    else if (!cert_matches_key_pem(spec->certificate, spec->key))
        nginx_close(r, "names a Secret whose tls.key does not match its tls.crt");
}

/* Without proxy-ssl-verify, only the client certificate of proxy-ssl-secret applies. */
static void read_client_certificate(struct nginx_reader *r)
{
    struct job *j = r->job;
    const struct str name = nginx_take(r, "proxy-ssl-secret");
    struct backend_tls_spec spec = {.unverified = true};
    if (!name.n)
        return;
    const char *why =
        key_pair_read(j, j->namespace, nginx_own_name(r, name), &spec.certificate, &spec.key);
    if (why) {
        job_problem(j, job_text(j, "%s is ignored: %s", r->name, why));
        return;
    }
    spec.server_name = nginx_take_text(r, "proxy-ssl-name", NGINX_NO_VARIABLES).p;
    nginx_take(r, "proxy-ssl-server-name");
    if ((r->out.verify = arena_alloc(j->a, sizeof spec)))
        *r->out.verify = spec;
}

void nginx_read_verification(struct nginx_reader *r)
{
    struct job *j = r->job;
    if (!str_eq_nocase(str_trim(annotation_of(j->object, NGINX_PREFIX "proxy-ssl-verify")),
                       STR("on"))) {
        read_client_certificate(r);
        return;
    }
    nginx_take(r, "proxy-ssl-verify");
    if (r->out.passthrough)
        nginx_close(r, "cannot be enforced with ssl-passthrough");
    struct backend_tls_spec *spec = r->out.verify = arena_alloc(j->a, sizeof *spec);
    if (!spec)
        return;
    *spec = (struct backend_tls_spec){
        .server_name = nginx_take_text(r, "proxy-ssl-name", NGINX_NO_VARIABLES).p,
        .trust = STR(""),
        .names = STR(""),
        .certificate = STR(""),
        .key = STR("")};
    r->needs_version_2 = true;
    read_tls_secret(r, spec);
    nginx_take(r, "proxy-ssl-server-name");
    if (nginx_take(r, "proxy-ssl-verify-depth").n)
        job_problem(j,
                    NGINX_PREFIX "proxy-ssl-verify-depth is ignored: a chain may have any length");
    struct json *auth = json_get(r->out.route, "inquiry");
    if (r->out.closed || !json_path_bool(auth, "tls", false))
        return;
    struct backend_tls_spec of_auth = *spec;
    const char *host = json_path_cstr(auth, "host");
    if (!*spec->server_name || json_path_bool(r->out.backend, "tls", false))
        of_auth.server_name = job_text(j, "%.*s", (int)strcspn(host, ":"), host);
    backend_verify(j, auth, &of_auth);
}

const char *nginx_verify_backend(struct job *j, const struct nginx *n, const char *service,
                                 struct json *backend)
{
    if (!n->verify || n->closed)
        return NULL;
    if (!json_path_bool(backend, "tls", false) && n->verify->unverified) {
        job_problem(j, NGINX_PREFIX "proxy-ssl-secret is ignored: set backend-protocol to HTTPS");
        return NULL;
    }
    if (!json_path_bool(backend, "tls", false))
        return json_get(json_get(n->route, "inquiry"), "verify") ? NULL
                                                                 : NGINX_PREFIX
                   "proxy-ssl-verify needs TLS, so requests get 503: set "
                   "backend-protocol to HTTPS, or use an https auth-url";
    struct backend_tls_spec spec = *n->verify;
    const char *key = json_path_cstr(backend, "service");
    if (!*spec.server_name)
        spec.server_name = strchr(key, ':') ? job_text(j, "%.*s", (int)strcspn(key, ":"), key)
                                            : job_text(j, "%s.%s.svc", service, j->namespace);
    backend_verify(j, backend, &spec);
    return NULL;
}
