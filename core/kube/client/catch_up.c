/* See catch_up.h. */
#include "kube/client/catch_up.h"

#include "kube/client/cache_int.h"
#include "lib/base/backoff.h"
#include "lib/base/limits.h"
#include "lib/base/log.h"

enum { CHECK_MS = 5, RETRY_FIRST_MS = 25, RETRY_MAX_MS = 1600, QUIET_FAILURES = 6 };

struct catch_up {
    struct catch_up_options o;
    struct client_call *call;
    struct loop_timer timer;
    struct backoff backoff;
    int64_t revision; /* 0: not known yet */
};

static void failed(struct catch_up *c, const char *why)
{
    if (c->backoff.failures >= QUIET_FAILURES)
        log_warn("cannot read the current revision: %s; retrying", why);
    loop_timer_set(c->o.client->loop, &c->timer,
                   backoff_next(&c->backoff, RETRY_FIRST_MS, RETRY_MAX_MS));
}

static int read_revision(struct str body, int64_t *ret_revision)
{
    struct arena a CLEANUP_ARENA = {0};
    struct json *list = NULL;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    int rc = json_parse(&a, body, &json_options_trusted, &list, NULL);
    return rc < 0 ? rc : str_to_i64(json_path_str(list, "metadata.resourceVersion"), ret_revision);
}

static void on_listed(void *ctx, const struct client_reply *reply)
{
    struct catch_up *c = ctx;
    c->call = NULL;
    int rc = reply->rc < 0 ? reply->rc : read_revision(reply->body, &c->revision);
    if (rc < 0) {
        failed(c, reply->rc < 0 ? reply->message : err_text(rc));
        return;
    }
    cache_set_retry_now(c->o.caches); /* the outage that made them back off is over */
    c->o.request_bookmarks(c->o.client);
    loop_timer_set(c->o.client->loop, &c->timer, 0);
}

static void step(void *ctx)
{
    static const struct client_request list = {
        .method = "GET", .path = "/api/v1/namespaces?fieldSelector=metadata.name%3Ddefault"};
    struct catch_up *c = ctx;
    if (c->revision <= 0) {
        int rc = client_do(c->o.client, &list, on_listed, c, &c->call);
        if (rc < 0)
            failed(c, err_text(rc));
    } else if (cache_set_reached(c->o.caches, c->revision)) {
        c->o.done(c->o.ctx);
    } else {
        c->o.request_bookmarks(c->o.client);
        loop_timer_set(c->o.client->loop, &c->timer, CHECK_MS);
    }
}

int catch_up_new(const struct catch_up_options *o, struct catch_up **ret_catch_up)
{
    struct catch_up *c = mem_alloc(sizeof *c);
    if (!c)
        return -E_NOMEM;
    *c = (struct catch_up){.o = *o};
    loop_timer_init(&c->timer, step, c);
    loop_timer_set(o->client->loop, &c->timer, 0);
    *ret_catch_up = c;
    return 0;
}

void catch_up_free(struct catch_up *c)
{
    if (!c)
        return;
    if (c->call)
        client_cancel(c->o.client, c->call);
    loop_timer_cancel(c->o.client->loop, &c->timer);
    mem_free(c);
}
