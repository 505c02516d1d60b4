/* See call.h. As upstream, calls follow redirects and use the proxy. */
#include "controlplane/scheduler/extenders/call.h"

#include "lib/base/limits.h"
#include "lib/codec/time.h"
#include "lib/loop/activity.h"

enum {
    DEFAULT_TIMEOUT_MS = 5000,
    NS_A_MS = 1000000,
    REQUEST_BYTES = 2 * LIMIT_BODY_BYTES,
    RESPONSE_BYTES = 2 * REQUEST_BYTES,
    SHOWN_BODY_BYTES = 200,
};

struct extender_call {
    const struct extenders *all;
    struct arena arena;
    const char *address;
    const char *name; /* for pods' events: the address may have a secret in its path */
    struct url_request *request;
    struct loop_timer failed; /* reports a request that could not start */
    struct activity_callback failed_callback;
    struct err failure;
    extender_done_fn *done;
    void *ctx;
};

int extenders_init(struct extenders *all, struct err *err)
{
    size_t i = 0;
    if (!json_count(all->list) || !all->http)
        return 0;
    if (!(all->tls = mem_zalloc(json_count(all->list) * sizeof *all->tls)))
        return err_set(err, E_NOMEM, "out of memory");
    for (const struct json *e = json_first(all->list); e; e = e->next, i++) {
        const struct url_tls_options o = {.ca_pem = json_path_str(e, "ca")};
        int rc = o.ca_pem.n ? url_tls_new(all->http, &o, &all->tls[i], err) : 0;
        if (rc < 0)
            return err_wrap(err, rc, "scheduler.extenders[%zu].ca", i);
    }
    return 0;
}

void extenders_done(struct extenders *all)
{
    for (size_t i = 0; all->tls && i < json_count(all->list); i++)
        url_tls_free(all->tls[i]);
    mem_free(all->tls);
    all->tls = NULL;
}

static bool is_interested(const struct json *extender, const struct sched_class *class)
{
    const struct json *managed = json_get(extender, "managedResources");
    for (const struct json *r = json_first(managed); r; r = r->next)
        if (resources_extended(&class->requests, json_path_str(r, "name")))
            return true;
    return json_count(managed) == 0;
}

const struct json *extender_next(const struct json *from, const char *verb,
                                 const struct sched_class *class)
{
    while (from && !(json_path_str(from, verb).n && is_interested(from, class)))
        from = from->next;
    return from;
}

bool extenders_count(const struct json *list, const char *resource)
{
    for (const struct json *e = json_first(list); e; e = e->next)
        for (const struct json *r = json_first(json_get(e, "managedResources")); r; r = r->next)
            if (json_path_bool(r, "ignoredByScheduler", false) &&
                cstr_eq(json_path_cstr(r, "name"), resource))
                return true;
    return false;
}

const struct json *extender_member(const struct json *object, const char *name)
{
    const struct json *m = json_is(object, JSON_OBJECT) ? json_first(object) : NULL;
    while (m && !str_eq_nocase(m->key, str_of(name)))
        m = m->next;
    return m;
}

void extender_cancel(struct extender_call *c)
{
    if (!c)
        return;
    loop_timer_cancel(c->all->loop, &c->failed);
    url_request_cancel(c->request);
    arena_done(&c->arena);
    mem_free(c);
}

static void report_failure(void *ctx)
{
    struct extender_call *c = ctx;
    err_wrap(&c->failure, -E_UNAVAILABLE, "%s", c->name);
    c->done(c->ctx, NULL, c->failure.text);
    extender_cancel(c);
}

static int read_response(struct extender_call *c, const struct url_result *result,
                         struct json **ret_response)
{
    struct err *err = &c->failure;
    const int shown = (int)(result->body.n < SHOWN_BODY_BYTES ? result->body.n : SHOWN_BODY_BYTES);
    if (result->deadline_exceeded)
        return err_set(err, E_TIMEOUT, "no response within its httpTimeout");
    if (result->rc < 0 || result->status / 100 != 2)
        return err_set(err, E_UNAVAILABLE, "%s%s%.*s", result->message, shown ? ": " : "", shown,
                       shown ? result->body.p : "");
    if (json_parse(&c->arena, result->body, NULL, ret_response, NULL) < 0)
        return err_set(err, E_SYNTAX, "its response is not JSON, or is too large");
    const char *error = json_cstr(extender_member(*ret_response, "Error"));
    return *error ? err_set(err, E_UNAVAILABLE, "%s", error) : 0;
}

static void on_end(void *ctx, const struct url_result *result)
{
    struct extender_call *c = ctx;
    struct json *response = NULL;
    ACTIVITY_RESUME(&c->failed_callback.origin);
    c->request = NULL;
    if (read_response(c, result, &response) < 0) {
        report_failure(c);
        return;
    }
    c->done(c->ctx, response, NULL);
    extender_cancel(c);
}

static size_t index_of(const struct extenders *all, const struct json *extender)
{
    size_t i = 0;
    for (const struct json *e = json_first(all->list); e != extender; e = e->next)
        i++;
    return i;
}

static int64_t timeout_ms(const struct json *extender)
{
    int64_t ns;
    if (duration_parse(json_path_str(extender, "httpTimeout"), &ns, NULL) < 0 || ns <= 0)
        return DEFAULT_TIMEOUT_MS;
    return ns < NS_A_MS ? 1 : ns / NS_A_MS;
}

static int begin(struct extender_call *c, const struct json *extender, const char *verb,
                 const struct json *body)
{
    const struct http_header headers[] = {{STR("Accept"), STR("application/json")},
                                          {STR("Content-Type"), STR("application/json")}};
    struct buf text CLEANUP_BUF = {0};
    buf_init(&text, REQUEST_BYTES);
    json_write(&text, body);
    if (!c->all->http)
        return err_set(&c->failure, E_UNSUPPORTED, "this scheduler has no network");
    if (text.failed)
        return err_set(&c->failure, E_TOO_LARGE,
                       "the node list is too large for one request: set nodeCacheCapable");
    const struct url_request_options o = {.method = "POST",
                                          .url = str_of(c->address),
                                          .headers = headers,
                                          .header_count = sizeof headers / sizeof *headers,
                                          .body = buf_str(&text),
                                          .tls = c->all->tls[index_of(c->all, extender)],
                                          .idempotent = !cstr_eq(verb, "bindVerb"),
                                          .redirects = URL_REDIRECTS_ANY_ORIGIN,
                                          .deadline_ms = timeout_ms(extender),
                                          .max_body_bytes = RESPONSE_BYTES,
                                          .end = on_end,
                                          .ctx = c};
    return url_request_start(c->all->http, &o, &c->request, &c->failure);
}

struct extender_call *extender_call(const struct extenders *all, const struct json *extender,
                                    const char *verb, const struct json *body,
                                    extender_done_fn *done, void *ctx)
{
    struct extender_call *c = mem_alloc(sizeof *c);
    struct str prefix = json_path_str(extender, "urlPrefix");
    if (!c)
        return NULL;
    *c = (struct extender_call){.all = all, .done = done, .ctx = ctx};
    arena_init(&c->arena, LIMIT_REQUEST_ARENA);
    activity_timer_init(all->loop, &c->failed, &c->failed_callback, report_failure, c);
    prefix.n -= str_ends(prefix, STR("/"));
    c->address =
        arena_printf(&c->arena, STR_FMT "/%s", STR_ARG(prefix), json_path_cstr(extender, verb));
    c->name = arena_printf(&c->arena, "scheduler.extenders[%zu].%s", index_of(all, extender), verb);
    if (!c->address || !c->name) {
        extender_cancel(c);
        return NULL;
    }
    if (begin(c, extender, verb, body) < 0)
        loop_timer_set(all->loop, &c->failed, 0);
    return c;
}
