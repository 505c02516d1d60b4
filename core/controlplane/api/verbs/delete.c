/*
 * DELETE and deletecollection. What becomes of an object (registry/rest/delete.go):
 *   - it waits for its kubelet: deletionTimestamp in the future, a grace period above 0 (pods);
 *   - something holds it (finalizers, or those that the propagation asks for): deletionTimestamp
 * now;
 *   - else it goes at once.
 * A collection is the same, one object after the other, each in a command of its own.
 */
#include <stdio.h>

#include "controlplane/api/admission/webhook/webhook.h"
#include "controlplane/api/auth/webhook/review.h"
#include "controlplane/api/local.h"
#include "controlplane/api/reply.h"
#include "controlplane/api/server.h"
#include "controlplane/api/status.h"
#include "controlplane/api/verbs/walk.h"
#include "controlplane/api/write.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/seconds.h"
#include "lib/codec/time.h"

struct delete_options {
    struct json *shown; /* to admission */
    int64_t grace_seconds;  /* -1: the kind's default */
    struct str propagation; /* "", Orphan, Background, Foreground */
    struct str uid, revision; /* empty: any */
};

struct collection {
    struct paced paced;
    struct selection selection;
    struct walk walk;
    struct store_snapshot *before; /* for the response; NULL: that has no items */
    int64_t revision;
    int64_t limit, count; /* limit 0: all */
    bool found;           /* walk.from names the object that is being deleted */
};

struct delete_state {
    struct delete_options options;
    struct collection *collection; /* in the request's arena; or NULL */
};

static void attempt(struct api_request *r);

static bool deletes_collection(const struct api_request *r)
{
    const struct delete_state *d = r->state;
    return d->collection;
}

/* A body of another form is refused: what it asks for (a dry run, a precondition) would be lost. */
static int read_body(struct api_request *r, struct json **ret)
{
    struct json *body;
    struct err err = {0};
    int rc = body_parse(r, &r->arena, r->body, NULL, &body);
    if (rc != 0)
        return rc;
    struct str kind = json_str(json_get(body, "kind"));
    if (!json_is(body, JSON_OBJECT) || (kind.n && !str_is(kind, "DeleteOptions")))
        return fail_bad_request(r, "the body of a DELETE must be DeleteOptions");
    rc = schema_check(&r->arena, schema_type_find(STR("io.k8s.apimachinery.pkg.apis.meta.v1.DeleteOptions")),
                      body, SCHEMA_IGNORE, NULL, &err);
    if (rc == -E_NOMEM)
        return fail_memory(r);
    if (rc < 0)
        return fail_bad_request(r, "DeleteOptions cannot be read: %s", err.text);
    *ret = body;
    return 0;
}

/* Puts the query's options over those of the body. Preconditions come from one of the two. */
static int merge_query(struct api_request *r, struct json *options)
{
    struct arena *a = &r->arena;
    const struct url *u = &r->url;
    struct str policy = url_param(u, "propagationPolicy"), uid = url_param(u, "uid");
    struct str revision = url_param(u, "resourceVersion");
    int64_t grace = 0;
    int rc = options_number(r, "gracePeriodSeconds", &grace);
    if (rc != 0)
        return rc;
    if (url_param(u, "gracePeriodSeconds").p)
        json_set_i64(a, options, "gracePeriodSeconds", grace);
    if (policy.n)
        json_set_str(a, options, "propagationPolicy", policy);
    if (!json_get(options, "orphanDependents") && url_param(u, "orphanDependents").p)
        json_set_bool(a, options, "orphanDependents", url_flag(u, "orphanDependents"));
    if (!r->body.n && uid.n)
        json_set_path(a, options, "preconditions.uid", json_new_str(a, uid));
    if (!r->body.n && revision.n && u->name.n)
        json_set_path(a, options, "preconditions.resourceVersion", json_new_str(a, revision));
    return a->failed ? fail_memory(r) : 0;
}

static int read_propagation(struct api_request *r, struct delete_options *o, const struct json *options)
{
    const struct json *orphan = json_get(options, "orphanDependents");
    o->propagation = json_path_str(options, "propagationPolicy");
    if (o->propagation.n && json_is(orphan, JSON_BOOL))
        return fail_option(r, "propagationPolicy", "FieldValueInvalid",
                           arena_printf(&r->arena, "Invalid value: \"" STR_FMT "\": orphanDependents and "
                                        "deletionPropagation cannot be both set", STR_ARG(o->propagation)));
    if (json_is(orphan, JSON_BOOL))
        o->propagation = orphan->boolean ? STR("Orphan") : STR("Background");
    return o->propagation.n ? options_check_propagation(r, o->propagation) : 0;
}

/* Admission gets the very object that the options are read from. That of an eviction has seen its
 * deleteOptions already, so the query cannot add to them. */
static int read_options(struct api_request *r, struct delete_options *ret)
{
    struct delete_options *o = ret;
    struct json *options = json_new(&r->arena, JSON_OBJECT);
    int rc = r->body.n ? read_body(r, &options) : 0;
    if (rc != 0 || (!eviction_is(r) && (rc = merge_query(r, options)) != 0))
        return rc;
    static const char unsafe[] = "ignoreStoreReadErrorWithClusterBreakingPotential";
    if (json_path_bool(options, unsafe, false) || url_flag(&r->url, unsafe))
        return fail_option(r, unsafe, "FieldValueInvalid",
                           "Invalid value: true: not supported: delete without it, or repair a corrupt store");
    int64_t grace = json_path_i64(options, "gracePeriodSeconds", INT64_MIN);
    *o = (struct delete_options){.grace_seconds = grace == INT64_MIN ? -1 : grace < 0 ? 1 : grace};
    r->delete_options = o->shown = options;
    o->uid = json_path_str(options, "preconditions.uid");
    o->revision = json_path_str(options, "preconditions.resourceVersion");
    rc = read_propagation(r, o, options);
    return rc ? rc : options_take_dry_run(r, json_get(options, "dryRun"));
}

static int check_preconditions(struct write *w, const struct delete_options *o)
{
    struct str uid = json_path_str(w->old, "metadata.uid");
    struct str revision = json_path_str(w->old, "metadata.resourceVersion");
    char why[300];
    if (o->uid.n && !str_eq(o->uid, uid))
        str_shorten_format(why, sizeof why,
                 "Precondition failed: UID in precondition: " STR_FMT
                 ", UID in object meta: " STR_FMT,
                 STR_ARG(o->uid), STR_ARG(uid));
    else if (o->revision.n && !str_eq(o->revision, revision))
        str_shorten_format(why, sizeof why,
                 "Precondition failed: ResourceVersion in precondition: " STR_FMT ", ResourceVersion in "
                 "object meta: " STR_FMT,
                 STR_ARG(o->revision), STR_ARG(revision));
    else
        return 0;
    return fail_conflict(w->r, w->resource, w->name, why);
}

/* ---- what holds the object ---- */

static bool list_has(const struct json *list, const char *s)
{
    for (const struct json *m = json_first(list); m; m = m->next)
        if (str_is(json_str(m), s))
            return true;
    return false;
}

static void set_finalizer(struct write *w, struct json *meta, const char *name, bool wanted)
{
    struct json *list = json_get(meta, "finalizers");
    if (wanted && !list_has(list, name)) {
        json_append(w->a, json_array_at(w->a, meta, "finalizers"), json_new_cstr(w->a, name));
    } else if (!wanted && list) {
        struct json *rest = json_new(w->a, JSON_ARRAY);
        for (const struct json *m = json_first(list); m; m = m->next)
            if (!str_is(json_str(m), name))
                json_append(w->a, rest, json_clone(w->a, m));
        if (json_count(rest))
            json_set(w->a, meta, "finalizers", rest);
        else
            json_remove(meta, "finalizers");
    }
}

static void set_propagation(struct write *w, const struct delete_options *o)
{
    struct json *meta = json_get(w->object, "metadata");
    struct str policy = o->propagation;
    if (cstr_eq(schema_resource_plural(w->resource), "events") && !w->r->crd)
        return; /* the garbage collector does not look at them */
    if (!policy.n && (w->kind->flags & KIND_ORPHANS) && !list_has(json_get(meta, "finalizers"), "foregroundDeletion"))
        policy = STR("Orphan");
    /* Without a policy, finalizers that are already there decide. */
    if (!policy.n)
        return;
    set_finalizer(w, meta, "orphan", str_is(policy, "Orphan"));
    set_finalizer(w, meta, "foregroundDeletion", str_is(policy, "Foreground"));
}

/* Seconds until the object may go: those asked for, or the pod's own. */
static int64_t grace_of(const struct write *w, const struct delete_options *o)
{
    const char *phase = json_path_cstr(w->old, "status.phase");
    if (!(w->kind->flags & KIND_GRACEFUL) || !json_path_cstr(w->old, "spec.nodeName")[0] ||
        cstr_eq(phase, "Succeeded") || cstr_eq(phase, "Failed"))
        return 0;
    int64_t own = json_path_i64(w->old, "spec.terminationGracePeriodSeconds", 30);
    int64_t seconds = o->grace_seconds >= 0 ? o->grace_seconds : own;
    return seconds < 0 ? 1 : seconds;
}

static void mark(struct write *w, int64_t from_us, int64_t grace)
{
    struct json *meta = json_get(w->object, "metadata");
    char text[TIME_TEXT];
    time_format(from_us + seconds_clamp(grace) * 1000000, text);
    json_set_cstr(w->a, meta, "deletionTimestamp", text);
    int64_t generation = json_path_i64(meta, "generation", 0);
    if (generation > 0 && json_absent(json_path(w->old, "metadata.deletionTimestamp")))
        json_set_i64(w->a, meta, "generation", generation + 1);
    if (cstr_eq(schema_resource_plural(w->resource), "namespaces"))
        json_set_path(w->a, w->object, "status.phase", json_new_cstr(w->a, "Terminating"));
    else
        json_set_i64(w->a, meta, "deletionGracePeriodSeconds", grace);
}

static bool has_contents(const struct write *w)
{
    return cstr_eq(schema_resource_plural(w->resource), "namespaces") &&
           json_count(json_path(w->old, "spec.finalizers"));
}

/* A period can only become shorter, counted from the first DELETE. */
static bool shortens(const struct write *w, const struct delete_options *o)
{
    const int64_t grace = grace_of(w, o);
    return grace < json_path_i64(w->old, "metadata.deletionGracePeriodSeconds", 0) && (o->grace_seconds >= 0 || grace == 0);
}

/* A pod or namespace is terminating, and this request cannot hasten that. */
static bool is_pending(const struct write *w, const struct delete_options *o)
{
    return !json_absent(json_path(w->old, "metadata.deletionTimestamp")) &&
           ((json_path_i64(w->old, "metadata.deletionGracePeriodSeconds", 0) > 0 && !shortens(w, o)) || has_contents(w));
}

/* Decides w->object and w->removes; false: nothing is to be changed. */
static bool decide(struct write *w, const struct delete_options *o)
{
    const struct json *meta = json_get(w->old, "metadata");
    const struct json *stamp = json_get(meta, "deletionTimestamp");
    const int64_t grace = grace_of(w, o), before = json_path_i64(meta, "deletionGracePeriodSeconds", 0);
    if (is_pending(w, o))
        return false;
    set_propagation(w, o);
    if (json_absent(stamp))
        mark(w, w->now_us, grace);
    else if (shortens(w, o))
        mark(w, time_text_ms(json_str(stamp), 0) * 1000 - seconds_clamp(before) * 1000000, grace);
    w->removes = !json_path_i64(w->object, "metadata.deletionGracePeriodSeconds", 0) && !has_contents(w) &&
                 !json_count(json_path(w->object, "metadata.finalizers"));
    return w->removes || !json_equal(w->object, w->old);
}

/* ---- answers and the next one ---- */

static void delete_free(struct api_request *r)
{
    struct delete_state *d = r->state;
    r->state = NULL;
    if (!d)
        return;
    if (d->collection) {
        paced_done(&d->collection->paced);
        store_snapshot_release(d->collection->before);
    }
    mem_free(d);
}

static bool has_snapshot(const struct collection *c)
{
    return c->before && !store_snapshot_expired(c->before);
}

/* As upstream: the list of what was there. */
static void finish_collection(struct api_request *r, struct collection *c, struct str end)
{
    r->accept = (struct accept){MEDIA_JSON, FORM_OBJECT, false, STR(""), STR("")};
    if (has_snapshot(c)) {
        struct store_snapshot *before = store_snapshot_ref(c->before);
        write_done(r);
        delete_free(r);
        rest_list_snapshot(r, before, end);
        store_snapshot_release(before);
        return;
    }
    struct buf out CLEANUP_BUF;
    buf_init(&out, LIMIT_REQUEST_ARENA);
    if (c->before)
        request_warn(r, "the %lld objects are too large to be listed in this response", (long long)c->count);
    if (form_list_head(r, &out, r->resource, c->revision, NULL, -1) < 0)
        out.failed = true;
    reply_made_list(r, &out);
}

static void answer(struct write *w, struct str stored, int64_t revision)
{
    struct api_request *r = w->r;
    /* Where upstream updates the object before it removes it, it responds with that update. */
    const bool shows_change = ((w->kind->flags & KIND_GRACEFUL) &&
                               json_path_i64(w->old, "metadata.deletionGracePeriodSeconds", 1) > 0) ||
                              (r->dry_run && json_count(json_path(w->old, "metadata.finalizers")));
    if (eviction_is(r))
        eviction_answer(r);
    else if (w->removes && !shows_change && !(w->kind->flags & KIND_RETURN_DELETED))
        reply_success(r, w->resource, w->name, json_path_cstr(w->old, "metadata.uid"));
    else if (w->removes && shows_change && object_encode(w->a, w->resource, w->object, &w->stored) == 0)
        reply_stored(r, 200, w->resource, buf_str(&w->stored), revision);
    else
        reply_stored(r, 200, w->resource, stored, revision);
}

/* As it would be marked. */
static void answer_dry_run(struct api_request *r)
{
    struct write *w = r->write;
    if (write_encode(w, answer_dry_run) == 0)
        answer(w, buf_str(&w->stored), w->current->mod_revision);
}

/* On to the next object of a collection. */
static void advance(struct api_request *r)
{
    struct delete_state *d = r->state;
    struct collection *c = d->collection;
    c->walk.resume[c->walk.from.n++] = 0;
    c->count++;
    c->found = false;
    r->attempts = 0;
    auth_reviews_release(r); /* MAX_REVIEWS applies to each object */
}

static void on_stored(struct api_request *r, const struct store_result *result)
{
    struct write *w = r->write;
    if (result->rc == 0 && deletes_collection(r)) {
        advance(r);
        attempt(r);
    } else if (result->rc == 0) {
        answer(w, w->removes ? w->current_text : buf_str(&w->stored), result->revision);
    } else if (result->rc != -E_CONFLICT) {
        fail_store(r, result->rc);
    } else if (++r->attempts < WRITE_RETRIES) {
        attempt(r);
    } else {
        fail_modified(r, w->resource, w->name);
    }
}

static void submit(struct api_request *r)
{
    struct write *w = r->write;
    struct store_op own = {.is_delete = w->removes, .key = w->key};
    if (w->removes && w->kind->deleted)
        w->kind->deleted(w);
    if (!w->removes) {
        if (write_encode(w, submit) != 0)
            return;
        own.value = buf_str(&w->stored);
        own.attached = write_companion(w);
    }
    write_submit(w, own, on_stored);
}

static bool protected_namespace(const struct write *w)
{
    static const char *const kept[] = {"default", "kube-system", "kube-public"};
    if (!cstr_eq(schema_resource_plural(w->resource), "namespaces"))
        return false;
    for (size_t i = 0; i < 3; i++)
        if (str_is(w->name, kept[i]))
            return true;
    return false;
}

/* What becomes of the object. False: nothing was given to the store, and the collection goes on. */
static bool remove_one(struct write *w)
{
    struct api_request *r = w->r;
    struct delete_state *d = r->state;
    w->object = json_clone(w->a, w->old);
    if ((w->kind->before_delete && w->kind->before_delete(w) != 0) ||
        (eviction_is(r) && eviction_admit(w) != 0))
        return true;
    if (!d->options.propagation.n && cstr_eq(schema_resource_group(w->resource), "batch") &&
        (w->kind->flags & KIND_ORPHANS))
        request_warn(r, "child pods are preserved by default when jobs are deleted; set propagationPolicy=Background "
                        "to remove them or set propagationPolicy=Orphan to suppress this warning");
    bool change = decide(w, &d->options);
    if (eviction_is(r) && !w->removes) { /* a pod that is terminating already, too */
        eviction_mark(w);
        change = change || !json_equal(w->object, w->old);
    }
    if (w->a->failed)
        fail_memory(r);
    else if (change && !r->dry_run)
        submit(r);
    else if (d->collection)
        return false;
    else if (change && !w->removes)
        answer_dry_run(r);
    else
        answer(w, w->current_text, w->current->mod_revision);
    return true;
}

static void judged(struct write *w, struct json *object)
{
    struct api_request *r = w->r;
    (void)object;
    if (remove_one(w))
        return;
    advance(r);
    attempt(r);
}

static const struct hook_ops judged_ops = {NULL, judged};

/* A DELETE as admission from outside sees it: only the old object. */
static struct hook_request hook_request(struct write *w)
{
    bool is_namespace = cstr_eq(schema_resource_plural(w->resource), "namespaces");
    return (struct hook_request){.w = w,
                                 .operation = "DELETE",
                                 .resource = w->resource,
                                 .ns = is_namespace ? w->name : w->ns,
                                 .name = w->name,
                                 .old = w->old};
}

static void mutated(struct write *w, struct json *object)
{
    struct hook_request q = hook_request(w);
    if (hooks_validate(&q, &judged_ops) == 0)
        judged(w, object);
}

/* As upstream, admission sees the grace period that a pod will get. */
static void show_grace(struct write *w, const struct delete_options *o)
{
    const int64_t grace = json_absent(json_path(w->old, "metadata.deletionTimestamp")) ? grace_of(w, o) : o->grace_seconds;
    struct json *shown = json_get(o->shown, "gracePeriodSeconds");
    if (grace < 0)
        json_remove(o->shown, "gracePeriodSeconds");
    else if (shown) /* in place: a collection can have many pods */
        shown->i64 = grace;
    else
        json_set_i64(&w->r->arena, o->shown, "gracePeriodSeconds", grace);
}

/* 0: no webhook is asked. An eviction was put to them as what it is. */
static int ask_hooks(struct write *w)
{
    static const struct hook_ops ops = {NULL, mutated};
    struct hook_request q = hook_request(w);
    if (!cstr_eq(w->r->url.verb, "delete") && !cstr_eq(w->r->url.verb, "deletecollection"))
        return 0;
    const struct delete_state *d = w->r->state;
    if (is_pending(w, &d->options)) /* as upstream: it changes nothing */
        return 0;
    if (w->kind->flags & KIND_GRACEFUL)
        show_grace(w, &d->options);
    int rc = w->r->arena.failed ? fail_memory(w->r) : hooks_mutate(&q, &ops);
    return rc ? rc : hooks_validate(&q, &judged_ops);
}

/* False: nothing was given to the store, and the collection goes on. */
static bool attempt_one(struct api_request *r, struct str ns, struct str name)
{
    struct delete_state *d = r->state;
    struct write *w = write_new(r, resource_main(r->resource), ns, name);
    if (!w)
        return true;
    w->is_delete = true;
    w->again = attempt;
    if (write_load(w) != 0)
        return true;
    const struct collection *c = d->collection;
    int selected = c && c->selection.converts ? selection_matches(&c->selection, w->current) : 1;
    if (selected < 0)
        fail_memory(r);
    if (selected <= 0)
        return selected < 0;
    if (check_preconditions(w, &d->options) != 0)
        return true;
    if (admit_node_restriction(w) != 0)
        return true;
    if (protected_namespace(w)) {
        fail_forbidden(r, w->resource, w->name, "this namespace may not be deleted");
        return true;
    }
    return ask_hooks(w) != 0 || remove_one(w);
}

static void attempt(struct api_request *r)
{
    if (deletes_collection(r))
        paced_wake(r);
    else
        attempt_one(r, r->url.ns, r->url.name);
}

static struct delete_state *start(struct api_request *r)
{
    struct delete_state *d = mem_zalloc(sizeof *d);
    if (!d) {
        fail_memory(r);
        return NULL;
    }
    r->state = d;
    r->on_cancel = delete_free;
    return read_options(r, &d->options) == 0 ? d : NULL;
}

void rest_delete(struct api_request *r)
{
    if (start(r))
        attempt(r);
}

/* ---- collections ---- */

static bool skip_newer(struct api_request *r, struct store_value *v)
{
    struct collection *c = ((struct delete_state *)r->state)->collection;
    c->found = v->create_revision <= c->revision;
    return !c->found;
}

/* True: there are no more. Without its snapshot, it goes on with the current objects. */
static bool find_next(struct api_request *r, struct collection *c)
{
    if (has_snapshot(c)) {
        c->walk.snapshot = store_snapshot_ref(c->before);
    } else if (store_snapshot_take(r->api->store, &c->walk.snapshot) < 0) {
        fail_memory(r);
        return false;
    }
    const bool ended = walk_some(&c->walk, skip_newer);
    store_snapshot_release(c->walk.snapshot);
    return ended;
}

static void collection_step(struct api_request *r)
{
    struct collection *c = ((struct delete_state *)r->state)->collection;
    const bool at_limit = c->limit > 0 && c->count == c->limit;
    struct str ns, name;
    if (at_limit || (!c->found && find_next(r, c))) {
        c->paced.rests = true;
        finish_collection(r, c, at_limit ? c->walk.from : c->walk.to);
        return;
    }
    if (!c->found)
        return;
    const struct store_value *v = store_get(r->api->store, c->walk.from);
    object_key_split(c->walk.from, c->selection.namespaced, &ns, &name);
    c->paced.cost += v ? (size_t)v->size * 4 * PACER_PARSE_COST : 0;
    c->paced.rests = true;
    if (v && attempt_one(r, ns, name))
        return;
    c->paced.rests = false;
    advance(r);
}

void rest_delete_collection(struct api_request *r)
{
    struct delete_state *d = start(r);
    struct collection *c = d ? arena_zalloc(&r->arena, sizeof *c) : NULL;
    if (d && !c)
        fail_memory(r);
    if (!c || selection_parse(r, &c->selection) != 0 || options_number(r, "limit", &c->limit) != 0)
        return;
    d->collection = c;
    paced_init(&c->paced, r, collection_step);
    c->revision = store_revision(r->api->store);
    /* Controllers do not read the items. */
    const bool lists = !api_local_sent(r);
    if (!walk_init(&c->walk, r, &c->selection) || (lists && store_snapshot_take(r->api->store, &c->before) < 0)) {
        fail_memory(r);
        return;
    }
    if (lists)
        store_snapshot_hold(r->api->store, c->before, c->walk.prefix);
    paced_start(r);
}
