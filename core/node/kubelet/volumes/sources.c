/* See sources.h. */
#include "node/kubelet/volumes/sources.h"

#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "node/kubelet/context.h"
#include "node/kubelet/pod.h"
#include "node/kubelet/status/events.h"
#include "node/kubelet/volumes/volumes.h"

enum { RETRY_FIRST_MS = 500, RETRY_LONGEST_MS = 30 * 1000, KEY_BYTES = 560 };

struct source {
    struct node *node;
    enum source_kind kind;
    char *namespace, *name;
    struct list holds; /* struct hold, by source_link */
    struct object *object;
    int64_t asked_ms, fetched_ms; /* when the newest answer was asked for; -1: none yet */
    int rc;                       /* of that answer */
    bool unanswered;              /* the last request failed, so that is only the last known state */
    bool polled;                  /* the timer has asked */
    char *message;
    struct client_call *call;
    bool again; /* somebody needs an answer newer than the one under way */
    int64_t retry_ms;
    struct loop_timer timer;
};

struct hold { /* a pod looks at a source */
    struct list pod_link, source_link;
    struct pod *pod;
    struct source *source;
    int64_t since_ms;
    uint64_t refreshed; /* outdated[SOURCE_FOR_CONTAINER] at its last refresh */
    unsigned awaited; /* responses to come until the source is current */
    int64_t stored_version; /* of the pod's offline copy; 0: none; -1: it says that there is no such object */
};

struct pod_sources { /* from a pod's first hold on */
    struct list holds;
    uint64_t outdated[SOURCE_USES]; /* the number of the last call of sources_outdate for each */
    int64_t wait_until_ms; /* 0: no refresh is under way */
    size_t awaited;        /* holds */
};

struct sources {
    struct node *node;
    struct map by_key;
};

static const char *const kinds[] = {
    [SOURCE_CONFIG_MAP] = "configmap",
    [SOURCE_SECRET] = "secret",
    [SOURCE_ACCOUNT] = "serviceaccount",
    [SOURCE_CLAIM] = "persistentvolumeclaim",
    [SOURCE_VOLUME] = "persistentvolume",
    [SOURCE_RUNTIME_CLASS] = "runtimeclass",
};

static const char *kind_text(enum source_kind kind)
{
    return kinds[kind];
}

static void key_of(char key[KEY_BYTES], enum source_kind kind, const char *ns, const char *name)
{
    if (!str_format(key, KEY_BYTES, "%s/%s/%s", kind_text(kind), ns, name)) /* no object has so long a name */
        STR_MUST_FORMAT(key, KEY_BYTES, "%s/%llx#%llx", kind_text(kind), (unsigned long long)str_hash(str_of(ns)),
                        (unsigned long long)str_hash(str_of(name)));
}

int sources_new(struct node *n, struct sources **ret_sources)
{
    struct sources *s = mem_zalloc(sizeof *s);
    if (!s)
        return -E_NOMEM;
    s->node = n;
    *ret_sources = s;
    return 0;
}

static void source_free(void *p)
{
    struct source *s = p;
    loop_timer_cancel(s->node->loop, &s->timer);
    if (s->call)
        client_cancel(s->node->client, s->call);
    if (s->object)
        object_unref(s->object);
    mem_free(s->namespace);
    mem_free(s->name);
    mem_free(s->message);
    mem_free(s);
}

void sources_free(struct sources *s)
{
    if (!s)
        return;
    map_done(&s->by_key, source_free);
    mem_free(s);
}

/* ---- fetching ---- */

static void fetch(struct source *s);

/* Those that began to hold it after before_ms have not seen it yet. */
static void tell(struct source *s, bool all, int64_t before_ms)
{
    struct hold *h;
    LIST_EACH (h, &s->holds, source_link) {
        if (all || h->since_ms > before_ms)
            volumes_changed(h->pod);
        if (h->awaited && --h->awaited == 0 && --h->pod->sources->awaited == 0)
            pod_wake(h->pod);
    }
}

static void failed(struct source *s, int rc, const char *message)
{
    s->rc = rc;
    node_text_set(&s->message, message);
    loop_timer_set(s->node->loop, &s->timer, s->retry_ms);
    s->retry_ms = s->retry_ms * 2 < RETRY_LONGEST_MS ? s->retry_ms * 2 : RETRY_LONGEST_MS;
}

static int take(struct source *s, struct str body)
{
    struct arena a CLEANUP_ARENA = {0};
    struct json *tree = NULL;
    struct object *o = NULL;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    int rc = json_parse(&a, body, NULL, &tree, NULL);
    if (rc == 0)
        rc = object_new(tree, &o);
    if (rc < 0)
        return rc;
    if (s->object)
        object_unref(s->object);
    s->object = o;
    return 0;
}

/* Each pod has its own copies, which go with it. An empty one stands for an object that does not exist. */
static void store_copies(struct source *s)
{
    const int64_t version = s->rc == -E_NOT_FOUND ? -1 : s->object->resource_version;
    char key[KEY_BYTES];
    struct hold *h;
    key_of(key, s->kind, s->namespace, s->name);
    LIST_EACH (h, &s->holds, source_link) {
        if (h->stored_version != version)
            offline_put(s->node->o.offline, h->pod->uid, key, version < 0 ? STR("") : s->object->json);
        h->stored_version = version;
    }
}

static void restore_copy(struct hold *h)
{
    struct source *s = h->source;
    struct buf text CLEANUP_BUF;
    char key[KEY_BYTES];
    buf_init(&text, LIMIT_REQUEST_ARENA);
    key_of(key, s->kind, s->namespace, s->name);
    if (!offline_get(s->node->o.offline, h->pod->uid, key, &text))
        return;
    s->rc = buf_len(&text) ? take(s, buf_str(&text)) : -E_NOT_FOUND;
    s->fetched_ms = h->since_ms;
}

static void fetched(void *ctx, const struct client_reply *r)
{
    struct source *s = ctx;
    const int64_t before_ms = s->fetched_ms;
    const bool polled = s->polled;
    int64_t old = s->object ? s->object->resource_version : -1;
    int old_rc = s->rc;
    s->call = NULL;
    s->polled = false;
    s->fetched_ms = s->asked_ms > s->fetched_ms ? s->asked_ms : s->fetched_ms;
    int rc = r->rc == 0 ? take(s, r->body) : r->rc;
    s->unanswered = rc < 0 && rc != -E_NOT_FOUND && rc != -E_FORBIDDEN;
    if (rc == 0) {
        s->rc = 0;
        s->retry_ms = RETRY_FIRST_MS;
        if (old_rc < 0 || !loop_timer_armed(&s->timer))
            loop_timer_set(s->node->loop, &s->timer, SOURCE_REFRESH_MS);
    } else {
        /* During an outage what was known stays good. */
        bool known = s->object && s->unanswered;
        bool absent = s->rc == -E_NOT_FOUND && (s->unanswered || node_is_offline(s->node));
        failed(s, absent ? s->rc : known ? 0 : rc, r->rc < 0 ? r->message : err_text(rc));
    }
    if (rc == 0 || rc == -E_NOT_FOUND)
        store_copies(s);
    if (s->again) {
        s->again = false;
        fetch(s);
    }
    tell(s, polled || s->rc != old_rc || (s->object && s->object->resource_version != old), before_ms);
}

static void fetch(struct source *s)
{
    struct arena a CLEANUP_ARENA = {0};
    if (s->call) {
        s->again = true;
        return;
    }
    arena_init(&a, LIMIT_REQUEST_ARENA);
    bool class = s->kind == SOURCE_RUNTIME_CLASS;
    const char *plural = arena_printf(&a, "%s%s", kind_text(s->kind), class ? "es" : "s");
    const char *path = plural ? client_path(&a, class ? "node.k8s.io" : NULL, "v1",
                                            s->kind >= SOURCE_VOLUME ? NULL : s->namespace, plural, s->name, NULL)
                              : NULL;
    struct client_request r = {.method = "GET", .path = path};
    s->asked_ms = loop_now_ms(s->node->loop);
    if (!path || client_do(s->node->client, &r, fetched, s, &s->call) < 0)
        failed(s, -E_UNAVAILABLE, "cannot send a request to the API server");
}

static void on_timer(void *ctx)
{
    struct source *s = ctx;
    s->polled = true;
    fetch(s);
}

/* ---- holding ---- */

static struct source *source_get(struct node *n, enum source_kind kind, const char *ns, const char *name)
{
    char key[KEY_BYTES];
    key_of(key, kind, ns, name);
    struct source *s = map_get(&n->sources->by_key, str_of(key));
    if (s)
        return s;
    s = mem_zalloc(sizeof *s);
    if (!s)
        return NULL;
    s->node = n;
    s->kind = kind;
    s->namespace = mem_strdup(ns);
    s->name = mem_strdup(name);
    s->fetched_ms = -1;
    s->rc = -E_AGAIN;
    s->retry_ms = RETRY_FIRST_MS;
    list_init(&s->holds);
    loop_timer_init(&s->timer, on_timer, s);
    if (!s->namespace || !s->name || map_set(&n->sources->by_key, str_of(key), s, NULL) < 0) {
        source_free(s);
        return NULL;
    }
    return s;
}

/* A source has no more holds than the node has pods, while a pod may have thousands. */
static struct hold *hold_find(struct pod *p, enum source_kind kind, const char *name)
{
    char key[KEY_BYTES];
    struct hold *h;
    key_of(key, kind, p->namespace, name);
    struct source *s = map_get(&p->node->sources->by_key, str_of(key));
    if (!s)
        return NULL;
    LIST_EACH (h, &s->holds, source_link)
        if (h->pod == p)
            return h;
    return NULL;
}

static struct hold *hold_get(struct pod *p, enum source_kind kind, const char *name)
{
    struct hold *h = hold_find(p, kind, name);
    if (h)
        return h;
    if (!p->sources) {
        if (!(p->sources = mem_zalloc(sizeof *p->sources)))
            return NULL;
        list_init(&p->sources->holds);
    }
    struct source *s = source_get(p->node, kind, p->namespace, name);
    h = s ? mem_zalloc(sizeof *h) : NULL;
    if (!h)
        return NULL;
    h->pod = p;
    h->source = s;
    h->since_ms = loop_now_ms(p->node->loop);
    list_push_back(&p->sources->holds, &h->pod_link);
    list_push_back(&s->holds, &h->source_link);
    if (s->asked_ms < h->since_ms || !s->call)
        fetch(s); /* a new holder sees nothing older than itself */
    if (node_is_offline(p->node))
        restore_copy(h);
    return h;
}

void sources_prefetch(struct pod *p, enum source_kind kind, const char *name)
{
    (void)hold_get(p, kind, name); /* sources_read reports a lack of memory */
}

int sources_read(struct pod *p, struct arena *a, enum source_kind kind, const char *name,
                 struct json **ret_object, struct err *err)
{
    struct hold *h = hold_get(p, kind, name);
    if (!h)
        return err_set(err, E_NOMEM, "out of memory");
    struct source *s = h->source;
    if (s->fetched_ms < h->since_ms)
        return err_set(err, E_AGAIN, "%s %s is being fetched", kind_text(kind), name);
    if (s->rc == -E_NOT_FOUND)
        return err_set(err, E_NOT_FOUND, "%s \"%s\" not found", kind_text(kind), name);
    if (s->rc < 0)
        return err_set(err, -s->rc, "%s \"%s\": %s", kind_text(kind), name, s->message ? s->message : "");
    struct json *tree = object_json(s->object, a);
    if (!tree)
        return err_set(err, E_NOMEM, "out of memory");
    *ret_object = tree;
    return 0;
}

void sources_again(struct pod *p, enum source_kind kind, const char *name)
{
    struct hold *h = hold_find(p, kind, name);
    int64_t now = loop_now_ms(p->node->loop);
    if (!h || h->source->call)
        return;
    int64_t due = h->source->fetched_ms + SOURCE_SOON_MS;
    loop_timer_set(p->node->loop, &h->source->timer, due > now ? due - now : 0);
}

/* ---- refreshing ---- */

static bool holds_values(const struct source *s)
{
    return s->kind == SOURCE_CONFIG_MAP || s->kind == SOURCE_SECRET;
}

void sources_outdate(struct pod *p, enum source_use use)
{
    if (!p->sources)
        return;
    p->sources->outdated[SOURCE_FOR_CONTAINER]++;
    if (use == SOURCE_FOR_POD)
        p->sources->outdated[SOURCE_FOR_POD] = p->sources->outdated[SOURCE_FOR_CONTAINER];
}

static void refresh(struct hold *h, enum source_use use)
{
    struct pod_sources *all = h->pod->sources;
    struct source *s = h->source;
    const int64_t now = loop_now_ms(s->node->loop);
    if (h->refreshed >= all->outdated[use] || node_is_offline(s->node))
        return;
    if (now >= all->wait_until_ms || !all->awaited) /* otherwise refreshes could put off a start for ever */
        all->wait_until_ms = now + SOURCE_WAIT_MS;
    h->refreshed = all->outdated[SOURCE_FOR_CONTAINER];
    fetch(s);
    all->awaited -= h->awaited > 0;
    h->awaited = s->call ? 1u + s->again : 0;
    all->awaited += h->awaited > 0;
}

void sources_refresh(struct pod *p, enum source_kind kind, const char *name, enum source_use use)
{
    struct hold *h = hold_find(p, kind, name);
    if (h)
        refresh(h, use);
}

void sources_refresh_all(struct pod *p)
{
    struct hold *h;
    if (!p->sources)
        return;
    sources_outdate(p, SOURCE_FOR_POD);
    LIST_EACH (h, &p->sources->holds, pod_link)
        if (holds_values(h->source))
            refresh(h, SOURCE_FOR_POD);
}

/* After one request that hangs, the pod's other containers do not wait for theirs. */
int64_t sources_wait_ms(struct pod *p)
{
    struct pod_sources *all = p->sources;
    const int64_t now = loop_now_ms(p->node->loop);
    const struct source *late = NULL;
    bool hangs = false;
    struct hold *h;
    if (!all || !all->wait_until_ms)
        return 0;
    LIST_EACH (h, &all->holds, pod_link) {
        const struct source *s = h->source;
        hangs |= h->awaited && now - s->asked_ms >= SOURCE_WAIT_MS;
        if (h->awaited || (s->unanswered && h->refreshed && h->refreshed >= all->outdated[SOURCE_FOR_POD]))
            late = s;
    }
    if (all->awaited && !hangs && now < all->wait_until_ms)
        return all->wait_until_ms - now;
    all->wait_until_ms = 0;
    if (late)
        events_pod(p, NULL, "Warning", "FailedToRefresh",
                   "The API server did not return %s \"%s\"; using the last known values", kind_text(late->kind), late->name);
    return 0;
}

/* ---- letting go ---- */

static void release(struct hold *h)
{
    struct source *s = h->source;
    char key[KEY_BYTES];
    h->pod->sources->awaited -= h->awaited > 0;
    list_remove(&h->pod_link);
    list_remove(&h->source_link);
    mem_free(h);
    if (!list_empty(&s->holds))
        return;
    key_of(key, s->kind, s->namespace, s->name);
    map_remove(&s->node->sources->by_key, str_of(key));
    source_free(s);
}

void sources_let_go(struct pod *p, enum source_kind kind, const char *name)
{
    struct hold *h = hold_find(p, kind, name);
    if (h)
        release(h);
}

void sources_drop(struct pod *p)
{
    struct hold *h, *next;
    if (!p->sources)
        return;
    LIST_EACH_SAFE (h, next, &p->sources->holds, pod_link)
        release(h);
    mem_free(p->sources);
    p->sources = NULL;
}
