/* See conversion_cache.h. */
#include "controlplane/api/conversion/conversion_cache.h"

#include "controlplane/api/server.h"
#include "controlplane/api/status.h"
#include "lib/base/assert.h"
#include "lib/codec/json_lazy.h"

struct conversions { /* api->conversions */
    struct api *api;
    struct map entries; /* by key, except those that have failed */
    struct list hooks, dropped;
    struct loop_timer close_dropped;
};

struct entry_key { /* has no padding */
    const struct crd_version *to;
    uintptr_t is_stored;
    uint8_t digest[SHA256_BYTES];
};

struct entry {
    uint32_t refs;
    struct entry_key key;
    struct conversions *owner;
    struct crd *crd;   /* keeps key.to */
    struct call *call; /* until there is a result */
    struct list link;  /* of that call's entries */
    size_t index;      /* among that call's objects */
    int rc;
    char *text; /* the result, or the message of a failure */
    size_t size_bytes;
    /* If it was sent with other objects, the request that sent it; only compared. */
    const struct api_request *batched_by;
};

struct call {
    const struct crd_version *to;
    struct list entries, waiters;
    struct arena arena;
    struct json *objects; /* NULL once it has started */
    size_t input_bytes;
    struct conversion_review *review;
    struct loop_task report_error; /* if it could not start */
    struct err error;
};

struct conversion_state { /* api_request->conversion */
    struct api_request *request;
    struct map held; /* of entries, by key */
    struct store_value *subject;
    struct call *call; /* that it needs next */
    struct list link;  /* of that call's waiters */
    void (*resume)(struct api_request *r);
    const char *failure; /* of a held entry */
    bool wait_is_optional;
    const char *optional_failure;
    struct loop_timer optional_timeout;
};

static void close_dropped(void *ctx)
{
    struct conversions *c = ctx;
    struct conversion_hook *h, *next;
    LIST_EACH_SAFE (h, next, &c->dropped, link) {
        webhook_close(&h->hook);
        list_remove(&h->link);
        mem_free(h);
    }
}

/* Maybe within a callback of one of its own connections: those are closed by the loop. */
static void drop_hook(struct conversion_hook *h)
{
    list_remove(&h->link);
    if (!h->owner) {
        mem_free(h);
        return;
    }
    list_push_back(&h->owner->dropped, &h->link);
    loop_timer_set(h->owner->api->loop, &h->owner->close_dropped, 0);
}

static struct conversion_hook *hook_of(struct conversions *c, struct crd *crd)
{
    if (crd->hook)
        return crd->hook;
    struct conversion_hook *h = mem_zalloc(sizeof *h);
    if (!h)
        return NULL;
    h->owner = c;
    h->hook = (struct webhook_client){.spec = crd->webhook, .timeout_s = CONVERSION_TIMEOUT_S};
    list_push_back(&c->hooks, &h->link);
    crd->hook = h;
    crd->drop_hook = drop_hook;
    return h;
}

int conversions_new(struct api *api)
{
    struct conversions *c = mem_zalloc(sizeof *c);
    if (!c)
        return -E_NOMEM;
    c->api = api;
    list_init(&c->hooks);
    list_init(&c->dropped);
    loop_timer_init(&c->close_dropped, close_dropped, c);
    api->conversions = c;
    return 0;
}

/* The requests are gone, and with them the calls. */
void conversions_free(struct api *api)
{
    struct conversions *c = api->conversions;
    struct conversion_hook *h, *next;
    if (!c)
        return;
    LIST_EACH_SAFE (h, next, &c->hooks, link) {
        webhook_close(&h->hook);
        list_remove(&h->link);
        h->owner = NULL;
    }
    loop_timer_cancel(api->loop, &c->close_dropped);
    close_dropped(c);
    map_done(&c->entries, NULL);
    mem_free(c);
    api->conversions = NULL;
}

static struct entry_key key_of(const struct conversion_input *input)
{
    struct entry_key key = {.to = input->to, .is_stored = input->is_stored};
    sha256_of(input->text, key.digest);
    return key;
}

static struct str key_bytes(const struct entry_key *key)
{
    return str_make((const char *)key, sizeof *key);
}

static void call_free(struct call *call)
{
    ASSERT(list_empty(&call->entries) && list_empty(&call->waiters));
    loop_task_cancel(&call->report_error);
    conversion_review_free(call->review);
    arena_done(&call->arena);
    mem_free(call);
}

static void entry_unref(void *ctx)
{
    struct entry *e = ctx;
    if (--e->refs)
        return;
    if (e->rc == 0)
        map_remove(&e->owner->entries, key_bytes(&e->key));
    list_remove(&e->link);
    if (e->call && list_empty(&e->call->entries))
        call_free(e->call);
    crd_unref(e->crd);
    mem_free(e->text);
    mem_free(e);
}

/* object NULL: the call has failed with the message. */
static void entry_complete(struct entry *e, const struct json *object, const char *message)
{
    CLEANUP_ARENA struct arena a = {.cap_bytes = LIMIT_REQUEST_ARENA};
    CLEANUP_BUF struct buf text = {.max_bytes = LIMIT_REQUEST_ARENA};
    if (!object) {
        e->rc = -E_UNAVAILABLE;
        buf_puts(&text, message);
    } else if (e->key.is_stored) {
        e->rc = object_encode(&a, e->key.to->main, json_clone_nodes(&a, object), &text);
    } else {
        json_write(&text, object);
    }
    e->size_bytes = buf_len(&text);
    e->text = text.failed || a.failed ? NULL : mem_zalloc(e->size_bytes + 1);
    if (!e->text)
        e->rc = -E_NOMEM;
    else if (e->size_bytes)
        memcpy(e->text, buf_str(&text).p, e->size_bytes);
    if (e->rc < 0)
        map_remove(&e->owner->entries, key_bytes(&e->key));
    e->call = NULL;
    list_remove(&e->link);
}

static void end_wait(struct conversion_state *s)
{
    struct api_request *r = s->request;
    void (*resume)(struct api_request *) = s->resume;
    loop_timer_cancel(r->api->loop, &s->optional_timeout);
    list_remove(&s->link);
    s->call = NULL;
    s->resume = NULL;
    request_enter(r);
    if (resume && !r->ended)
        resume(r);
    request_leave(r);
}

static void on_optional_timeout(void *ctx)
{
    struct conversion_state *s = ctx;
    s->optional_failure =
        "the conversion webhook did not respond within half of the request's timeout";
    end_wait(s);
}

static void call_complete(void *ctx, const struct json *objects, const char *message)
{
    struct call *call = ctx;
    const struct json *object = json_first(objects);
    for (size_t i = 0; !list_empty(&call->entries); i++, object = object ? object->next : NULL) {
        struct entry *e = LIST_FIRST(&call->entries, struct entry, link);
        if (e->index == i)
            entry_complete(e, object, message);
    }
    while (!list_empty(&call->waiters)) {
        struct conversion_state *s = LIST_FIRST(&call->waiters, struct conversion_state, link);
        if (!objects && s->wait_is_optional) /* its object may have changed meanwhile */
            conversion_skip_optional(s->request, message);
        end_wait(s);
    }
    call_free(call);
}

static void call_report_error(void *ctx)
{
    struct call *call = ctx;
    call_complete(call, NULL, call->error.text);
}

static struct call *call_new(const struct crd_version *to)
{
    struct call *call = mem_zalloc(sizeof *call);
    if (!call)
        return NULL;
    call->to = to;
    list_init(&call->entries);
    list_init(&call->waiters);
    loop_task_init(&call->report_error, call_report_error, call);
    arena_init(&call->arena, LIMIT_REQUEST_ARENA);
    call->objects = json_new(&call->arena, JSON_ARRAY);
    return call;
}

static bool call_accepts(const struct call *call, const struct conversion_input *input)
{
    return call->objects && call->to == input->to && json_count(call->objects) < CONVERSION_BATCH &&
           call->input_bytes + input->text.n <= CONVERSION_BATCH_BYTES;
}

/* call_complete follows even if this fails. */
static int call_start(struct call *call, struct api_request *r)
{
    struct crd *crd = (struct crd *)call->to->crd;
    struct conversion_hook *h = hook_of(r->api->conversions, crd);
    struct entry *e;
    LIST_EACH (e, &call->entries, link)
        e->batched_by = json_count(call->objects) > 1 ? r : NULL;
    const int rc =
        h ? conversion_review_new(r->api, r->holder.text, crd, h, call->to, call->objects,
                                  call_complete, call, &call->review, &call->error)
          : err_set(&call->error, E_NOMEM, "out of memory");
    call->objects = NULL;
    arena_clear(&call->arena);
    if (rc < 0)
        loop_defer(r->api->loop, &call->report_error);
    return rc;
}

/* Joins `open`, or a new call if that is NULL. It has no reference yet. */
static struct entry *entry_new(struct conversions *c, struct call *open,
                               const struct entry_key *key, const struct conversion_input *input)
{
    struct call *call = open ? open : call_new(input->to);
    struct json *object = call && call->objects ? input->decode(&call->arena, input) : NULL;
    struct entry *e = object ? mem_alloc(sizeof *e) : NULL;
    if (!e || map_set(&c->entries, key_bytes(key), e, NULL) < 0) {
        mem_free(e);
        if (call && !open)
            call_free(call);
        return NULL;
    }
    *e = (struct entry){.key = *key,
                        .owner = c,
                        .crd = crd_ref((struct crd *)input->to->crd),
                        .call = call,
                        .index = json_count(call->objects),
                        .size_bytes = input->text.n};
    json_append(&call->arena, call->objects, object);
    call->input_bytes += input->text.n;
    list_push_back(&call->entries, &e->link);
    return e;
}

static struct conversion_state *state_of(struct api_request *r)
{
    if (r->conversion)
        return r->conversion;
    struct conversion_state *s = mem_zalloc(sizeof *s);
    if (s) {
        s->request = r;
        list_init(&s->link);
        loop_timer_init(&s->optional_timeout, on_optional_timeout, s);
    }
    r->conversion = s;
    return s;
}

void conversion_release(struct api_request *r)
{
    struct conversion_state *s = r->conversion;
    if (!s)
        return;
    r->conversion = NULL;
    loop_timer_cancel(r->api->loop, &s->optional_timeout);
    list_remove(&s->link);
    map_done(&s->held, entry_unref);
    store_value_unref(s->subject);
    mem_free(s);
}

struct store_value *conversion_cache_subject(const struct api_request *r)
{
    return r->conversion ? r->conversion->subject : NULL;
}

int conversion_cache_set_subject(struct api_request *r, struct store_value *v)
{
    if (conversion_cache_subject(r) == v)
        return 0;
    const char *optional_failure = conversion_optional_failure(r);
    conversion_release(r);
    struct conversion_state *s = state_of(r);
    if (!s)
        return -E_NOMEM;
    s->optional_failure = optional_failure;
    s->subject = store_value_ref(v);
    return 0;
}

/* -E_AGAIN: it does not fit the call that the request needs first. */
static int hold(struct conversion_state *s, const struct conversion_input *input,
                struct entry **ret)
{
    struct conversions *c = s->request->api->conversions;
    const struct entry_key key = key_of(input);
    struct entry *e = map_get(&s->held, key_bytes(&key));
    /* Another request's batch may have failed because of an object that this one does not need. */
    if (e && e->rc < 0 && e->batched_by && e->batched_by != s->request) {
        entry_unref(map_remove(&s->held, key_bytes(&key)));
    } else if (e) {
        *ret = e;
        return 0;
    }
    e = map_get(&c->entries, key_bytes(&key));
    if (!e && s->call && !call_accepts(s->call, input))
        return -E_AGAIN;
    e = e ? e : entry_new(c, s->call, &key, input);
    if (!e)
        return -E_NOMEM;
    e->refs++;
    if (map_set(&s->held, key_bytes(&key), e, NULL) < 0) {
        entry_unref(e);
        return -E_NOMEM;
    }
    *ret = e;
    return 0;
}

int conversion_cache_get(struct api_request *r, const struct conversion_input *input,
                         struct str *ret)
{
    struct conversion_state *s = state_of(r);
    struct entry *e;
    const int rc = s ? hold(s, input, &e) : -E_NOMEM;
    if (rc < 0)
        return rc;
    if (e->call && !s->call) {
        s->call = e->call;
        list_push_back(&e->call->waiters, &s->link);
    }
    if (e->call)
        return -E_AGAIN;
    if (e->rc == -E_UNAVAILABLE)
        s->failure = e->text;
    if (e->rc == 0)
        *ret = str_make(e->text, e->size_bytes);
    return e->rc;
}

struct str conversion_cache_peek(const struct conversion_input *input)
{
    const struct conversion_hook *h = input->to->crd->hook;
    const struct entry_key key = key_of(input);
    const struct entry *e = h && h->owner ? map_get(&h->owner->entries, key_bytes(&key)) : NULL;
    return e && !e->call ? str_make(e->text, e->size_bytes) : str_make(NULL, 0);
}

const char *conversion_error(const struct api_request *r, int rc)
{
    const char *failure = r->conversion ? r->conversion->failure : NULL;
    return rc == -E_UNAVAILABLE && failure ? failure : err_text(rc);
}

size_t conversion_held_bytes(const struct api_request *r)
{
    struct map_iter it;
    struct str key;
    void *value;
    size_t bytes = 0;
    if (!r->conversion)
        return 0;
    map_iter_init(&r->conversion->held, &it);
    while (map_iter_next(&r->conversion->held, &it, &key, &value)) {
        const struct entry *e = value;
        bytes += sizeof *e + e->size_bytes;
    }
    return bytes;
}

/* Until half of the request's timeout has passed. Its timer starts with its first wait. */
static int64_t time_to_half_ms(const struct api_request *r)
{
    const int64_t left_ms = loop_timer_armed(&r->deadline)
                                ? (r->deadline.due_ns - loop_now_ns(r->api->loop)) / 1000000
                                : r->timeout_ms;
    return left_ms > r->timeout_ms / 2 ? left_ms - r->timeout_ms / 2 : 0;
}

static int begin_wait(struct api_request *r, int rc, bool optional,
                      void (*resume)(struct api_request *r))
{
    struct conversion_state *s = r->conversion;
    if (rc == -E_UNAVAILABLE)
        return fail_status(r, 500, "", NULL, "%s", conversion_error(r, rc));
    if (rc != -E_AGAIN)
        return rc ? fail_code(r, rc, NULL) : 0;
    ASSERT(s && s->call);
    if (!r->head_sent && conversion_held_bytes(r) > CONVERSION_HELD_BYTES)
        return fail_status(r, 500, "", NULL,
                           "the request needs more than %d MiB of converted %s: store them in the "
                           "version that is used, or remove field managers of other versions",
                           CONVERSION_HELD_BYTES >> 20, s->call->to->crd->name);
    if (s->call->objects && call_start(s->call, r) == -E_TOO_MANY && !r->head_sent && !optional)
        return api_pool_refuse(r, API_POOL_WEBHOOK_CALLS);
    if (optional && r->timeout_ms > 0)
        loop_timer_set(r->api->loop, &s->optional_timeout, time_to_half_ms(r));
    s->wait_is_optional = optional;
    s->resume = resume;
    return REQUEST_WAITS;
}

int conversion_wait(struct api_request *r, int rc, void (*resume)(struct api_request *r))
{
    return begin_wait(r, rc, false, resume);
}

int conversion_wait_optional(struct api_request *r, int rc, void (*resume)(struct api_request *r))
{
    return begin_wait(r, rc, true, resume);
}

void conversion_skip_optional(struct api_request *r, const char *reason)
{
    if (r->conversion->optional_failure)
        return;
    const char *copy = arena_printf(&r->arena, "%s", reason);
    r->conversion->optional_failure = copy ? copy : err_text(-E_NOMEM);
}

const char *conversion_optional_failure(const struct api_request *r)
{
    return r->conversion ? r->conversion->optional_failure : NULL;
}
