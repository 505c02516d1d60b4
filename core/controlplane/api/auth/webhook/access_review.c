/* See access_review.h. */
#include "controlplane/api/auth/webhook/access_review.h"

#include "controlplane/api/auth/webhook/review.h"
#include "controlplane/api/server.h"
#include "kube/cel/cel.h"
#include "lib/codec/selector.h"

/* ---- the review's spec ---- */

static void add_requirement(struct arena *a, struct json *list, const struct selector_term *t)
{
    static const char *const operators[SELECTOR_LESS + 1] = {[SELECTOR_IN] = "In",
                                                             [SELECTOR_NOT_IN] = "NotIn",
                                                             [SELECTOR_EXISTS] = "Exists",
                                                             [SELECTOR_NOT_EXISTS] =
                                                                 "DoesNotExist"};
    if (!operators[t->op]) /* without it, the review covers more objects */
        return;
    struct json *requirement = json_append(a, list, json_new(a, JSON_OBJECT));
    json_set_str(a, requirement, "key", t->key);
    json_set_cstr(a, requirement, "operator", operators[t->op]);
    struct json *values = json_array_at(a, requirement, "values");
    for (uint32_t i = 0; i < t->value_count; i++)
        json_append(a, values, json_new_str(a, t->values[i]));
}

static void set_selector(struct arena *a, struct json *attributes, const char *key,
                         const struct auth_ask *ask, struct json *parsed)
{
    const struct json *given = json_get(json_get(ask->reviewed, key), "requirements");
    struct json *requirements = json_count(given) ? json_clone(a, given) : parsed;
    if (json_count(requirements))
        json_set(a, json_object_at(a, attributes, key), "requirements", requirements);
}

static void set_selectors(struct arena *a, struct json *attributes, const struct auth_ask *ask)
{
    struct json *of_fields = json_new(a, JSON_ARRAY), *of_labels = json_new(a, JSON_ARRAY);
    struct selector_fields fields;
    struct selector labels;
    if (ask->field_selector.n && selector_fields_parse(a, ask->field_selector, &fields, NULL) == 0)
        for (uint32_t i = 0; i < fields.count; i++) {
            const struct selector_field *f = &fields.terms[i];
            add_requirement(a, of_fields,
                            &(struct selector_term){f->field,
                                                    f->equal ? SELECTOR_IN : SELECTOR_NOT_IN, 1,
                                                    &f->value, 0});
        }
    if (ask->label_selector.n && selector_parse(a, ask->label_selector, &labels, NULL) == 0)
        for (uint32_t i = 0; i < labels.term_count; i++)
            add_requirement(a, of_labels, &labels.terms[i]);
    set_selector(a, attributes, "fieldSelector", ask, of_fields);
    set_selector(a, attributes, "labelSelector", ask, of_labels);
}

/* With empty fields too, as match conditions see it. */
static struct json *spec_of(struct arena *a, const struct auth_ask *ask)
{
    const struct user *u = ask->user;
    struct json *spec = json_new(a, JSON_OBJECT);
    struct json *attributes =
        json_object_at(a, spec, ask->is_resource ? "resourceAttributes" : "nonResourceAttributes");
    if (ask->is_resource) {
        json_set_cstr(a, attributes, "namespace", ask->ns);
        json_set_cstr(a, attributes, "verb", ask->verb);
        json_set_cstr(a, attributes, "group", ask->group);
        json_set_cstr(a, attributes, "version", str_of(ask->version).n ? ask->version : "*");
        json_set_cstr(a, attributes, "resource", ask->resource);
        json_set_cstr(a, attributes, "subresource", ask->subresource);
        json_set_cstr(a, attributes, "name", ask->name);
        set_selectors(a, attributes, ask);
    } else { /* upstream's verb is the method */
        json_set_cstr(a, attributes, "path", ask->path);
        json_set_cstr(a, attributes, "verb",
                      cstr_eq(ask->verb, "create")   ? "post"
                      : cstr_eq(ask->verb, "update") ? "put"
                                                     : ask->verb);
    }
    json_set_cstr(a, spec, "user", u->name);
    struct json *groups = json_array_at(a, spec, "groups");
    for (size_t i = 0; i < u->group_count; i++)
        json_append(a, groups, json_new_cstr(a, u->groups[i]));
    json_set(a, spec, "extra", u->extra ? json_clone(a, u->extra) : json_new(a, JSON_OBJECT));
    json_set_cstr(a, spec, "uid", u->uid ? u->uid : "");
    return spec;
}

static void omit_empty(struct json *j)
{
    for (struct json *m = json_first(j), *next; m; m = next) {
        next = m->next;
        if (json_is(j, JSON_OBJECT) && !json_str(m).n && !json_count(m))
            json_remove_key(j, m->key);
        else if (!str_is(m->key, "extra"))
            omit_empty(m);
    }
}

/* ---- match conditions ---- */

#define MEMBER(name, type) {{name, sizeof(name) - 1}, &(type)}
#define OBJECT(name_, members)    \
    {.kind = CEL_T_OBJECT,        \
     .name = "kubernetes." name_, \
     .fields = (members),         \
     .field_count = sizeof(members) / sizeof(members)[0]}

static const struct cel_type strings = {.kind = CEL_T_LIST, .element = &cel_string};
static const struct cel_type extras = {.kind = CEL_T_MAP, .key = &cel_string, .element = &strings};
static const struct cel_field requirement_fields[] = {
    MEMBER("key", cel_string), MEMBER("operator", cel_string), MEMBER("values", strings)};
static const struct cel_type requirement_type = OBJECT("SelectorRequirement", requirement_fields);
static const struct cel_type requirements_type = {.kind = CEL_T_LIST, .element = &requirement_type};
static const struct cel_field selector_fields[] = {MEMBER("rawSelector", cel_string),
                                                   MEMBER("requirements", requirements_type)};
static const struct cel_type selector_type = OBJECT("SelectorAttributes", selector_fields);
static const struct cel_field resource_fields[] = {MEMBER("namespace", cel_string),
                                                   MEMBER("verb", cel_string),
                                                   MEMBER("group", cel_string),
                                                   MEMBER("version", cel_string),
                                                   MEMBER("resource", cel_string),
                                                   MEMBER("subresource", cel_string),
                                                   MEMBER("name", cel_string),
                                                   MEMBER("fieldSelector", selector_type),
                                                   MEMBER("labelSelector", selector_type)};
static const struct cel_type resource_type = OBJECT("ResourceAttributes", resource_fields);
static const struct cel_field path_fields[] = {MEMBER("path", cel_string),
                                               MEMBER("verb", cel_string)};
static const struct cel_type path_type = OBJECT("NonResourceAttributes", path_fields);
static const struct cel_field spec_fields[] = {MEMBER("resourceAttributes", resource_type),
                                               MEMBER("nonResourceAttributes", path_type),
                                               MEMBER("user", cel_string),
                                               MEMBER("groups", strings),
                                               MEMBER("extra", extras),
                                               MEMBER("uid", cel_string)};
static const struct cel_type spec_type = OBJECT("SubjectAccessReviewSpec", spec_fields);

int access_review_compile(struct arena *a, struct str expression, struct cel_program **ret,
                          struct err *err)
{
    static const struct cel_variable request = {"request", &spec_type};
    const struct cel_env env = {.variables = &request, .variable_count = 1};
    const int rc = cel_compile(a, &env, expression, &cel_bool, ret, NULL, err);
    return rc < 0 ? err_wrap(err, rc, "a valid CEL expression over `request`") : 0;
}

/* 1, 0 or -E_UNAVAILABLE. A false condition decides, whatever others failed with. */
static int conditions_hold(const struct authorizer *z, struct api *api, struct arena *a,
                           const struct json *spec, struct err *err)
{
    int rc = 1;
    for (size_t i = 0; z->conditions[i]; i++) {
        struct cel_value input, result;
        struct cel_run run = {
            .arena = a, .variables = &input, .zones = &api->zones, .limit = CEL_LIMIT_CALL};
        struct err why = {0};
        if (cel_from_json(&run, spec, &spec_type, &input, &why) < 0 ||
            cel_eval(z->conditions[i], &run, &result, &why) < 0)
            rc = err_set(err, E_UNAVAILABLE, "matchConditions[%zu] of %s failed: %s", i,
                         z->webhook->name, why.text);
        else if (!result.boolean)
            return 0;
    }
    return rc;
}

/* ---- the decision ---- */

static int review(const struct authorizer *z, struct api_request *r, struct arena *a,
                  const struct auth_ask *ask, struct json **ret_status, struct err *err)
{
    struct json *spec = spec_of(a, ask);
    const int rc = a->failed ? 0 : conditions_hold(z, r->api, a, spec, err);
    if (rc != 1 || a->failed)
        return a->failed ? -E_NOMEM : rc;
    if (str_ends(str_of(z->webhook->api_version), STR("v1beta1")))
        json_get(spec, "groups")->key = STR("group");
    omit_empty(spec);
    return auth_review(r, a, z->webhook, spec, ret_status, err);
}

enum auth_decision access_review_decide(const struct authorizer *z, struct api_request *r,
                                        const struct auth_ask *ask, struct buf *reason,
                                        struct err *failure)
{
    CLEANUP_ARENA struct arena a = {.cap_bytes = LIMIT_REQUEST_ARENA};
    struct json *status = NULL;
    struct err err = {0};
    const int rc = review(z, r, &a, ask, &status, &err);
    if (rc == -E_NOMEM) /* whatever the failurePolicy: load must not switch a webhook off */
        r->work.failed = true;
    if (rc < 0 && rc != -E_AGAIN)
        err_set(failure, -rc, "%s", rc == -E_UNAVAILABLE ? err.text : err_text(rc));
    if (rc < 0)
        return rc == -E_UNAVAILABLE && !z->denies_on_failure ? AUTH_NO_OPINION : AUTH_DENY;
    const bool allowed = json_path_bool(status, "allowed", false),
               denied = json_path_bool(status, "denied", false);
    if (reason)
        buf_append_str(reason, json_path_str(status, "reason"));
    if (allowed && denied)
        err_set(failure, E_INVALID, "%s both allowed and denied the request", z->webhook->name);
    return denied ? AUTH_DENY : allowed ? AUTH_ALLOW : AUTH_NO_OPINION;
}
