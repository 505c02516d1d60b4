/* See echo.h. */
#include "echo.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

enum { ARENA = 64 << 20 };

struct call {
    struct list link;
    struct client_handlers handlers;
    void *ctx;
    char method[8], path[512], body[];
};

struct echo echo;

static int send_call(void *self, const struct client_request *r, const struct client_handlers *h,
                     void *ctx, struct client_call **ret_call)
{
    struct call *c = calloc(1, sizeof *c + r->body.n + 1);
    (void)self;
    c->handlers = *h;
    c->ctx = ctx;
    str_copy(c->method, sizeof c->method, str_of(r->method));
    str_copy(c->path, sizeof c->path, str_of(r->path));
    str_copy(c->body, r->body.n + 1, r->body);
    list_push_back(&echo.asked, &c->link);
    *ret_call = (struct client_call *)c;
    return 0;
}

static void cancel(void *self, struct client_call *call)
{
    (void)self;
    list_remove(&((struct call *)call)->link);
    free(call);
}

static void tell(const char *resource, const char *type, const char *object)
{
    struct arena a CLEANUP_ARENA;
    struct call *c;
    arena_init(&a, ARENA);
    struct json *tree = NULL;
    struct buf text CLEANUP_BUF = {0};
    buf_init(&text, ARENA);
    assert_int_equal(json_parse(&a, str_of(object), NULL, &tree, NULL), 0);
    struct json *meta = json_get(tree, "metadata");
    assert_non_null(meta);
    json_set_cstr(&a, meta, "resourceVersion", arena_printf(&a, "%ld", ++echo.revision));
    json_set_str(&a, meta, "uid", json_path_str(meta, "name"));
    json_write(&text, tree);
    const char *line = arena_printf(&a, "{\"type\":\"%s\",\"object\":%s}\n", type, buf_cstr(&text)),
               *part = arena_printf(&a, "/%s?", resource);
    LIST_EACH (c, &echo.watches, link) {
        if (strstr(c->path, part))
            c->handlers.data(c->ctx, str_of(line));
    }
}

void echo_change(const char *resource, const char *type, const char *format, ...)
{
    char text[2048];
    va_list args;
    va_start(args, format);
    vsnprintf(text, sizeof text, format, args);
    va_end(args);
    for (char *at = strchr(text, '\''); at; at = strchr(at, '\''))
        *at = '"';
    tell(resource, type, text);
}

static void answer(struct call *c)
{
    char resource[64] = "", name[256] = "", line[8192];
    const char *rest = strstr(c->path, "/namespaces/ns/");
    list_remove(&c->link);
    c->handlers.head(c->ctx, 200);
    if (strstr(c->path, "watch=")) {
        list_push_back(&echo.watches, &c->link);
        return;
    }
    int parts = rest ? sscanf(rest, "/namespaces/ns/%63[^/]/%255[^/]", resource, name)
                     : sscanf(c->path, "/api/v1/%63[^/]/%255[^/]", resource, name);
    snprintf(line, sizeof line, "%s %s %s", c->method, c->path, c->body);
    echo.seen += echo.awaited && strstr(line, echo.awaited);
    echo.lists += cstr_eq(c->method, "GET");
    if (parts == 2 && cstr_eq(c->method, "DELETE")) {
        echo_change(resource, "DELETED", "{'metadata':{'namespace':'ns','name':'%s'}}", name);
        str_copy(echo.deleted, sizeof echo.deleted, str_of(name));
        echo.deletes++;
    } else if (cstr_eq(c->method, parts == 1 ? "POST" : "PUT") && parts &&
               !cstr_eq(resource, "namespaces")) {
        tell(resource, "MODIFIED", c->body);
    }
    c->handlers.data(c->ctx, STR("{\"metadata\":{\"resourceVersion\":\"1\"},\"items\":[]}"));
    c->handlers.end(c->ctx, 0, "");
    free(c);
}

void echo_settle(int64_t after_ms)
{
    script_turn(&echo.s, after_ms);
    for (int idle = 0; idle < 10; idle++) {
        size_t before = steps_taken().bytes;
        while (!list_empty(&echo.asked))
            answer(LIST_OF(echo.asked.next, struct call, link));
        script_turn(&echo.s, 1);
        idle = steps_taken().bytes == before ? idle : 0;
    }
}

struct steps echo_cost(const struct echo_case *c, int size, int64_t wait_ms)
{
    if (c->prepare)
        c->prepare(size);
    echo_settle(0);
    echo.awaited = c->awaited;
    for (int n = 0; n < 6; n++) {
        if (n == 2)
            steps_begin();
        echo.seen = echo.lists = 0;
        c->change(n);
        echo_settle(0);
        echo_settle(wait_ms);
        if (n >= 2 && (echo.lists || (c->awaited && !echo.seen)))
            fail_msg("%s, change %d at size %d: %zu lists, %zu requests as awaited", c->what, n,
                     size, echo.lists, echo.seen);
    }
    return steps_taken();
}

void echo_begin(void)
{
    static const struct client_transport_ops ops = {.send = send_call, .cancel = cancel};
    steps_begin();
    script_init(&echo.s);
    echo.s.now_ns = 1700000000LL * 1000000000;
    echo.s.client.ops = &ops;
    echo.revision = 1;
    echo.deletes = 0;
    list_init(&echo.asked);
    list_init(&echo.watches);
    assert_int_equal(cache_set_new(&echo.s.client, &echo.caches), 0);
}

void echo_end(void)
{
    cache_set_free(echo.caches);
    script_done(&echo.s);
    assert_int_equal(mem_live_count(), 0);
}
