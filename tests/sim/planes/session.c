/* See planes.h. */
#include "planes.h"

#include <string.h>

enum { PATIENCE_S = 10 };

static struct plane *any_serving(struct world *w)
{
    int first = (int)sim_below((uint64_t)w->plane_count);
    for (int i = 0; i < w->plane_count; i++) {
        struct plane *p = &w->planes[(first + i) % w->plane_count];
        if (p->api && p->paused_to_ns <= sim.now_ns)
            return p;
    }
    return NULL;
}

bool session_open(struct session *s, struct plane *plane, const char *user, const char *const *groups)
{
    plane = plane ? plane : any_serving(s->world);
    if (!plane || !plane->api || api_local_client(plane->api, user, groups, &s->client))
        return false;
    s->plane = plane;
    list_push_back(&plane->sessions, &s->link);
    return true;
}

void session_close(struct session *s)
{
    if (!s->plane)
        return;
    bool called = s->call != NULL;
    if (called)
        client_cancel(&s->client, s->call);
    s->call = NULL;
    if (s->broken)
        s->broken(s->ctx, called);
    s->client.ops->close(s->client.self);
    list_remove(&s->link);
    s->plane = NULL;
}

void sessions_break(struct plane *p)
{
    struct session *s, *next;
    LIST_EACH_SAFE(s, next, &p->sessions, link)
        session_close(s);
}

static void answered(void *ctx, const struct client_reply *r)
{
    struct session *s = ctx;
    s->call = NULL;
    s->done(s->ctx, r);
}

void session_call(struct session *s, const char *method, const char *path, const char *type, const char *body)
{
    struct client_request r = {.method = method, .path = path, .content_type = type, .body = str_of(body)};
    s->called_ns = sim.now_ns;
    if (client_do(&s->client, &r, answered, s, &s->call))
        fail(s->world, "plane %d takes no request: %s %s", s->plane->number, method, path);
    s->plane->wake_ns = sim.now_ns;
}

void session_check(struct session *s)
{
    if (s->call && sim.now_ns - s->called_ns > PATIENCE_S * SECOND)
        session_close(s);
}
