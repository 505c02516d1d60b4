/* See status_writer.h. */
#include "machine/agent/status_writer.h"

#include "lib/base/limits.h"
#include "lib/base/log.h"

enum {
    RETRY_MIN_MS = 500,
    RETRY_MAX_MS = 60 * 1000,
    QUIET_FAILURES = 7,
    CACHE_WAIT_MS = 10 * 1000,
    OFFER_AGAIN_MS = 3600 * 1000
};

struct member {
    struct list link;
    char *wanted;   /* as JSON; "null": absent */
    char *accepted; /* what the server stored for `wanted`, or NULL */
    int64_t accepted_ms;
    bool in_flight; /* the request carries `wanted` */
    bool rejected;
    char name[];
};

static char *to_text(const struct json *value)
{
    struct buf text CLEANUP_BUF;
    size_t size;
    buf_init(&text, LIMIT_OBJECT_BYTES);
    json_write(&text, value);
    return buf_take(&text, &size);
}

static struct json *from_text(struct arena *a, const char *text)
{
    struct json *value;
    return text && json_parse(a, str_of(text), NULL, &value, NULL) == 0 ? value : NULL;
}

static bool is_text_of(struct arena *a, const char *text, const struct json *stored)
{
    const struct json *value = from_text(a, text);
    return value && (json_absent(stored) ? json_absent(value) : json_equal(value, stored));
}

static int64_t revision_of(const struct json *object)
{
    int64_t revision;
    return str_to_i64(json_path_str(object, "metadata.resourceVersion"), &revision) == 0 ? revision
                                                                                         : 0;
}

static void retry_due(void *ctx)
{
    struct status_writer *w = ctx;
    w->stale_revision = -1;
    w->ready(w->ctx);
}

void status_writer_init(struct status_writer *w, struct loop *loop, void (*ready)(void *ctx),
                        void *ctx)
{
    *w = (struct status_writer){.loop = loop, .ready = ready, .ctx = ctx, .stale_revision = -1};
    list_init(&w->members);
    loop_timer_init(&w->retry, retry_due, w);
}

void status_writer_done(struct status_writer *w)
{
    if (w->call)
        client_cancel(w->client, w->call);
    loop_timer_cancel(w->loop, &w->retry);
    while (!list_empty(&w->members)) {
        struct member *m = LIST_OF(w->members.next, struct member, link);
        list_remove(&m->link);
        mem_free(m->wanted);
        mem_free(m->accepted);
        mem_free(m);
    }
}

static struct member *find(struct status_writer *w, const char *name)
{
    struct member *m;
    LIST_EACH (m, &w->members, link)
        if (cstr_eq(m->name, name))
            return m;
    return NULL;
}

struct json *status_writer_get(struct status_writer *w, struct arena *a, const char *member)
{
    const struct member *m = find(w, member);
    return m ? from_text(a, m->wanted) : NULL;
}

static struct member *find_or_add(struct status_writer *w, const char *name)
{
    struct member *m = find(w, name);
    if (m)
        return m;
    size_t size = strlen(name) + 1;
    if (!(m = mem_zalloc(sizeof *m + size)))
        return NULL;
    memcpy(m->name, name, size);
    list_push_back(&w->members, &m->link);
    return m;
}

int status_writer_set(struct status_writer *w, const char *member, const struct json *value)
{
    char *text = to_text(value);
    struct member *m = text ? find_or_add(w, member) : NULL;
    if (!m || (m->wanted && cstr_eq(m->wanted, text))) {
        mem_free(text);
        return m ? 0 : -E_NOMEM;
    }
    mem_free(m->wanted);
    mem_free(m->accepted);
    m->wanted = text;
    m->accepted = NULL;
    m->in_flight = m->rejected = false;
    return 1;
}

static void retry_later(struct status_writer *w, const char *why)
{
    if (w->backoff.failures >= QUIET_FAILURES)
        log_warn("cannot write this node's NodeMachine: %s", why);
    loop_timer_set(w->loop, &w->retry, backoff_next(&w->backoff, RETRY_MIN_MS, RETRY_MAX_MS));
}

static void wait_for_cache(struct status_writer *w)
{
    w->stale_revision = w->base_revision;
    loop_timer_set(w->loop, &w->retry, CACHE_WAIT_MS);
}

static void accept_response(struct status_writer *w, struct str body)
{
    struct arena a CLEANUP_ARENA;
    struct json *machine = NULL;
    struct member *m;
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    bool parsed = json_parse(&a, body, NULL, &machine, NULL) == 0;
    LIST_EACH (m, &w->members, link) {
        if (!m->in_flight || !parsed)
            continue;
        mem_free(m->accepted);
        m->accepted = to_text(json_get(json_get(machine, "status"), m->name));
        m->accepted_ms = loop_now_ms(w->loop);
    }
    if (revision_of(machine) != w->base_revision)
        wait_for_cache(w);
}

static void reject(struct status_writer *w, const char *why)
{
    struct member *m;
    LIST_EACH (m, &w->members, link) {
        if (!m->in_flight || !w->one_at_a_time)
            continue;
        m->rejected = true;
        log_err("the API server rejects status.%s of this node's NodeMachine: %s", m->name, why);
    }
    w->one_at_a_time = !w->one_at_a_time;
}

static void responded(void *ctx, const struct client_reply *r)
{
    struct status_writer *w = ctx;
    w->call = NULL;
    if (r->rc == 0) {
        backoff_reset(&w->backoff);
        accept_response(w, r->body);
    } else if (r->status == 409) {
        backoff_reset(&w->backoff);
        wait_for_cache(w);
    } else if (w->base_revision && (r->status == 400 || r->status == 413 || r->status == 422)) {
        reject(w, r->message);
    } else {
        retry_later(w, r->message);
        return;
    }
    w->ready(w->ctx);
}

static struct json *new_machine(struct arena *a, const struct json *node)
{
    struct json *machine = json_new(a, JSON_OBJECT);
    json_set_cstr(a, machine, "apiVersion", "machine.keelson.dev/v1alpha1");
    json_set_cstr(a, machine, "kind", "NodeMachine");
    json_set_str(a, json_object_at(a, machine, "metadata"), "name",
                 json_path_str(node, "metadata.name"));
    return machine;
}

static struct json *creation(struct arena *a, const struct json *node)
{
    struct json *machine = new_machine(a, node), *owner = json_new(a, JSON_OBJECT);
    json_set_cstr(a, owner, "apiVersion", "v1");
    json_set_cstr(a, owner, "kind", "Node");
    json_set_str(a, owner, "name", json_path_str(node, "metadata.name"));
    json_set_str(a, owner, "uid", json_path_str(node, "metadata.uid"));
    json_append(a, json_array_at(a, json_get(machine, "metadata"), "ownerReferences"), owner);
    return machine;
}

static bool is_offered_again(const struct status_writer *w, const struct member *m)
{
    return m->accepted && cstr_eq(m->accepted, "null") &&
           str_starts(str_of(m->wanted), STR("{\"")) &&
           loop_now_ms(w->loop) - m->accepted_ms >= OFFER_AGAIN_MS;
}

/* NULL if nothing is due. */
static struct json *update(struct status_writer *w, struct arena *a, const struct json *stored)
{
    struct json *machine = new_machine(a, stored);
    struct member *m;
    unsigned count = 0;
    json_set_str(a, json_get(machine, "metadata"), "resourceVersion",
                 json_path_str(stored, "metadata.resourceVersion"));
    if (json_get(stored, "status"))
        json_set(a, machine, "status", json_clone(a, json_get(stored, "status")));
    struct json *status = json_object_at(a, machine, "status");
    LIST_EACH (m, &w->members, link) {
        const struct json *now = json_get(status, m->name);
        m->in_flight = !m->rejected && !(w->one_at_a_time && count) &&
                       !is_text_of(a, m->wanted, now) &&
                       (!is_text_of(a, m->accepted, now) || is_offered_again(w, m));
        if (!m->in_flight)
            continue;
        struct json *value = from_text(a, m->wanted);
        if (json_absent(value))
            json_remove(status, m->name);
        else
            json_set(a, status, m->name, value);
        count++;
    }
    if (!count)
        w->one_at_a_time = false;
    return count ? machine : NULL;
}

void status_writer_sync(struct status_writer *w, struct client *client, const struct json *machine,
                        const struct json *node)
{
    struct arena a CLEANUP_ARENA;
    struct buf text CLEANUP_BUF;
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    buf_init(&text, LIMIT_BODY_BYTES);
    if (w->call || revision_of(machine) == w->stale_revision ||
        (w->backoff.failures && loop_timer_armed(&w->retry)))
        return;
    w->stale_revision = -1;
    loop_timer_cancel(w->loop, &w->retry);
    const struct json *body = machine ? update(w, &a, machine) : creation(&a, node);
    if (!body && !a.failed)
        return;
    json_write(&text, body);
    struct client_request request = {
        .method = machine ? "PUT" : "POST",
        .path = machine ? arena_printf(&a, NODE_MACHINES_PATH "/%s/status",
                                       json_path_cstr(machine, "metadata.name"))
                        : NODE_MACHINES_PATH,
        .body = buf_str(&text)};
    w->client = client;
    w->base_revision = revision_of(machine);
    int rc =
        a.failed || text.failed ? -E_NOMEM : client_do(client, &request, responded, w, &w->call);
    if (rc < 0)
        retry_later(w, err_text(rc));
}
