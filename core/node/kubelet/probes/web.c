/*
 * httpGet and tcpSocket of probes and hooks. Redirects are followed as long as they stay on the host that
 * was asked; one that leads elsewhere is a success with a warning, as upstream's prober has it.
 */
#include "node/kubelet/containers/container.h"
#include "node/kubelet/context.h"
#include "node/kubelet/network/network.h"
#include "node/kubelet/pod.h"
#include "node/kubelet/probes/action_int.h"

#include <stdio.h>

#include "lib/base/kubernetes.h"
#include "lib/base/limits.h"
#include "lib/base/str_buffer.h"

enum { MOST_REDIRECTS = 10, HOST_BYTES = 256, MESSAGE_BYTES = 1024 };
/* Holds the request of any pod: escaping makes three bytes of one. */
enum { REQUEST_BYTES = 4 * LIMIT_OBJECT_BYTES };

struct web {
    struct node *node;
    struct net_addr to;
    bool get, tls, hook;
    char host[HOST_BYTES]; /* as a URL names it: where redirects may lead */
    bool named;            /* host is not an IP address */
    struct resolve *lookup;
    struct err lookup_failure;
    char *target; /* path and query */
    struct buf headers; /* of the spec, each with its line end; but Host */
    char *host_header;  /* of the spec, or NULL; only for the first target and those relative to it */
    unsigned redirects;
    struct httpget *connection;
    action_done_fn *done;
    void *ctx;
};

/* ---- addresses ---- */

static uint16_t port_of(const struct json *container, const struct json *port)
{
    if (json_is(port, JSON_INT))
        return (uint16_t)json_i64(port, 0);
    for (struct json *p = json_first(json_get(container, "ports")); p; p = p->next)
        if (str_eq(json_path_str(p, "name"), json_str(port)))
            return (uint16_t)json_path_i64(p, "containerPort", 0);
    int64_t number;
    return str_to_i64(json_str(port), &number) == 0 && number > 0 && number < 65536 ? (uint16_t)number : 0;
}

int web_address(struct container *c, const struct json *container, const struct json *target,
                struct net_addr *ret_addr, struct err *err)
{
    const struct pod *p = c->pod;
    struct str host = json_path_str(target, "host");
    uint16_t port = port_of(container, json_get(target, "port"));
    if (port == 0)
        return err_set(err, E_INVALID, "the handler's port is neither a number nor the name of a port");
    if (host.n) {
        if (net_addr_parse(str_is(host, "localhost") ? STR("127.0.0.1") : host, false, ret_addr) < 0)
            *ret_addr = (struct net_addr){0};
    } else {
        *ret_addr = network_pod_ips(p).at[0];
    }
    ret_addr->port = port;
    return 0;
}

/* ---- the request ---- */

/* The value of the first header of that name, or NULL. */
static const char *first_header(const struct json *headers, struct str name)
{
    for (const struct json *h = json_first(headers); h; h = h->next)
        if (str_eq_nocase(json_path_str(h, "name"), name))
            return json_path_cstr(h, "value");
    return NULL;
}

/* As Go spells it: "x-a" as "X-A". */
static void put_header(struct buf *out, struct str name, struct str value)
{
    for (size_t i = 0; i < name.n; i++) {
        const char lower = (char)(name.p[i] | 0x20);
        const bool starts_word = i == 0 || name.p[i - 1] == '-';
        buf_putc(out, lower < 'a' || lower > 'z' ? name.p[i] : starts_word ? (char)(lower - 0x20) : lower);
    }
    buf_printf(out, ": " STR_FMT "\r\n", STR_ARG(str_trim(value)));
}

/* Only the first Host and User-Agent count. An empty first User-Agent or Accept removes that header. */
static int take_headers(struct web *w, const struct json *headers, struct err *err)
{
    const char *host = first_header(headers, STR("Host")), *accept = first_header(headers, STR("Accept"));
    const char *agent = first_header(headers, STR("User-Agent"));
    for (const struct json *h = json_first(headers); h; h = h->next) {
        const struct str name = json_path_str(h, "name"), value = json_path_str(h, "value");
        if (strcspn(value.p, "\r\n") < value.n)
            return err_set(err, E_INVALID, "the value of the header " STR_FMT " has a line break or a NUL", STR_ARG(name));
        if (str_eq_nocase(name, STR("Accept")) ? accept[0] : !str_eq_nocase(name, STR("Host")) && !str_eq_nocase(name, STR("User-Agent")))
            put_header(&w->headers, name, value);
    }
    if (host && host[0])
        node_text_set(&w->host_header, host);
    if (!agent || agent[0])
        put_header(&w->headers, STR("User-Agent"), str_of(agent ? agent : "kube-probe/1." KUBERNETES_MINOR));
    if (!accept)
        put_header(&w->headers, STR("Accept"), STR("*/*"));
    return w->headers.failed ? -E_NOMEM : 0;
}

static bool has_any(struct str text, const char *set)
{
    for (size_t i = 0; i < text.n; i++)
        if ((unsigned char)text.p[i] <= ' ' || (unsigned char)text.p[i] > '~' || strchr(set, text.p[i]))
            return true;
    return false;
}

/* Escapes spaces, control characters, bytes beyond ASCII and those in `set`. */
static void put_escaped(struct buf *out, struct str text, const char *set)
{
    for (size_t i = 0; i < text.n; i++)
        if (has_any(str_make(text.p + i, 1), set))
            buf_printf(out, "%%%02X", (unsigned char)text.p[i]);
        else
            buf_putc(out, text.p[i]);
}

static bool has_bad_escape(struct str path)
{
    uint8_t byte;
    for (size_t i = 0; i < path.n; i++)
        if (path.p[i] == '%' && (path.n - i < 3 || hex_decode(&byte, 1, str_make(path.p + i + 1, 2)) < 0))
            return true;
    return false;
}

#define NOT_IN_PATH "\"<>\\^`{|}"
#define DISCOURAGED "!'()*[]" /* Go escapes these only in a path that needs other escapes */

/* `base` and `rest` become the target, without a fragment, and escaped as Go does. */
static int set_target(struct web *w, struct str base, struct str rest)
{
    struct buf b CLEANUP_BUF = {0};
    size_t n = 0, end;
    buf_init(&b, REQUEST_BYTES);
    buf_append_str(&b, base.n || str_starts(rest, STR("/")) ? base : STR("/"));
    while (n < rest.n && rest.p[n] != '?' && rest.p[n] != '#')
        n++;
    for (end = n; end < rest.n && rest.p[end] != '#';)
        end++;
    const struct str path = str_make(rest.p, n);
    if (has_bad_escape(path)) { /* it is no URL, so all of it is the path */
        put_escaped(&b, rest, NOT_IN_PATH DISCOURAGED "%?#");
    } else {
        put_escaped(&b, path, has_any(path, NOT_IN_PATH) ? NOT_IN_PATH DISCOURAGED : "");
        put_escaped(&b, str_make(rest.p + n, end - n), "");
    }
    char *target = buf_take(&b, &n);
    if (!target)
        return -E_NOMEM;
    mem_free(w->target);
    w->target = target;
    return 0;
}

static void answered(void *ctx, const struct httpget_answer *answer);

static int ask(struct web *w)
{
    struct buf head CLEANUP_BUF = {0};
    struct httpget_request r = {.node = w->node, .to = w->to, .tls = w->tls};
    char at[NET_ADDR_TEXT];
    buf_init(&head, REQUEST_BYTES);
    if (w->get) {
        buf_printf(&head, "GET %s HTTP/1.1\r\n", w->target);
        if (w->named && !w->host_header)
            buf_printf(&head, "Host: %s:%u\r\n", w->host, w->to.port);
        else
            buf_printf(&head, "Host: %s\r\n", w->host_header ? w->host_header : net_addr_format(&w->to, true, at));
        buf_append_str(&head, buf_str(&w->headers));
        buf_puts(&head, "Connection: close\r\n\r\n");
        r.head = buf_str(&head);
    }
    return head.failed ? -E_NOMEM : httpget_start(&r, answered, w, &w->connection);
}

/* ---- redirects ---- */

static struct str header_of(struct str head, struct str name)
{
    struct str line;
    while (str_split(&head, '\n', &line) && line.n > 1) {
        ptrdiff_t colon = str_find_byte(line, ':');
        if (colon > 0 && str_eq_nocase(str_make(line.p, (size_t)colon), name))
            return str_trim(str_make(line.p + colon + 1, line.n - (size_t)colon - 1));
    }
    return (struct str){NULL, 0};
}

/* "http://host:port/path": the target behind the authority. False: it leads to another host, or to what
 * is no address here. */
static bool take_authority(struct web *w, bool tls, struct str rest, struct str *ret_target)
{
    size_t n = 0;
    struct net_addr to = {0};
    char host[HOST_BYTES];
    while (n < rest.n && !strchr("/?#", rest.p[n]))
        n++;
    struct str authority = str_make(rest.p, n);
    if (w->named) {
        struct str name;
        uint64_t port = 0;
        if (!str_split(&authority, ':', &name) || !str_is(name, w->host) ||
            (authority.n && (str_to_u64(authority, &port) < 0 || port > UINT16_MAX)))
            return false;
        to.port = (uint16_t)port;
    } else if (net_addr_parse(authority, true, &to) < 0 || !cstr_eq(net_addr_format(&to, false, host), w->host)) {
        return false;
    }
    w->to.port = to.port ? to.port : tls ? 443 : 80;
    w->tls = tls;
    node_text_set(&w->host_header, NULL);
    *ret_target = str_make(rest.p + n, rest.n - n);
    return true;
}

/* Takes "." and ".." out of a path that begins with a slash; the query stays. */
static void clean_path(char *target)
{
    char *from = target, *to = target;
    while (*from && *from != '?') {
        size_t n = 1 + strcspn(from + 1, "/?");
        bool last = from[n] != '/';
        bool dot = n == 2 && from[1] == '.', up = n == 3 && from[1] == '.' && from[2] == '.';
        while (up && to > target && *--to != '/')
            ;
        if (!dot && !up) {
            memmove(to, from, n);
            to += n;
        } else if (last) {
            *to++ = '/';
        }
        from += n;
    }
    memmove(to, from, strlen(from) + 1);
}

/* Where an answer leads, taken as the next target. False: not to this host. */
static bool take_location(struct web *w, struct str location)
{
    struct str rest = location, base = {0};
    ptrdiff_t fragment = str_find_byte(rest, '#');
    rest.n = fragment >= 0 ? (size_t)fragment : rest.n;
    if (str_starts(rest, STR("//"))) {
        if (!take_authority(w, w->tls, str_make(rest.p + 2, rest.n - 2), &rest))
            return false;
    } else if (str_starts(rest, STR("http://")) || str_starts(rest, STR("https://"))) {
        size_t scheme = rest.p[4] == 's' ? 8 : 7;
        if (!take_authority(w, scheme == 8, str_make(rest.p + scheme, rest.n - scheme), &rest))
            return false;
    } else if (rest.n && rest.p[0] != '/') { /* relative to the last path */
        ptrdiff_t colon = str_find_byte(rest, ':');
        if (colon >= 0 && memchr(rest.p, '/', (size_t)colon) == NULL && memchr(rest.p, '?', (size_t)colon) == NULL)
            return false; /* another scheme */
        base = str_make(w->target, strcspn(w->target, "?"));
        while (rest.p[0] != '?' && base.n > 0 && base.p[base.n - 1] != '/')
            base.n--;
    }
    if (set_target(w, base, rest) < 0)
        return false;
    clean_path(w->target);
    return true;
}

static bool follows(int status)
{
    return status == 301 || status == 302 || status == 303 || status == 307 || status == 308;
}

/* ---- the answer ---- */

static void redirected(struct web *w, const struct httpget_answer *answer)
{
    char text[MESSAGE_BYTES];
    struct str location = header_of(answer->head, STR("location"));
    if (!follows(answer->status) || !location.n || !take_location(w, location)) {
        str_shorten_format(text, sizeof text, "Probe terminated redirects, Response body: " STR_FMT,
                           STR_ARG(answer->body));
        w->done(w->ctx, w->hook ? ACTION_SUCCESS : ACTION_WARNING, text);
        return;
    }
    httpget_free(w->connection);
    w->connection = NULL;
    int rc = ++w->redirects >= MOST_REDIRECTS ? -E_LIMIT : ask(w);
    if (rc < 0)
        w->done(w->ctx, ACTION_FAILURE, rc == -E_LIMIT ? "stopped after 10 redirects" : err_text(rc));
}

static void answered(void *ctx, const struct httpget_answer *answer)
{
    struct web *w = ctx;
    char text[64];
    if (answer->failure) {
        w->done(w->ctx, ACTION_FAILURE, answer->failure);
    } else if (answer->status / 100 == 3) {
        redirected(w, answer);
    } else if (w->hook || !w->get || answer->status / 100 == 2) {
        w->done(w->ctx, ACTION_SUCCESS, "");
    } else {
        snprintf(text, sizeof text, "HTTP probe failed with statuscode: %d", answer->status);
        w->done(w->ctx, ACTION_FAILURE, text);
    }
}

static void resolved(void *ctx, int rc, const struct net_addr *addrs, size_t count)
{
    struct web *w = ctx;
    w->lookup = NULL;
    if (rc < 0 || !count) {
        w->done(w->ctx, ACTION_FAILURE, w->lookup_failure.text);
        return;
    }
    w->to = addrs[0];
    if ((rc = ask(w)) < 0)
        w->done(w->ctx, ACTION_ERROR, err_text(rc));
}

/* host: as the handler has it. A name is looked up as the node sees it. */
static int begin(struct web *w, struct str host, struct err *err)
{
    const struct resolve_options options = {.loop = w->node->loop, .net = w->node->o.net, .source = w->node->o.names,
                                            .done = resolved, .ctx = w, .err = &w->lookup_failure};
    w->named = host.n && (!w->to.family || str_is(host, "localhost"));
    if (!w->named)
        net_addr_format(&w->to, false, w->host);
    else if (has_any(host, "/:@") || !str_copy(w->host, sizeof w->host, host))
        return err_set(err, E_INVALID, "host %.300s of the handler is neither a name nor an IP address", host.p);
    return w->named && !w->to.family ? resolve_start(&options, w->host, w->to.port, &w->lookup) : ask(w);
}

/* Upstream reads a handler's path as a URL, and replaces its scheme and host. */
static struct str without_authority(struct str path)
{
    const size_t n = str_starts(path, STR("http://"))    ? 7
                     : str_starts(path, STR("https://")) ? 8
                     : str_starts(path, STR("//")) && !str_starts(path, STR("///")) ? 2 : 0;
    const size_t end = n ? n + strcspn(path.p + n, "/?#") : 0;
    return str_make(path.p + end, path.n - end);
}

int web_start(struct container *c, const struct json *container, const struct json *handler, bool hook,
              action_done_fn *done, void *ctx, struct web **ret_web, struct err *err)
{
    const struct json *get = json_get(handler, "httpGet"), *target = get ? get : json_get(handler, "tcpSocket");
    struct str path = without_authority(json_path_str(get, "path"));
    struct web *w = mem_zalloc(sizeof *w);
    if (!w)
        return err_set(err, E_NOMEM, "out of memory");
    *w = (struct web){.node = c->pod->node, .get = get != NULL, .hook = hook, .done = done, .ctx = ctx,
                      .tls = cstr_eq(json_path_cstr(get, "scheme"), "HTTPS")};
    buf_init(&w->headers, REQUEST_BYTES);
    int rc = web_address(c, container, target, &w->to, err);
    if (rc == 0) {
        rc = set_target(w, (struct str){0}, path);
        if (rc == 0)
            rc = take_headers(w, json_get(get, "httpHeaders"), err);
        if (rc == 0)
            rc = begin(w, json_path_str(target, "host"), err);
        if (rc < 0 && !err->code)
            err_set(err, -rc, "%s", err_text(rc));
    }
    if (rc < 0)
        web_free(w);
    else
        *ret_web = w;
    return rc;
}

void web_free(struct web *w)
{
    if (!w)
        return;
    resolve_cancel(w->lookup);
    httpget_free(w->connection);
    buf_done(&w->headers);
    mem_free(w->host_header);
    mem_free(w->target);
    mem_free(w);
}
