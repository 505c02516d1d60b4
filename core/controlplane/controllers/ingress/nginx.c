/*
 * Support for ingress-nginx annotations. Each is either implemented or named in a warning event on
 * the Ingress, as are those of other controllers. If one that restricts access is not implemented,
 * its routes return 503 (restriction.h). Source: kubernetes.github.io/ingress-nginx, "Annotations".
 */
#include "controlplane/controllers/ingress/nginx_int.h"

enum { LONGEST_S = 24 * 24 * 3600, TRIES_MAX = 10, BURST_FACTOR = 5 };

static bool is_word(struct str value, const char *word)
{
    return str_eq_nocase(value, str_of(word));
}

static void read_limits(struct nginx_reader *r)
{
    static const char *const timeouts[][2] = {{"proxy-connect-timeout", "connectMs"},
                                              {"proxy-send-timeout", "sendMs"},
                                              {"proxy-read-timeout", "readMs"}};
    static const char units[] = "kKmMgG";
    struct arena *a = r->job->a;
    int64_t n;
    for (size_t i = 0; i < sizeof timeouts / sizeof timeouts[0]; i++)
        if ((n = nginx_take_number(r, timeouts[i][0], 1, LONGEST_S)))
            json_set_i64(a, r->out.route, timeouts[i][1], n * 1000);
    if ((n = nginx_take_number(r, "proxy-next-upstream-tries", 1, TRIES_MAX)))
        json_set_i64(a, r->out.route, "tries", n);
    if (is_word(annotation_of(r->job->object, NGINX_PREFIX "proxy-next-upstream"), "off"))
        json_set_i64(a, r->out.route, "tries", 1);
    if ((n = nginx_take_number(r, "proxy-next-upstream-timeout", 0, LONGEST_S)))
        json_set_i64(a, r->out.route, "retryMs", n * 1000);
    struct str size = nginx_take(r, "proxy-body-size");
    if (!size.n)
        return;
    const char *unit = strchr(units, size.p[size.n - 1]);
    const int shift = unit ? 10 * ((int)(unit - units) / 2 + 1) : 0;
    if (str_to_i64(str_make(size.p, size.n - (unit != NULL)), &n) < 0 || n < 0 ||
        n > INT64_MAX >> shift)
        nginx_refuse(r, "is not a size like 8m");
    else
        json_set_i64(a, r->out.route, "bodyBytes", n << shift);
}

static void read_protocol(struct nginx_reader *r)
{
    struct str value = nginx_take(r, "backend-protocol");
    const bool http2 = is_word(value, "GRPC") || is_word(value, "GRPCS"),
               tls = is_word(value, "HTTPS") || is_word(value, "GRPCS");
    if (http2 || tls || is_word(value, "HTTP")) {
        json_set_bool(r->job->a, r->out.backend, "http2", http2);
        json_set_bool(r->job->a, r->out.backend, "tls", tls);
    } else if (value.n) {
        nginx_refuse(r, "is not one of HTTP, HTTPS, GRPC and GRPCS");
    }
}

static void read_redirect(struct nginx_reader *r, const char *name, int64_t status)
{
    struct str location = nginx_take_text(r, name, NGINX_URL_VARIABLES);
    const int64_t code = nginx_take_number(r, job_text(r->job, "%s-code", name), 300, 308);
    struct json *answer = location.n ? json_object_at(r->job->a, r->out.route, "answer") : NULL;
    json_set_str(r->job->a, answer, "location", location);
    json_set_i64(r->job->a, answer, "status", code ? code : status);
}

static void read_rewrites(struct nginx_reader *r)
{
    struct job *j = r->job;
    struct str value = nginx_take_text(r, "rewrite-target", NGINX_GROUPS);
    if (str_starts(value, STR("http://")) || str_starts(value, STR("https://")))
        nginx_refuse(r, "is a URL, not a path");
    else
        r->out.target = value;
    r->out.regex = nginx_take_bool(r, "use-regex", false);
    r->out.app_root = nginx_take_text(r, "app-root", NGINX_NO_VARIABLES);
    if ((value = nginx_take_text(r, "upstream-vhost", NGINX_NO_VARIABLES)).n)
        json_set_path(j->a, r->out.route, "urlRewrite.hostname", json_new_str(j->a, value));
    if ((value = nginx_take_text(r, "x-forwarded-prefix", NGINX_NO_VARIABLES)).n) {
        struct json *header =
            job_append(j, json_object_at(j->a, r->out.route, "requestHeaderModifier"), "set");
        json_set_cstr(j->a, header, "name", "x-forwarded-prefix");
        json_set_str(j->a, header, "value", value);
    }
    read_redirect(r, "permanent-redirect", 301);
    read_redirect(r, "temporal-redirect", 302);
}

/* Each path has its own copy, and no valid one is longer than a dot and a domain name. */
static const char *take_attribute(struct nginx_reader *r, const char *name, const char *before)
{
    enum { VALUE_BYTES = 254 };
    const char *text = nginx_take_token(r, name, before, "");
    if (strlen(text) <= strlen(before) + VALUE_BYTES)
        return text;
    nginx_refuse(r, "is too long to be valid");
    return "";
}

static void read_affinity(struct nginx_reader *r)
{
    struct job *j = r->job;
    struct str kind = nginx_take(r, "affinity");
    if (kind.n && !str_is(kind, "cookie"))
        nginx_refuse(r, "is not cookie");
    struct json *cookie =
        str_is(kind, "cookie") ? json_object_at(j->a, r->out.route, "cookie") : NULL;
    const int64_t age = nginx_take_number(r, "session-cookie-max-age", 1, INT32_MAX),
                  expires = nginx_take_number(r, "session-cookie-expires", 1, INT32_MAX);
    const char *site = take_attribute(r, "session-cookie-samesite", "; SameSite="),
               *domain = take_attribute(r, "session-cookie-domain", "; Domain=");
    json_set_cstr(j->a, cookie, "name",
                  nginx_take_token(r, "session-cookie-name", "", "INGRESSCOOKIE"));
    json_set_cstr(j->a, cookie, "attributes",
                  job_text(j, "%s%s%s%s",
                           age || expires ? job_text(j, "; Max-Age=%ld", age ? age : expires) : "",
                           site, domain,
                           nginx_take_bool(r, "session-cookie-secure", false) ? "; Secure" : ""));
    r->out.cookie_path = nginx_take_text(r, "session-cookie-path", NGINX_NO_VARIABLES);
}

static void read_ranges(struct nginx_reader *r, const char *name, struct json *in,
                        const char *member)
{
    struct str value = nginx_take(r, name);
    struct json *list = ranges_of(r->job, value);
    if (json_count(list))
        json_set(r->job->a, in, member, list);
    else if (value.n)
        nginx_refuse(r, "is not a comma-separated list of CIDRs");
}

static void read_client_limits(struct nginx_reader *r)
{
    static const char *const rows[][2] = {{"limit-connections", "connections"},
                                          {"limit-rps", "perSecond"},
                                          {"limit-rpm", "perMinute"}};
    struct arena *a = r->job->a;
    struct json *limits = NULL;
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        const int64_t n = nginx_take_number(r, rows[i][0], 0, INT32_MAX);
        if (n && r->out.passthrough)
            nginx_refuse(r, "cannot be enforced with ssl-passthrough");
        else if (n)
            json_set_i64(a, limits = json_object_at(a, r->out.route, "limits"), rows[i][1], n);
    }
    const int64_t factor = nginx_take_number(r, "limit-burst-multiplier", 0, INT32_MAX);
    json_set_i64(a, limits, "burstFactor", factor ? factor : BURST_FACTOR);
    read_ranges(r, "limit-whitelist", limits, "exempt");
    read_ranges(r, "limit-allowlist", limits, "exempt");
}

static void read_cors(struct nginx_reader *r)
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
        nginx_take_bool(r, "enable-cors", false) ? json_object_at(a, r->out.route, "cors") : NULL;
    struct str origins = nginx_take(r, "cors-allow-origin");
    nginx_set_list(a, cors, "origins", origins.n ? origins : STR("*"));
    json_set_bool(a, cors, "credentials", nginx_take_bool(r, "cors-allow-credentials", true));
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++)
        json_set_str(a, cors, rows[i][1], nginx_take_field(r, rows[i][0], rows[i][2]));
}

static void read_satisfy(struct nginx_reader *r)
{
    const struct str value = nginx_take(r, "satisfy");
    if (value.n && !is_word(value, "all"))
        job_problem(r->job, NGINX_PREFIX "satisfy supports only all, so a request must pass the "
                                         "source ranges and each authentication");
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
        {"proxy-next-upstream", "off"},  {"proxy-next-upstream", "error timeout"},
        {"proxy-busy-buffers-size"},     {"canary", "false"},
        {"proxy-buffer-size"},           {"proxy-buffers-number"},
        {"client-body-buffer-size"}};
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++)
        if (cstr_eq(name, rows[i][0]) && (!rows[i][1] || is_word(value, rows[i][1])))
            return true;
    return !value.n;
}

/* NULL unless the key has the prefix of class settings, or is a known name without a prefix. */
static const char *why_misplaced(const struct nginx_reader *r, struct str key)
{
    const bool ours = str_starts(key, STR(INGRESS_ANNOTATION));
    const char *name = key.p + (ours ? strlen(INGRESS_ANNOTATION) : 0);
    if (strchr(name, '/'))
        return NULL;
    JSON_EACH (known, r->taken)
        if (str_is(json_str(known), name))
            return job_text(r->job, "must be written as " NGINX_PREFIX "%s", name);
    return ours ? "has the prefix for an IngressClass, while an Ingress takes " NGINX_PREFIX : NULL;
}

static void refuse_unread(struct nginx_reader *r)
{
    JSON_EACH (other, r->unread) {
        r->name = other->key.p;
        const char *why = why_misplaced(r, other->key);
        r->misplaced = why != NULL;
        if (why) {
            nginx_refuse(r, why);
        } else if (str_starts(other->key, STR(NGINX_PREFIX))) {
            if (!is_so_already(r->name + strlen(NGINX_PREFIX), str_trim(json_str(other))))
                nginx_refuse(r, "is not supported");
        } else if (json_str(other).n && /* a chart may have both the old prefix and the new */
                   !job_annotation(r->job, job_text(r->job, "nginx.%s", r->name)).n) {
            nginx_refuse(r, "belongs to another ingress controller");
        }
    }
}

struct nginx nginx_read(struct job *j)
{
    struct nginx_reader r = {.job = j,
                             .out = {.route = json_new(j->a, JSON_OBJECT),
                                     .backend = json_new(j->a, JSON_OBJECT),
                                     .closed_locations = json_new(j->a, JSON_ARRAY)},
                             .taken = json_new(j->a, JSON_ARRAY),
                             .unread =
                                 json_clone(j->a, json_path(j->object, "metadata.annotations"))};
    r.out.plain = !nginx_take_bool(&r, "ssl-redirect", true);
    r.out.passthrough = nginx_take_bool(&r, "ssl-passthrough", false);
    const bool forced = nginx_take_bool(&r, "force-ssl-redirect", false);
    read_limits(&r);
    read_client_limits(&r);
    read_protocol(&r);
    read_rewrites(&r);
    read_affinity(&r);
    read_ranges(&r, "whitelist-source-range", r.out.route, "allow");
    read_ranges(&r, "allowlist-source-range", r.out.route, "allow");
    read_ranges(&r, "denylist-source-range", r.out.route, "deny");
    read_cors(&r);
    nginx_read_external_auth(&r);
    nginx_read_verification(&r);
    nginx_read_passwords(&r);
    read_satisfy(&r);
    const bool enforced = !r.out.closed;
    refuse_unread(&r);
    if (r.out.closed && enforced)
        job_problem(j, "To restrict access, use " NGINX_PREFIX
                       "whitelist-source-range, denylist-source-range, auth-type or auth-url");
    if (r.out.closed) {
        nginx_close_routes(j, &r.out);
    } else if (forced || r.out.https_only) {
        json_set_bool(j->a, r.out.route, "alwaysSecure", true);
    }
    if (!r.out.closed && r.needs_version_2 && !json_get(r.out.route, "answer")) {
        struct json *answer = json_object_at(j->a, r.out.route, "answer");
        json_set_i64(j->a, answer, "status", 503);
        json_set_i64(j->a, answer, "belowVersion", 2);
    }
    return r.out;
}

void nginx_close_routes(struct job *j, struct nginx *n)
{
    n->route = ctl_tree(j->a, "{\"answer\":{\"status\":503}}");
    n->closed = true;
    n->passthrough = false;
}
