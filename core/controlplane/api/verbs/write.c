/*
 * Create, update and patch. An attempt reads the current object, makes the new one, takes it
 * through defaults, admission and validation, and gives the store a command that holds only if
 * nothing changed meanwhile; if something did, and the client named no revision, the attempt starts
 * again.
 */

#include "controlplane/api/admission/quota_flight.h"
#include "controlplane/api/admission/webhook/webhook.h"
#include "controlplane/api/audit/audit.h"
#include "controlplane/api/auth/auth.h"
#include "controlplane/api/conversion/conversion.h"
#include "controlplane/api/crd/stages.h"
#include "controlplane/api/kinds/added_defaults.h"
#include "controlplane/api/kinds/annotation_values.h"
#include "controlplane/api/kinds/tolerated.h"
#include "controlplane/api/kinds/unique.h"
#include "controlplane/api/redaction.h"
#include "controlplane/api/reply.h"
#include "controlplane/api/server.h"
#include "controlplane/api/status.h"
#include "controlplane/api/verbs/owners.h"
#include "controlplane/api/verbs/write_release.h"
#include "controlplane/api/write.h"
#include "lib/codec/json_index.h"
#include "lib/codec/json_lazy.h"
#include "lib/codec/time.h"
#include "kube/schema/apply/managed.h"
#include "kube/schema/json_assign.h"

/* One of those that contend for a quota gets through each time, in the order in which they came. */
enum { CHARGES_MOST = 2 * LIMIT_CONNECTIONS };
enum { USUAL_ARENA_BYTES = 60 * 1024 }; /* enough for most pods */
/* A tree takes up to 32 times its text, and 24 MB at LIMIT_JSON_NODES. An apply that webhooks change
 * in both rounds holds seven trees. */
enum { ARENA_BYTES_PER_OBJECT_BYTE = 256, WRITE_ARENA_MAX = 192 * 1024 * 1024 };

static void attempt(struct api_request *r);

const struct schema_resource *resource_main(const struct schema_resource *res)
{
    return schema_resource_main(res);
}

void write_done(struct api_request *r)
{
    struct write *w = r->write;
    if (!w)
        return;
    quota_flight_end(w, false);
    hooks_release(w);
    store_value_unref(w->current);
    buf_done(&w->stored);
    r->write = NULL;
    arena_clear(&r->work);
}

static void allow_memory_for(struct api_request *r, size_t object_bytes)
{
    const size_t wanted = object_bytes * ARENA_BYTES_PER_OBJECT_BYTE;
    if (r->work.cap_bytes < wanted)
        r->work.cap_bytes = wanted < WRITE_ARENA_MAX ? wanted : WRITE_ARENA_MAX;
}

struct write *write_new(struct api_request *r, const struct schema_resource *main_resource,
                        struct str ns, struct str name)
{
    write_done(r);
    allow_memory_for(r, r->body.n);
    arena_reserve(&r->work, USUAL_ARENA_BYTES); /* one chunk instead of many */
    struct write *w = arena_alloc(&r->work, sizeof *w);
    if (r->work.failed) {
        fail_memory(r);
        return NULL;
    }
    memset(w, 0, sizeof *w);
    w->r = r;
    w->api = r->api;
    w->a = &r->work;
    w->resource = main_resource;
    w->kind = kind_find(main_resource);
    w->ns = ns;
    w->name = name;
    w->subresource = "";
    w->errors.arena = w->a;
    w->status = 200;
    w->now_us = api_now_us(r->api);
    time_format(w->now_us, w->now);
    buf_init(&w->stored, LIMIT_OBJECT_BYTES);
    r->write = w;
    return w;
}

static bool make_key(struct write *w)
{
    w->key = object_key(w->a, w->resource, w->ns, w->name);
    return w->key.p != NULL;
}

/* A binding sets nothing that has defaults or another spelling, so the rest of the pod is not read. */
static bool keeps_text(const struct write *w)
{
    return cstr_eq(w->subresource, "binding") && !w->api->general_path;
}

int write_load(struct write *w)
{
    if (!make_key(w))
        return fail_memory(w->r);
    struct store_value *v = conversion_value_to_read(w->r, store_get(w->api->store, w->key));
    if (!v)
        return fail_not_found(w->r, w->resource, w->name);
    allow_memory_for(w->r, v->size);
    w->current = store_value_ref(v);
    w->current_text = store_value_text(v, w->a);
    if (!w->current_text.p)
        return fail_memory(w->r);
    int rc = conversion_prepare(w->r, w->resource, &v, 1, w->again, NULL);
    if (rc != 0)
        return rc;
    rc = (w->api->general_path ? object_decode : object_decode_lazily)(w->a, w->resource, w->current_text,
                                                                       v->mod_revision, &w->old);
    /* Stored by an earlier version it may lack what this one writes: that is no change. */
    const struct schema_type *type = schema_resource_type(w->resource);
    struct json *managed = managed_detach(w->old);
    if (rc == 0 && type && !keeps_text(w))
        rc = schema_check(w->a, type, w->old, SCHEMA_IGNORE, NULL, NULL);
    managed_attach(w->old, managed);
    return rc < 0 ? fail_code(w->r, rc, NULL) : 0;
}

bool write_spec_same(const struct write *w)
{
    return json_equal(json_get(w->object, "spec"), json_get(w->old, "spec"));
}

/* Was the same said before? The message says it once, the causes as often as it was found. */
static int fail_invalid_as(struct write *w, const char *kind)
{
    struct arena *a = &w->r->arena;
    const char *group = schema_resource_group(w->resource);
    struct buf text CLEANUP_BUF;
    struct json *details = json_new(a, JSON_OBJECT), *causes = json_new(a, JSON_ARRAY);
    unsigned told = 0, unlisted = w->errors.count;
    buf_init(&text, LIMIT_REQUEST_ARENA);
    struct unique said CLEANUP_UNIQUE = {0};
    for (const struct field_error *e = w->errors.first; e; e = e->next, unlisted--) {
        struct json *cause = json_new(a, JSON_OBJECT);
        json_set_cstr(a, cause, "reason", e->reason);
        json_set_cstr(a, cause, "message", e->message);
        json_set_cstr(a, cause, "field", e->field);
        json_append(a, causes, cause);
        if (unique_add(a, &said, arena_join(a, (struct str[]){str_of(e->field), STR(": "), str_of(e->message)}, 3)))
            buf_printf(&text, "%s%s: %s", told++ ? ", " : "", e->field, e->message);
    }
    if (unlisted)
        buf_printf(&text, "%sand %u more", told++ ? ", " : "", unlisted);
    if (w->name.n)
        json_set_str(a, details, "name", w->name);
    if (group[0])
        json_set_cstr(a, details, "group", group);
    json_set_cstr(a, details, "kind", kind);
    json_set(a, details, "causes", causes);
    bool many = told > 1;
    fail_status(w->r, 422, "Invalid", details, "%s%s%s \"" STR_FMT "\" is invalid: %s%s%s", kind,
                group[0] ? "." : "", group, STR_ARG(w->name), many ? "[" : "", buf_cstr(&text),
                many ? "]" : "");
    return -E_INVALID;
}

int fail_invalid(struct write *w)
{
    return fail_invalid_as(w, schema_resource_kind(w->resource));
}

/* ---- what an update may touch ---- */

static void take(struct write *w, struct json *to, const struct json *from, const char *name)
{
    const struct json *value = json_get(from, name);
    if (json_absent(value))
        json_remove(to, name);
    else
        json_set(w->a, to, name, json_clone_nodes(w->a, value));
}

/* A list with other containers is taken whole, for validation to reject. */
static void take_sizes(struct write *w, struct json *spec, const struct json *from, const char *list)
{
    struct json *c = json_first(json_get(spec, list));
    const struct json *n = json_first(json_get(from, list));
    for (; c && n && str_eq(json_path_str(c, "name"), json_path_str(n, "name")); c = c->next, n = n->next) {
        take(w, c, n, "resources");
        take(w, c, n, "resizePolicy");
    }
    if (c || n)
        take(w, spec, from, list);
}

/* In place, as the rest of a custom resource may be large. */
static void restrict_to_custom_status(struct write *w)
{
    struct json *status = json_get(w->object, "status");
    struct json *old = json_new(w->a, JSON_OBJECT); /* without its status; it shares the rest */
    for (const struct json *m = json_first(w->old); m && old; m = m->next) {
        struct json *member = str_is(m->key, "status") ? NULL : arena_alloc(w->a, sizeof *member);
        if (member)
            json_append_member(old, memcpy(member, m, sizeof *m));
    }
    if (w->a->failed)
        return;
    json_remove(w->object, "metadata");
    json_assign(w->a, w->object, old);
    json_set(w->a, w->object, "status", status);
}

/* A node may write its pods' status, so that changes less. */
static void take_metadata(struct write *w, struct json *to, const struct json *from)
{
    static const char *const names[] = {"labels",       "annotations",       "finalizers", "ownerReferences",
                                        "generateName", "deletionTimestamp", "deletionGracePeriodSeconds"};
    size_t count = w->kind->flags & KIND_STATUS_ONLY ? 0 : sizeof names / sizeof names[0];
    if (cstr_eq(schema_resource_plural(w->resource), "pods"))
        count = cstr_eq(w->subresource, "status") ? 3 : 0;
    for (size_t i = 0; i < count; i++)
        take(w, to, from, names[i]);
}

/* A subresource changes its own part of the object and nothing else. */
static void restrict_to_subresource(struct write *w)
{
    struct json *whole = json_clone_nodes(w->a, w->old), *from = w->object;
    struct json *meta = json_get(whole, "metadata"), *spec = json_get(whole, "spec");
    if (cstr_eq(w->subresource, "status")) {
        take(w, whole, from, "status");
    } else if (cstr_eq(w->subresource, "finalize")) {
        take(w, json_object_at(w->a, whole, "spec"), json_get(from, "spec"), "finalizers");
    } else if (cstr_eq(w->subresource, "ephemeralcontainers")) {
        take(w, spec, json_get(from, "spec"), "ephemeralContainers");
    } else if (cstr_eq(w->subresource, "approval")) {
        take(w, json_object_at(w->a, whole, "status"), json_get(from, "status"), "conditions");
    } else if (cstr_eq(w->subresource, "resize")) {
        take(w, spec, json_get(from, "spec"), "resources");
        take_sizes(w, spec, json_get(from, "spec"), "containers");
        take_sizes(w, spec, json_get(from, "spec"), "initContainers");
    }
    take_metadata(w, meta, json_get(from, "metadata"));
    w->object = whole;
}

/* Nothing holds an object that is being deleted any more: it goes with this update. */
static bool last_hold_gone(struct write *w)
{
    const struct json *meta = json_get(w->object, "metadata");
    if (json_absent(json_get(meta, "deletionTimestamp")) ||
        json_count(json_get(meta, "finalizers")))
        return false;
    if (str_is(str_of(schema_resource_plural(w->resource)), "namespaces"))
        return json_count(json_path(w->object, "spec.finalizers")) == 0;
    return json_path_i64(meta, "deletionGracePeriodSeconds", 0) == 0;
}

/* ---- to the store ---- */

static void charge(struct write *w);

static void on_stored(struct api_request *r, const struct store_result *result)
{
    struct write *w = r->write;
    r->on_stored = NULL; /* see write_release_trees */
    quota_flight_end(w, result->rc == 0);
    if (result->rc == 0) {
        w->on_done(w, buf_str(&w->stored), w->removes ? w->current->mod_revision : result->revision);
        return;
    }
    if (result->rc != -E_CONFLICT) {
        fail_store(r, result->rc);
        return;
    }
    if (result->failed_compare > (int)w->own_compares && w->charges < CHARGES_MOST) {
        charge(w);
        return;
    }
    bool own = result->failed_compare == 0;
    if (++r->attempts < WRITE_RETRIES &&
        (own ? (w->is_create ? w->generated_name || w->applied : !w->wanted_revision) : true))
        large_write_schedule(r, w->again);
    else if (w->is_create && own)
        fail_exists(r, w->resource, w->name);
    else
        fail_modified(r, w->resource, w->name);
}

static void submit(struct write *w)
{
    struct store_op own = {.is_delete = w->removes, .key = w->key};
    if (!w->removes) {
        own.value = buf_str(&w->stored);
        own.attached = write_companion(w);
    }
    if (write_submit(w, own, on_stored) == 0)
        quota_flight_begin(w);
}

void write_release_trees(struct api_request *r)
{
    struct write *w = r->write;
    struct arena small;
    if (r->on_stored != on_stored || !w || !w->object || w->charged || w->api->general_path)
        return;
    arena_init(&small, r->work.cap_bytes);
    struct write *kept = arena_alloc(&small, sizeof *kept);
    const struct str name = arena_str(&small, w->name);
    if (small.failed) {
        arena_done(&small);
        return;
    }
    hooks_release(w);
    *kept = (struct write){.r = r, .api = w->api, .a = w->a, .kind = w->kind, .resource = w->resource, .name = name,
                           .current = w->current, .subresource = w->subresource, .is_create = w->is_create,
                           .applied = w->applied, .own_compares = w->own_compares,
                           .wanted_revision = w->wanted_revision, .generated_name = w->generated_name,
                           .status = w->status, .stored = w->stored, .removes = w->removes,
                           .on_done = w->on_done, .again = w->again};
    arena_done(&r->work);
    r->work = small;
    r->write = kept;
}

/* Only what quotas say is decided again on a conflict with one of them. */
static void charge(struct write *w)
{
    w->charges++;
    w->compare_count = w->own_compares;
    w->op_count = w->own_ops;
    if (admit_resource_quota(w) == 0)
        submit(w);
}

/* Who set which fields: of what the client sent, before admission adds to it. */
static int track(struct write *w, struct json *sent)
{
    struct json *object = w->object;
    /* The scheduler's binding belongs to nobody, as upstream. */
    if (w->applied || cstr_eq(w->subresource, "binding")) {
        managed_attach(object, sent);
        return 0;
    }
    if (!w->subresource[0] || cstr_eq(w->subresource, "status"))
        return manager_track(w, sent);
    restrict_to_subresource(w); /* no set of fields describes what the others ignore */
    const int rc = w->a->failed ? fail_memory(w->r) : manager_track(w, sent);
    if (rc == 0)
        managed_attach(object, managed_detach(w->object));
    w->object = object;
    return rc;
}

static int set_defaults(struct write *w)
{
    const struct schema_type *type = schema_resource_type(w->resource);
    if (keeps_text(w))
        return 0;
    meta_prepare_admission(w);
    if (w->is_create)
        audit_name(w->r, w->name);
    if (type && schema_default(w->a, type, w->object) < 0)
        return fail_memory(w->r);
    if (w->kind->set_defaults)
        w->kind->set_defaults(w);
    added_defaults_set(w);
    return 0;
}

static int prepare(struct write *w)
{
    struct json *sent = managed_detach(w->object);
    if (!cstr_eq(w->r->url.verb, "patch")) /* as upstream, a patch owns the duplicates that it sends */
        owners_deduplicate(w);
    int rc = crd_of(w->resource) ? crd_prepare_write(w) : 0;
    rc = rc ? rc : set_defaults(w);
    rc = rc ? rc : track(w, sent);
    return rc ? rc : admit(w);
}

static int restrict_update(struct write *w)
{
    if (cstr_eq(w->subresource, "status") && crd_of(w->resource))
        restrict_to_custom_status(w);
    else if (w->subresource[0] && !cstr_eq(w->subresource, "binding"))
        restrict_to_subresource(w);
    else if (!w->subresource[0] && (w->kind->flags & KIND_STATUS))
        take(w, w->object, w->old, "status");
    return meta_prepare_update(w);
}

static int restrict_create(struct write *w)
{
    if ((w->kind->flags & KIND_STATUS) && !(w->kind->flags & KIND_KEEP_STATUS) &&
        schema_reset(w->a, schema_resource_type(w->resource), w->object, "status") != 0)
        return fail_memory(w->r);
    meta_prepare_create(w);
    audit_name(w->r, w->name);
    return make_key(w) ? 0 : fail_memory(w->r);
}

/* Sets the fields that neither a client nor mutating admission can choose. */
static int restrict_object(struct write *w)
{
    struct json *managed = managed_detach(w->object);
    owners_deduplicate(w);
    const int rc = w->is_create ? restrict_create(w) : restrict_update(w);
    if (rc == 0)
        managed_attach(w->object, managed);
    return rc;
}

/* ---- admission from outside ---- */

static struct hook_request hook_request(struct write *w)
{
    const char *operation = w->is_create || cstr_eq(w->subresource, "binding") ? "CREATE" : "UPDATE";
    bool is_namespace = cstr_eq(schema_resource_plural(w->resource), "namespaces");
    return (struct hook_request){.w = w,
                                 .operation = operation,
                                 .resource = w->r->resource,
                                 .ns = is_namespace ? w->name : w->ns,
                                 .name = w->name,
                                 .object = w->view ? w->view : w->object,
                                 .old = w->view ? w->old_view : w->old};
}

static int check_names(struct write *w)
{
    if (cstr_eq(w->r->url.verb, "create"))
        w->name = json_path_str(w->object, "metadata.name");
    return body_check_names(w->r, w->object, NULL);
}

/* What webhooks made of it: they may not do more than a client. */
static int take_made(struct write *w, struct json *object)
{
    if (w->view) {
        w->view = object;
        w->take_view(w);
        return 0;
    }
    if (!json_is(json_get(object, "metadata"), JSON_OBJECT))
        return fail_bad_request(w->r, "metadata is missing from the object after mutating webhooks");
    const struct json *before = json_path(w->object, "metadata.managedFields");
    struct json *managed = managed_detach(object);
    struct err err = {0};
    if (!json_equal(managed, before) && managed_check(w->a, managed, &err) < 0) {
        request_warn(w->r, "a mutating admission webhook or policy made .metadata.managedFields invalid, so "
                           "that change is ignored: %s", err.text);
        managed = json_clone(w->a, before);
    }
    w->object = object;
    int rc = check_names(w);
    rc = rc ? rc : set_defaults(w);
    managed_attach(object, managed);
    return rc;
}

/* Between the rounds of webhooks: as upstream, admission from within sees what they made. */
static int settle_made(struct write *w, struct json **object)
{
    int rc = take_made(w, *object);
    rc = rc ? rc : admit(w);
    if (rc == 0 && !w->view)
        *object = w->object;
    return rc;
}

static void decide_made(struct write *w, bool is_mutated);

static void mutated(struct write *w, struct json *object)
{
    if (take_made(w, object) == 0)
        decide_made(w, true);
}

/* Behind all that may change the object: what its kind keeps of it. */
static int prepare_kind(struct write *w)
{
    if (w->is_create && w->kind->prepare_create)
        w->kind->prepare_create(w);
    if (!w->is_create && w->kind->prepare_update)
        w->kind->prepare_update(w);
    if (!w->is_create && (w->kind->flags & KIND_GENERATION) && !cstr_eq(w->subresource, "status") &&
        !cstr_eq(w->subresource, "binding") && !write_spec_same(w))
        json_set_i64(w->a, json_get(w->object, "metadata"), "generation",
                     json_path_i64(w->old, "metadata.generation", 0) + 1);
    return w->a->failed ? fail_memory(w->r) : 0;
}

static int check_new(struct write *w)
{
    if (w->is_create && w->wanted_revision && !w->r->dry_run && cstr_eq(w->r->url.verb, "create"))
        return fail_bad_request(w->r, "resourceVersion should not be set on objects to be created");
    if (w->is_create && !w->generated_name && store_get(w->api->store, w->key))
        return fail_exists(w->r, w->resource, w->name);
    return 0;
}

static int validate(struct write *w)
{
    size_t warned = w->r->warning_count;
    bool meta_last = w->is_create && (w->kind->flags & KIND_META_LAST);
    if (!meta_last)
        meta_validate(w);
    if (!w->is_create)
        meta_validate_update(w);
    if (w->kind->validate && !cstr_eq(w->subresource, "status"))
        w->kind->validate(w);
    if (!w->is_create && w->kind->validate_update)
        w->kind->validate_update(w);
    annotation_values_validate(w);
    tolerated_check(w);
    if (meta_last && !w->errors.count)
        meta_validate(w);
    if (w->errors.count) {
        w->r->warning_count = warned; /* who is refused need not be warned */
        return fail_invalid(w);
    }
    if (!w->kind->commit && cstr_eq(w->r->url.verb, "create"))
        return 0;
    int rc = check_new(w); /* before anything is reserved for it */
    rc = rc || !w->kind->commit ? rc : w->kind->commit(w);
    if (rc != 0)
        return rc;
    return w->errors.count ? fail_invalid(w) : 0;
}

/* Then only the webhook's result shows whether the stored object changes. */
static bool is_stored_by_webhook(const struct write *w)
{
    const struct crd_version *v = crd_of(w->resource);
    return v && v->crd->webhook && !v->storage;
}

static void keep(struct api_request *r)
{
    struct write *w = r->write;
    if (write_encode(w, keep) != 0)
        return;
    w->own_compares = w->compare_count;
    w->own_ops = w->op_count;
    if (is_stored_by_webhook(w) && manager_unchanged(w))
        w->on_done(w, w->current_text, w->current->mod_revision);
    else if (!r->dry_run)
        charge(w);
    else if (admit_resource_quota(w) == 0)
        w->on_done(w, buf_str(&w->stored), w->current ? w->current->mod_revision : w->wanted_revision);
}

/* The object stands: to the store. */
static void finish(struct write *w, struct json *object)
{
    (void)object;
    /* An apply that lost a race to create the object is retried instead. */
    if (cstr_eq(w->r->url.verb, "create") && check_new(w) != 0)
        return;
    w->removes = !w->is_create && last_hold_gone(w);
    if (w->removes && w->kind->deleted)
        w->kind->deleted(w);
    if (!is_stored_by_webhook(w) && manager_unchanged(w))
        w->on_done(w, w->current_text, w->current->mod_revision);
    else
        keep(w->r);
}

static void prune_and_finish(struct write *w, struct json *object)
{
    if (w->is_create || !last_hold_gone(w))
        crd_prune_for_storage(w->a, crd_of(w->resource), w->object);
    if (w->is_create) /* removes the default of the status again */
        w->kind->prepare_create(w);
    if (w->a->failed)
        fail_memory(w->r);
    else
        finish(w, object);
}

static void decide_made(struct write *w, bool is_mutated)
{
    static const struct hook_ops pruned = {NULL, finish}, unpruned = {NULL, prune_and_finish};
    const struct hook_ops *ops = crd_of(w->resource) && (w->applied || is_mutated) ? &unpruned : &pruned;
    if (restrict_object(w) != 0 || admit_result(w) != 0 || prepare_kind(w) != 0 || validate(w) != 0 ||
        admit_validated(w) != 0)
        return;
    struct hook_request q = hook_request(w);
    if (hooks_validate(&q, ops) == 0)
        ops->go_on(w, NULL);
}

void write_decide(struct write *w)
{
    static const struct hook_ops ops = {settle_made, mutated};
    if (prepare(w) != 0)
        return;
    struct hook_request q = hook_request(w);
    if (hooks_mutate(&q, &ops) == 0)
        decide_made(w, false);
}

/* ---- the verbs ---- */

static void answer(struct write *w, struct str stored, int64_t revision)
{
    if (w->removes && crd_of(w->resource) && w->r->accept.form == FORM_OBJECT)
        crd_reply_removed(w, stored, revision);
    else
        reply_stored(w->r, w->status, w->r->resource, stored, revision);
}

int body_check_names(struct api_request *r, const struct json *sent, const char *kind)
{
    struct str name = json_path_str(sent, "metadata.name"), ns = json_path_str(sent, "metadata.namespace");
    if (ns.n && schema_resource_namespaced(r->resource) && !str_eq(ns, r->url.ns))
        return fail_bad_request(r, "the namespace of the provided object does not match the namespace "
                                   "sent on the request");
    if (!r->url.name.n || str_eq(name, r->url.name))
        return 0;
    if (kind)
        return fail_bad_request(r, "name in URL does not match name in %s object", kind);
    return !name.n ? fail_bad_request(r, "the name of the object (" STR_FMT " based on URL) was undeterminable: "
                                         "name must be provided", STR_ARG(r->url.name))
                   : fail_bad_request(r,
                                      "the name of the object (" STR_FMT
                                      ") does not match the name on the URL (" STR_FMT ")",
                                      STR_ARG(name), STR_ARG(r->url.name));
}

/* 0 if the object names none. */
static int read_revision(struct write *w)
{
    struct str text = json_path_str(w->object, "metadata.resourceVersion");
    if (text.n && (str_to_i64(text, &w->wanted_revision) < 0 || w->wanted_revision < 0))
        return fail_bad_request(w->r, "metadata.resourceVersion: Invalid value: \"" STR_FMT "\"",
                                STR_ARG(text));
    return 0;
}

/* The revision in the object is a condition on an update. */
static int check_revision(struct write *w)
{
    int rc = read_revision(w);
    if (rc != 0)
        return rc;
    if (!w->wanted_revision) {
        if (!(w->kind->flags & KIND_CONDITIONAL))
            return 0;
        field_invalid_int(&w->errors, FIELD(FIELD(NULL, "metadata"), "resourceVersion"), 0,
                          "must be specified for an update");
        return fail_invalid_as(w, schema_resource_plural(w->resource)); /* so upstream */
    }
    if (!w->current || w->wanted_revision != w->current->mod_revision)
        return fail_modified(w->r, w->resource, w->name);
    return 0;
}

static int start_create(struct write *w)
{
    w->is_create = true;
    w->status = 201;
    int rc = body_read(w->r, w->a, w->r->resource, &w->object);
    if (rc == 0)
        rc = check_names(w);
    /* As upstream, one that is no number is ignored. */
    if (str_to_i64(json_path_str(w->object, "metadata.resourceVersion"), &w->wanted_revision) < 0 ||
        w->wanted_revision < 0)
        w->wanted_revision = 0;
    return rc;
}

static int start_update(struct write *w)
{
    int rc = body_read(w->r, w->a, w->r->resource, &w->object);
    if (rc == 0)
        rc = check_names(w);
    if (rc != 0)
        return rc;
    if ((w->kind->flags & KIND_CREATE_ON_UPDATE) && !w->subresource[0] && make_key(w) &&
        !store_get(w->api->store, w->key)) {
        if ((rc = meta_check_uid(w)) != 0 || (rc = auth_require_verb(w->r, "create")) != 0)
            return rc;
        w->is_create = true;
        w->status = 201;
        return read_revision(w);
    }
    rc = write_load(w);
    rc = rc ? rc : meta_check_uid(w);
    return rc != 0 ? rc : check_revision(w);
}

/* What is applied is made when it is not there. */
static int start_missing(struct write *w, const struct json *config)
{
    struct str uid = json_path_str(config, "metadata.uid");
    int rc = auth_require_verb(w->r, "create");
    if (rc != 0)
        return rc;
    if (uid.n) {
        const char *why = arena_printf(w->a,
                                       "uid mismatch: the provided object specified uid " STR_FMT
                                       ", and no existing object was found",
                                       STR_ARG(uid));
        return fail_conflict(w->r, w->resource, w->name, why ? why : "");
    }
    w->is_create = true;
    w->status = 201;
    return 0;
}

static int start_apply(struct write *w)
{
    struct json *config;
    int rc = patch_read_config(w->r, w->a, w->r->resource, &config);
    if (rc != 0)
        return rc;
    bool there = w->subresource[0] || (make_key(w) && store_get(w->api->store, w->key));
    rc = there ? write_load(w) : start_missing(w, config);
    if (rc != 0)
        return rc;
    redaction_restore(w, config); /* first, or it would conflict with the values' managers */
    rc = manager_apply(w, config);
    return rc ? rc : patch_settle(w->r, w->a, w->resource, w->object);
}

static int start_patch(struct write *w)
{
    int rc;
    if (patch_is_apply(w->r)) {
        rc = start_apply(w);
    } else {
        rc = write_load(w);
        if (rc == 0)
            rc = patch_apply(w->r, w->a, w->r->resource, w->old, &w->object);
    }
    if (rc == 0)
        rc = check_names(w);
    if (rc == 0 && w->is_create)
        return read_revision(w);
    if (rc != 0 || (rc = meta_check_uid(w)) != 0)
        return rc;
    /* The revision that was there before the patch is no condition; another one is. */
    struct str now = json_path_str(w->object, "metadata.resourceVersion");
    if (str_eq(now, json_path_str(w->old, "metadata.resourceVersion")))
        return 0;
    return check_revision(w);
}

static void attempt(struct api_request *r)
{
    struct write *w = write_new(r, resource_main(r->resource), r->url.ns, r->url.name);
    if (!w)
        return;
    r->warning_count = r->path_warnings;
    w->subresource = schema_resource_subresource(r->resource);
    w->on_done = answer;
    w->again = attempt;
    bool patched = cstr_eq(r->url.verb, "patch");
    int rc = manager_check_options(r, patched && patch_is_apply(r));
    if (rc == 0)
        rc = cstr_eq(r->url.verb, "create") ? start_create(w)
             : patched                      ? start_patch(w)
                                            : start_update(w);
    if (rc != 0)
        return;
    redaction_restore(w, w->object);
    write_decide(w);
}

void rest_write(struct api_request *r)
{
    attempt(r);
}

void rest_get(struct api_request *r)
{
    int64_t oldest;
    if (options_revision(r, &oldest) != 0)
        return;
    const struct schema_resource *res = resource_main(r->resource);
    struct str key = object_key(&r->arena, res, r->url.ns, r->url.name);
    struct store_value *v = key.p ? conversion_value_to_read(r, store_get(r->api->store, key)) : NULL;
    struct str text = v ? store_value_text(v, &r->arena) : STR("");
    if (!v)
        fail_not_found(r, res, r->url.name);
    else if (!text.p)
        fail_memory(r);
    else if (rest_get_large(r, v))
        return;
    else if (!conversion_asks(r, res) || conversion_prepare(r, res, &v, 1, rest_get, NULL) == 0)
        reply_stored(r, 200, r->resource, text, v->mod_revision);
}
