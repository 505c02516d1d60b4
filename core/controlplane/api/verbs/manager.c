/* Field managers: who a write is by, what its resource leaves alone, and managedFields around it.
 */
#include "controlplane/api/conversion/conversion_cache.h"
#include "controlplane/api/crd/crd.h"
#include "controlplane/api/kinds/kinds.h"
#include "controlplane/api/server.h"
#include "controlplane/api/status.h"
#include "controlplane/api/verbs/scale.h"
#include "controlplane/api/write.h"
#include "lib/codec/json_lazy.h"
#include "lib/codec/utf8.h"
#include "kube/schema/apply/managed.h"

enum { MANAGER_MOST = 128 };
/* Of each operation in one object. Release 0.1.0 cannot read more. */
enum { MANAGERS_MAX = 1000 };

/* ---- who ---- */

/* Clients in this process send no user agent: the controllers have an account each, and upstream's
 * run in one program. */
static struct str name_of_user(struct write *w)
{
    struct str user = str_of(w->r->user.name ? w->r->user.name : ""), prefix = STR("system:");
    if (str_starts(user, STR("system:serviceaccount:kube-system:")))
        return STR("kube-controller-manager");
    if (str_is(user, "system:apiserver"))
        return STR("kube-apiserver");
    return str_starts(user, prefix) ? str_make(user.p + prefix.n, user.n - prefix.n) : STR("");
}

/* The program's name from its user agent. */
static struct str name_of_agent(struct write *w)
{
    struct str agent = w->r->user_agent, rest = agent, part;
    if (!agent.n)
        return name_of_user(w);
    if (!str_split(&rest, '/', &part))
        return STR("");
    char *name = arena_alloc(w->a, MANAGER_MOST);
    size_t n = 0;
    if (!name)
        return STR("");
    for (size_t i = 0; i < part.n && n < MANAGER_MOST; i++)
        if ((unsigned char)part.p[i] >= 0x20 && part.p[i] != 0x7f)
            name[n++] = part.p[i];
    struct str cut = str_make(name, n);
    while (cut.n && !utf8_valid(cut))
        cut.n--;
    return cut;
}

static struct fieldset ignored_of_certificate_request(const char *subresource)
{
    static const struct fieldset conditions[] = {FIELDSET_MEMBER("conditions")};
    static const struct fieldset certificate[] = {FIELDSET_MEMBER("certificate")};
    static const struct fieldset sets[][2] = {
        {FIELDSET_MEMBER("spec"), FIELDSET_MEMBER("status")},
        {FIELDSET_MEMBER("spec"), {FIELDSET_FIELD("status"), FIELDSET_CHILDREN(conditions)}},
        {FIELDSET_MEMBER("spec"), {FIELDSET_FIELD("status"), FIELDSET_CHILDREN(certificate)}}};
    const size_t i = !subresource[0] ? 0 : cstr_eq(subresource, "status") ? 1 : 2;
    return (struct fieldset){FIELDSET_CHILDREN(sets[i])};
}

/* What a write of this resource or subresource does not touch, whatever it says (upstream: the
 * reset fields of its strategy). */
static struct fieldset ignored_fields(struct write *w, const char *subresource)
{
    static const struct fieldset of_main[] = {FIELDSET_MEMBER("status")};
    static const struct fieldset of_status[] = {FIELDSET_MEMBER("metadata"), FIELDSET_MEMBER("spec")};
    static const struct fieldset of_metadata[] = {FIELDSET_MEMBER("deletionTimestamp"),
                                                  FIELDSET_MEMBER("ownerReferences")};
    static const struct fieldset of_status_and_labels[] = {
        {FIELDSET_FIELD("metadata"), FIELDSET_CHILDREN(of_metadata)}, FIELDSET_MEMBER("spec")};
    static const struct fieldset of_part[] = {FIELDSET_MEMBER("metadata"), FIELDSET_MEMBER("status")};
    static const struct fieldset of_spec[] = {FIELDSET_MEMBER("spec")};
    static const struct fieldset labels[] = {FIELDSET_MEMBER("labels")};
    static const struct fieldset of_deployment[] = {{FIELDSET_FIELD("metadata"), FIELDSET_CHILDREN(labels)},
                                                    FIELDSET_MEMBER("spec")};
    if (w->kind == &kind_certificate_request)
        return ignored_of_certificate_request(subresource);
    if (cstr_eq(subresource, "status") && w->kind == &kind_deployment)
        return (struct fieldset){FIELDSET_CHILDREN(of_deployment)};
    if (cstr_eq(subresource, "status") && cstr_eq(schema_resource_plural(w->resource), "pods") && !crd_of(w->resource))
        return (struct fieldset){FIELDSET_CHILDREN(of_status_and_labels)};
    if (cstr_eq(subresource, "status"))
        return w->kind->flags & KIND_STATUS_ONLY ? (struct fieldset){FIELDSET_CHILDREN(of_status)}
                                                 : (struct fieldset){FIELDSET_CHILDREN(of_spec)};
    if (cstr_eq(subresource, "ephemeralcontainers") || cstr_eq(subresource, "resize"))
        return (struct fieldset){FIELDSET_CHILDREN(of_part)};
    if (!subresource[0] && (w->kind->flags & KIND_STATUS))
        return (struct fieldset){FIELDSET_CHILDREN(of_main)};
    return (struct fieldset){.member = false};
}

/* A custom resource can have any top-level fields, and a write of its status ignores all the others. */
static int ignore_custom_fields(struct write *w, const struct json *object, struct managed_context *c)
{
    struct fieldset fields = {.member = false};
    if (!crd_of(w->resource) || !str_is(c->subresource, "status"))
        return 0;
    int rc = fieldset_reserve(w->a, &fields, json_count(object));
    for (const struct json *m = json_first(object); m && rc == 0; m = m->next)
        if (!str_is(m->key, "status"))
            rc = fieldset_add(w->a, &fields, &(struct fieldset){.element = fieldset_name(w->a, m->key), .member = true});
    if (rc || w->a->failed)
        return -E_NOMEM;
    fieldset_sort(&fields);
    return fieldset_union(w->a, &c->ignored, &fields, &c->ignored);
}

/* ---- other versions of the same kind ---- */

static const struct schema_resource *resource_at(const struct write *w, struct str version)
{
    ptrdiff_t slash = str_find_byte(version, '/');
    struct str group = slash < 0 ? STR("") : str_make(version.p, (size_t)slash);
    struct str rest =
        slash < 0 ? version : str_make(version.p + slash + 1, version.n - (size_t)slash - 1);
    const char *plural = schema_resource_plural(w->resource);
    const struct crd_version *custom = crd_of(w->resource);
    if (custom) {
        custom = str_is(group, custom->crd->group) ? crd_version_find(custom->crd, rest) : NULL;
        return custom ? custom->main : NULL;
    }
    const struct schema_resource *other = schema_resource_find(group, rest, str_of(plural));
    if (!other || !cstr_eq(storage_group(schema_resource_group(other), plural),
                           storage_group(schema_resource_group(w->resource), plural)))
        return NULL;
    return other;
}

static int convert(void *ctx, struct str from, struct str to, const struct json *object,
                   struct apply_node *ret_type, struct json **ret_object)
{
    struct write *w = ctx;
    const struct schema_resource *source = resource_at(w, from), *target = resource_at(w, to);
    if (!source || !target)
        return -E_NOT_FOUND;
    int rc = !object                             ? 0
             : conversion_optional_failure(w->r) ? -E_UNAVAILABLE
                                                 : conversion_object(w->r, w->a, source, target, object, ret_object);
    if (rc == -E_UNAVAILABLE && !patch_is_apply(w->r)) {
        conversion_skip_optional(w->r, conversion_error(w->r, rc));
        request_warn(w->r, "the field managers of " STR_FMT " may keep fields that this request changes: %s",
                     STR_ARG(to), conversion_optional_failure(w->r));
    }
    *ret_type = crd_apply_node(w->a, target);
    return w->a->failed ? -E_NOMEM : rc;
}

static const char *replicas_at(void *ctx, struct str version)
{
    const struct schema_resource *res = resource_at(ctx, version);
    return res ? scale_replicas_path(res) : "";
}

static int context(struct write *w, struct managed_context *ret)
{
    const char *subresource = schema_resource_subresource(w->r->resource);
    struct str asked = url_param(&w->r->url, "fieldManager");
    const char *version = group_version(w->a, schema_resource_group(w->resource), schema_resource_version(w->resource));
    bool memo = !crd_of(w->resource) && !w->api->general_path;
    *ret = (struct managed_context){.arena = w->a,
                                    .type = crd_apply_node(w->a, w->resource),
                                    .version = str_of(version),
                                    .subresource = str_of(subresource),
                                    .manager = asked.n ? asked : name_of_agent(w),
                                    .now = w->now,
                                    .convert = convert,
                                    .ignored = ignored_fields(w, subresource),
                                    .ctx = w,
                                    .built_in = schema_resource_type(w->resource),
                                    .replicas = cstr_eq(subresource, "scale") ? scale_replicas_path(w->resource) : NULL,
                                    .replicas_at = replicas_at,
                                    .memo = memo ? &w->api->managed_memo : NULL};
    return w->a->failed ? -E_NOMEM : ignore_custom_fields(w, w->old, ret);
}

/* ---- around a write ---- */

static uint32_t count_appliers(const struct json *entries)
{
    uint32_t count = 0;
    for (const struct json *e = json_first(entries); e; e = e->next)
        count += str_is(json_path_str(e, "operation"), "Apply");
    return count;
}

/* An object that is at the limit can still be changed: the entries of updates are merged. */
static int check_manager_count(struct write *w, const struct json *entries)
{
    if (json_count(entries) <= MANAGERS_MAX)
        return 0;
    const uint32_t appliers = count_appliers(entries);
    const uint32_t before = count_appliers(json_path(w->old, "metadata.managedFields"));
    if ((appliers <= MANAGERS_MAX || appliers <= before) && json_count(entries) - appliers <= MANAGERS_MAX)
        return 0;
    return fail_bad_request(w->r, "metadata.managedFields: an object can have at most %d field managers for each "
                                  "operation: reuse a fieldManager, or remove unused entries", MANAGERS_MAX);
}

int manager_track(struct write *w, const struct json *sent)
{
    struct managed_context c;
    int rc = check_manager_count(w, sent);
    if (rc)
        return rc;
    rc = context(w, &c);
    rc = rc ? rc : ignore_custom_fields(w, w->object, &c);
    rc = rc ? rc : managed_update(&c, w->old, w->object, sent);
    /* What could not be read back is not kept: such an object goes on untracked. */
    if (rc == 0 && json_check_limits(w->object, NULL) != 0)
        managed_attach(w->object, NULL);
    return conversion_wait_optional(w->r, rc, w->again);
}

/* For the kind that the subresource takes, such as a Binding or a Scale. */
static struct managed_context view_context(struct write *w, const struct managed_context *c)
{
    const struct schema_resource *res = w->r->resource;
    return (struct managed_context){
        .arena = w->a, .subresource = c->subresource, .manager = c->manager, .now = c->now,
        .type = apply_node_of_type(schema_resource_type(res)), .built_in = schema_resource_type(res),
        .version = str_of(group_version(w->a, schema_resource_kind_group(res), schema_resource_kind_version(res)))};
}

int manager_show_posted(struct write *w, bool mutating)
{
    struct json *meta = json_object_at(w->a, w->view, "metadata");
    struct managed_context c;
    json_set_str(w->a, meta, "namespace", w->ns);
    if (w->show_view == manager_show_posted) /* what mutations add has no manager */
        w->show_view = NULL;
    if (!mutating && json_get(meta, "managedFields"))
        return 0;
    int rc = context(w, &c);
    c = view_context(w, &c);
    rc = rc ? rc : managed_update(&c, NULL, w->view, NULL);
    return rc ? fail_code(w->r, rc, NULL) : 0;
}

int manager_show_scale(struct write *w, const struct json *config)
{
    struct managed_context c;
    struct managed_result result = {0};
    int rc = context(w, &c);
    rc = rc ? rc : managed_show_scale(&c, w->old, w->old_view);
    c = view_context(w, &c);
    if (rc == 0 && config)
        rc = managed_apply(&c, w->old_view, config, true, &result, NULL);
    else if (rc == 0)
        rc = managed_update(&c, w->old_view, w->view, NULL);
    if (result.object)
        managed_attach(w->view, managed_detach(result.object));
    /* Only the replicas of a configuration are applied, so its other fields may be invalid. */
    return rc && rc != -E_INVALID ? fail_code(w->r, rc, NULL) : 0;
}

static int fail_conflicts(struct write *w, const struct managed_result *result)
{
    struct arena *a = &w->r->arena;
    struct json *details = json_new(a, JSON_OBJECT), *causes = json_new(a, JSON_ARRAY);
    const char *message = managed_conflict_message(w->a, result);
    for (const struct managed_conflict *c = result->conflicts; c; c = c->next) {
        struct json *cause = json_new(a, JSON_OBJECT);
        const char *text = arena_printf(a, "conflict with %s", c->manager);
        json_set_cstr(a, cause, "reason", "FieldManagerConflict");
        json_set_cstr(a, cause, "message", text ? text : "");
        json_set_cstr(a, cause, "field", c->path);
        json_append(a, causes, cause);
    }
    json_set(a, details, "causes", causes);
    return message ? fail_status(w->r, 409, "Conflict", details, "%s", message) : fail_memory(w->r);
}

/* "default/web; apps/v1, Kind=Deployment" */
static const char *described(struct write *w, const struct json *config)
{
    struct str name = json_path_str(config, "metadata.name"),
               ns = json_path_str(config, "metadata.namespace");
    const char *group = schema_resource_group(w->resource);
    const char *text =
        arena_printf(w->a, STR_FMT "/" STR_FMT "; %s%s%s, Kind=%s", STR_ARG(ns), STR_ARG(name),
                     group[0] ? group : "", "/", schema_resource_version(w->resource),
                     schema_resource_kind(w->resource));
    return text ? text : "";
}

int manager_apply(struct write *w, const struct json *config)
{
    struct managed_context c;
    struct managed_result result;
    struct err err = {0};
    int rc = context(w, &c);
    rc = rc ? rc : ignore_custom_fields(w, config, &c);
    if (rc)
        return fail_code(w->r, rc, NULL);
    rc = managed_apply(&c, w->old, config, url_flag(&w->r->url, "force"), &result, &err);
    if (rc == 0 && (rc = json_check_limits(result.object, &err)) == 0) {
        w->object = result.object;
        w->applied = true;
        return check_manager_count(w, json_path(w->object, "metadata.managedFields"));
    }
    if (rc == -E_LIMIT)
        return fail_bad_request(w->r, "the object with its managed fields has %s", err.text);
    if (rc == -E_NOMEM || rc == -E_AGAIN || rc == -E_UNAVAILABLE)
        return conversion_wait(w->r, rc, w->again);
    if (rc == -E_CONFLICT)
        return fail_conflicts(w, &result);
    if (rc == -E_INVALID && result.problems)
        return fail_status(w->r, 500, NULL, NULL, "failed to create typed patch object (%s): %s",
                           described(w, config), result.problems);
    return fail_status(w->r, 500, NULL, NULL, "%s", err.text);
}

/* Members in another order and other times in managedFields are no change. */
static bool same_object(struct json *old, struct json *object)
{
    struct json *before = managed_detach(old), *now = managed_detach(object);
    const bool same = json_equal(object, old) && managed_same_but_times(before, now);
    managed_attach(old, before);
    managed_attach(object, now);
    return same;
}

bool manager_unchanged(struct write *w)
{
    CLEANUP_ARENA struct arena scratch = {.cap_bytes = w->a->cap_bytes};
    struct json *old, *object;
    if (w->is_create || !w->old || w->op_count || w->removes)
        return false;
    if (buf_len(&w->stored)) /* it is encoded already */
        return json_parse_lazily(&scratch, w->current_text, &old) == 0 &&
               json_parse_lazily(&scratch, buf_str(&w->stored), &object) == 0 && same_object(old, object) &&
               !scratch.failed;
    json_set_cstr(w->a, json_get(w->object, "metadata"), "resourceVersion",
                  json_path_cstr(w->old, "metadata.resourceVersion"));
    /* Any write moves a custom object to today's storage version: migrations rely on it. */
    return same_object(w->old, w->object) && conversion_is_current(w->resource, w->current_text);
}
