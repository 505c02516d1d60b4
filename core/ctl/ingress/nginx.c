/*
 * Support for ingress-nginx annotations. Each is either implemented or named in a warning event on
 * the Ingress. If an access-control annotation is unsupported, the route returns 503. Source:
 * kubernetes.github.io/ingress-nginx, "Annotations".
 */
#include "ctl/ingress/routing.h"
#include "port/password.h"
#include "wire/http/http_url.h"

#define PREFIX "nginx.ingress.kubernetes.io/"
enum { LONGEST_S = 24 * 24 * 3600, TRIES_MAX = 10, USERS_MAX = 1000 };

struct reader {
    struct job *job;
    struct nginx out;
    struct json *unread;
    const char *name; /* of the last that was taken */
    bool closed;
};

static struct str take(struct reader *r, const char *name)
{
    r->name = job_text(r->job, PREFIX "%s", name);
    json_remove(r->unread, r->name);
    struct str value = str_trim(annotation_of(r->job->object, r->name));
    return str_of(job_text(r->job, STR_FMT, STR_ARG(value)));
}

static void refuse(struct reader *r, const char *why)
{
    static const char *const guards[] = {"/auth-",
                                         "-source-range",
                                         "modsecurity",
                                         "/proxy-ssl-verify",
                                         "/router.middlewares",
                                         "/router.tls.options"};
    bool guard = false;
    for (size_t i = 0; i < sizeof guards / sizeof guards[0]; i++)
        guard |= strstr(r->name, guards[i]) != NULL;
    r->closed |= guard;
    job_problem(r->job, job_text(r->job, "%s %s, so %s", r->name, why,
                                 guard ? "requests get 503" : "it is ignored"));
}

static bool is_word(struct str value, const char *word)
{
    return str_eq_nocase(value, str_of(word));
}

static bool take_bool(struct reader *r, const char *name, bool otherwise)
{
    struct str value = take(r, name);
    if (is_word(value, "true") || is_word(value, "false"))
        return is_word(value, "true");
    if (value.n)
        refuse(r, "is neither true nor false");
    return otherwise;
}

/* 0: not given. */
static int64_t take_number(struct reader *r, const char *name, int64_t least, int64_t most)
{
    struct str value = take(r, name);
    int64_t n;
    if (value.n && str_to_i64(value, &n) == 0 && n >= least && n <= most)
        return n;
    if (value.n)
        refuse(r, job_text(r->job, "is not a number from %ld to %ld", least, most));
    return 0;
}

enum variables { NONE, GROUPS, OF_REQUEST };

static bool is_variable(const char *text, enum variables allowed)
{
    static const char *const names[] = {ROUTE_VARIABLES};
    for (size_t i = 0; allowed == OF_REQUEST && i < sizeof names / sizeof names[0]; i++)
        if (str_is(str_make(text, strspn(text, "abcdefghijklmnopqrstuvwxyz_")), names[i]))
            return true;
    return allowed == GROUPS && *text >= '1' && *text <= '9';
}

static struct str take_text(struct reader *r, const char *name, enum variables allowed)
{
    struct str value = take(r, name);
    bool good = is_visible(value);
    for (const char *p = strchr(value.p, '$'); p; p = strchr(p + 1, '$'))
        good &= is_variable(p + 1, allowed);
    if (!good)
        refuse(r, "has an unsupported variable, or a character that must be %-encoded");
    return good ? value : STR("");
}

static void read_limits(struct reader *r)
{
    static const char *const timeouts[][2] = {{"proxy-connect-timeout", "connectMs"},
                                              {"proxy-send-timeout", "sendMs"},
                                              {"proxy-read-timeout", "readMs"}};
    static const char units[] = "kKmMgG";
    struct arena *a = r->job->a;
    int64_t n;
    for (size_t i = 0; i < sizeof timeouts / sizeof timeouts[0]; i++)
        if ((n = take_number(r, timeouts[i][0], 1, LONGEST_S)))
            json_set_i64(a, r->out.route, timeouts[i][1], n * 1000);
    if ((n = take_number(r, "proxy-next-upstream-tries", 1, TRIES_MAX)))
        json_set_i64(a, r->out.route, "tries", n);
    struct str size = take(r, "proxy-body-size");
    if (!size.n)
        return;
    const char *unit = strchr(units, size.p[size.n - 1]);
    const int shift = unit ? 10 * ((int)(unit - units) / 2 + 1) : 0;
    if (str_to_i64(str_make(size.p, size.n - (unit != NULL)), &n) < 0 || n < 0 ||
        n > INT64_MAX >> shift)
        refuse(r, "is not a size like 8m");
    else
        json_set_i64(a, r->out.route, "bodyBytes", n << shift);
}

static void read_protocol(struct reader *r)
{
    struct str value = take(r, "backend-protocol");
    const bool http2 = is_word(value, "GRPC") || is_word(value, "GRPCS"),
               tls = is_word(value, "HTTPS") || is_word(value, "GRPCS");
    if (http2 || tls || is_word(value, "HTTP")) {
        json_set_bool(r->job->a, r->out.backend, "http2", http2);
        json_set_bool(r->job->a, r->out.backend, "tls", tls);
    } else if (value.n) {
        refuse(r, "is not one of HTTP, HTTPS, GRPC and GRPCS");
    }
}

static void read_redirect(struct reader *r, const char *name, int64_t status)
{
    struct str location = take_text(r, name, OF_REQUEST);
    const int64_t code = take_number(r, job_text(r->job, "%s-code", name), 300, 308);
    struct json *answer = location.n ? json_object_at(r->job->a, r->out.route, "answer") : NULL;
    json_set_str(r->job->a, answer, "location", location);
    json_set_i64(r->job->a, answer, "status", code ? code : status);
}

static void read_rewrites(struct reader *r)
{
    struct job *j = r->job;
    struct str value = take_text(r, "rewrite-target", GROUPS);
    if (str_starts(value, STR("http://")) || str_starts(value, STR("https://")))
        refuse(r, "is a URL, not a path");
    else
        r->out.target = value;
    r->out.regex = take_bool(r, "use-regex", false);
    r->out.app_root = take_text(r, "app-root", NONE);
    if ((value = take_text(r, "upstream-vhost", NONE)).n)
        json_set_path(j->a, r->out.route, "urlRewrite.hostname", json_new_str(j->a, value));
    if ((value = take_text(r, "x-forwarded-prefix", NONE)).n) {
        struct json *header =
            job_append(j, json_object_at(j->a, r->out.route, "requestHeaderModifier"), "set");
        json_set_cstr(j->a, header, "name", "x-forwarded-prefix");
        json_set_str(j->a, header, "value", value);
    }
    read_redirect(r, "permanent-redirect", 301);
    read_redirect(r, "temporal-redirect", 302);
}

static const char *take_token(struct reader *r, const char *name, const char *before,
                              const char *otherwise)
{
    struct str value = take(r, name);
    if (value.n && !is_token(value))
        refuse(r, "has a character that is invalid in HTTP");
    return is_token(value) ? job_text(r->job, "%s%s", before, value.p) : otherwise;
}

static void read_affinity(struct reader *r)
{
    struct job *j = r->job;
    struct str kind = take(r, "affinity");
    if (kind.n && !str_is(kind, "cookie"))
        refuse(r, "is not cookie");
    struct json *cookie =
        str_is(kind, "cookie") ? json_object_at(j->a, r->out.route, "cookie") : NULL;
    const int64_t age = take_number(r, "session-cookie-max-age", 1, INT32_MAX),
                  expires = take_number(r, "session-cookie-expires", 1, INT32_MAX);
    const char *site = take_token(r, "session-cookie-samesite", "; SameSite=", ""),
               *domain = take_token(r, "session-cookie-domain", "; Domain=", "");
    json_set_cstr(j->a, cookie, "name", take_token(r, "session-cookie-name", "", "INGRESSCOOKIE"));
    json_set_cstr(j->a, cookie, "attributes",
                  job_text(j, "%s%s%s%s",
                           age || expires ? job_text(j, "; Max-Age=%ld", age ? age : expires) : "",
                           site, domain,
                           take_bool(r, "session-cookie-secure", false) ? "; Secure" : ""));
    r->out.cookie_path = take_text(r, "session-cookie-path", NONE);
}

static void read_ranges(struct reader *r, const char *name, const char *member)
{
    struct str value = take(r, name);
    struct json *list = ranges_of(r->job, value);
    if (json_count(list))
        json_set(r->job->a, r->out.route, member, list);
    else if (value.n)
        refuse(r, "is not a comma-separated list of CIDRs");
}

/* Nothing of the Secret is quoted: who reads events need not be allowed to read that. */
static void add_user(struct job *j, struct json *users, struct str name, struct str hash)
{
    const char *text = job_text(j, STR_FMT, STR_ARG(str_trim(hash)));
    if (password_cost_ms(text) && json_count(users) < USERS_MAX)
        json_set_key(j->a, users, name, json_new_cstr(j->a, text));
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
        add_user(j, users, entry->key, secret_get(j, secret, entry->key.p));
}

static void read_passwords(struct reader *r)
{
    struct job *j = r->job;
    struct buf challenge CLEANUP_BUF = {0};
    struct str type = take(r, "auth-type"), own = str_of(job_text(j, "%s/", j->namespace));
    if (!type.n)
        return;
    if (!str_is(type, "basic"))
        refuse(r, "is not basic");
    buf_init(&challenge, ROUTE_SET_BYTES);
    for (const char *p = take(r, "auth-realm").p; *p; p++)
        buf_printf(&challenge, "%s%c", strchr("\"\\", *p) ? "\\" : "",
                   is_field_value(str_make(p, 1)) ? *p : ' ');
    json_set_cstr(j->a, r->out.route, "challenge",
                  job_text(j, "Basic realm=\"%s\"", buf_cstr(&challenge)));
    const bool map = str_is(take(r, "auth-secret-type"), "auth-map");
    struct str name = take(r, "auth-secret");
    struct json *users = json_object_at(j->a, r->out.route, "users");
    add_users(j, users,
              job_get(j, KIND_SECRET, j->namespace, name.p + (str_starts(name, own) ? own.n : 0)),
              map);
    if (!json_count(users))
        refuse(r, "does not name a Secret with users in this namespace");
}

static struct str take_field(struct reader *r, const char *name, const char *otherwise)
{
    struct str value = take(r, name);
    if (!is_field_value(value))
        refuse(r, "has a character that is invalid in a header");
    return value.n && is_field_value(value) ? value : str_of(otherwise);
}

static void set_list(struct arena *a, struct json *in, const char *member, struct str text)
{
    struct str part;
    while (str_split(&text, ',', &part))
        if (str_trim(part).n)
            json_append(a, json_array_at(a, in, member), json_new_str(a, str_trim(part)));
}

static void read_cors(struct reader *r)
{
    static const char *const rows[][3] = {
        {"cors-allow-methods", "methods", "GET, PUT, POST, DELETE, PATCH, OPTIONS"},
        {"cors-allow-headers", "headers",
         "DNT,Keep-Alive,User-Agent,X-Requested-With,If-Modified-Since,Cache-Control,Content-Type,"
         "Range,Authorization"},
        {"cors-expose-headers", "expose", ""},
        {"cors-max-age", "maxAge", "1728000"}};
    struct arena *a = r->job->a;
    struct json *cors =
        take_bool(r, "enable-cors", false) ? json_object_at(a, r->out.route, "cors") : NULL;
    struct str origins = take(r, "cors-allow-origin");
    set_list(a, cors, "origins", origins.n ? origins : STR("*"));
    json_set_bool(a, cors, "credentials", take_bool(r, "cors-allow-credentials", true));
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++)
        json_set_str(a, cors, rows[i][1], take_field(r, rows[i][0], rows[i][2]));
}

/* Otherwise the client would choose who is asked. */
static bool names_all_hosts(const struct json *ingress)
{
    JSON_EACH (rule, json_path(ingress, "spec.rules"))
        if (strchr("*", *json_path_cstr(rule, "host")))
            return false;
    return !json_path(ingress, "spec.defaultBackend");
}

/* Returns what is wrong, or NULL. */
static const char *resolve_auth_url(struct job *j, struct json *external_auth, struct str text)
{
    const char *host = strstr(text.p, "://"),
               *path = host ? host + 3 + strcspn(host + 3, "/?") : "";
    struct http_url url;
    json_set_cstr(j->a, external_auth, "target",
                  job_text(j, "%s%s", *path == '/' ? "" : "/", path));
    if (strcspn(path, "$") < strcspn(path, "?"))
        return "has a variable in its path";
    if (host && str_is(str_make(host, (size_t)(path - host)), "://$host"))
        return names_all_hosts(j->object)
                   ? NULL
                   : "uses $host, which requires an exact host name in every rule and no "
                     "default backend";
    if (!host || http_url_parse(str_make(text.p, (size_t)(path - text.p)), &url, NULL) < 0 ||
        strpbrk(url.host, "$:,"))
        return "is not an http or https URL with a host name";
    json_set_str(j->a, external_auth, "host", str_make(host + 3, (size_t)(path - host - 3)));
    json_set_bool(j->a, external_auth, "tls", url.https);
    json_set_bool(j->a, external_auth, "http2", false);
    const char *why = backend_by_host(j, url.host, url.port, external_auth);
    return why ? job_text(j, "is not a usable backend (%s)", why) : NULL;
}

static void read_external_auth(struct reader *r)
{
    struct job *j = r->job;
    struct str value = take_text(r, "auth-url", OF_REQUEST);
    if (!value.n)
        return;
    struct json *external_auth = json_object_at(j->a, r->out.route, "inquiry");
    const char *why = r->out.passthrough ? "cannot be enforced with ssl-passthrough"
                                         : resolve_auth_url(j, external_auth, value);
    if (why)
        refuse(r, why);
    json_set_cstr(j->a, external_auth, "method", take_token(r, "auth-method", "", "GET"));
    set_list(j->a, external_auth, "headers", take(r, "auth-response-headers"));
    value = take_text(r, "auth-signin", OF_REQUEST);
    if (value.n && !strstr(value.p, "?rd=") && !strstr(value.p, "&rd="))
        value = str_of(job_text(j, "%s%crd=$scheme://$http_host$escaped_request_uri", value.p,
                                strchr(value.p, '?') ? '&' : '?'));
    json_set_str(j->a, external_auth, "signIn", value);
}

/* Values that ask for what happens anyway; and sizes of buffers, which grow as needed. */
static bool is_so_already(const char *name, struct str value)
{
    static const char *const rows[][2] = {
        {"proxy-buffering", "off"},      {"proxy-request-buffering", "off"},
        {"proxy-http-version", "1.1"},   {"affinity-mode", "persistent"},
        {"load-balance", "round_robin"}, {"proxy-ssl-verify", "off"},
        {"enable-modsecurity", "false"}, {"auth-tls-verify-client", "off"},
        {"service-upstream", "false"},   {"proxy-max-temp-file-size", "0"},
        {"proxy-buffer-size"},           {"proxy-buffers-number"},
        {"client-body-buffer-size"}};
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++)
        if (cstr_eq(name, rows[i][0]) && (!rows[i][1] || is_word(value, rows[i][1])))
            return true;
    return !value.n;
}

/* Traefik's, and those with the old prefix, unless a chart has written them for nginx too. */
static bool is_foreign(struct job *j, struct str name)
{
    return str_starts(name, STR("traefik.ingress.kubernetes.io/")) ||
           (str_starts(name, STR("ingress.kubernetes.io/")) &&
            !annotation_of(j->object, job_text(j, "nginx.%s", name.p)).n);
}

struct nginx nginx_read(struct job *j)
{
    struct reader r = {
        .job = j,
        .out = {.route = json_new(j->a, JSON_OBJECT), .backend = json_new(j->a, JSON_OBJECT)},
        .unread = json_clone(j->a, json_path(j->object, "metadata.annotations"))};
    r.out.plain = !take_bool(&r, "ssl-redirect", true);
    r.out.passthrough = take_bool(&r, "ssl-passthrough", false);
    if (take_bool(&r, "force-ssl-redirect", false))
        json_set_bool(j->a, r.out.route, "alwaysSecure", true);
    if ((r.out.left_out = take_bool(&r, "canary", false)))
        job_problem(j, PREFIX "canary is not supported, so this Ingress gets no requests: use "
                              "weights in an HTTPRoute");
    read_limits(&r);
    read_protocol(&r);
    read_rewrites(&r);
    read_affinity(&r);
    read_ranges(&r, "whitelist-source-range", "allow");
    read_ranges(&r, "allowlist-source-range", "allow");
    read_ranges(&r, "denylist-source-range", "deny");
    read_cors(&r);
    read_external_auth(&r);
    read_passwords(&r);
    if (r.out.passthrough && json_get(r.out.route, "users"))
        refuse(&r, "cannot be enforced with ssl-passthrough");
    JSON_EACH (other, r.unread) {
        r.name = other->key.p;
        if (str_starts(other->key, STR(PREFIX)) &&
            !is_so_already(r.name + strlen(PREFIX), json_str(other)))
            refuse(&r, "is not supported");
        else if (json_str(other).n && is_foreign(j, other->key))
            refuse(&r, "belongs to another ingress controller");
    }
    if (r.closed) {
        r.out.route = ctl_tree(j->a, "{\"answer\":{\"status\":503}}");
        r.out.passthrough = false;
    }
    return r.out;
}
