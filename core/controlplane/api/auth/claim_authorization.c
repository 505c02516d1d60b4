/* See claim_authorization.h. */
#include "controlplane/api/auth/claim_authorization.h"

#include "controlplane/api/auth/auth.h"
#include "controlplane/api/server.h"
#include "kube/dra/devices.h"
#include "lib/base/limits.h"

/* NULL if the writer has the permission. */
static const char *denial(const struct write *w, const char *verb, const char *subresource,
                          const char *ns, const char *name)
{
    const struct auth_ask ask = {.user = &w->r->user,
                                 .verb = verb,
                                 .is_resource = true,
                                 .group = DEVICES_GROUP,
                                 .version = "v1",
                                 .resource = "resourceclaims",
                                 .subresource = subresource,
                                 .ns = ns,
                                 .name = name,
                                 .path = ""};
    struct buf reason CLEANUP_BUF;
    buf_init(&reason, LIMIT_OBJECT_BYTES);
    if (auth_allows(w->r, &ask, &reason))
        return NULL;
    const char *message =
        auth_denial(w->a, &ask, buf_len(&reason) && !reason.failed ? buf_cstr(&reason) : "");
    return message ? message : "forbidden";
}

bool claim_may_bind(const struct write *w, const char *verb)
{
    return !denial(w, verb, "binding", "", "");
}

static bool changes(const struct write *w, const char *path)
{
    const struct json *now = json_path(w->object, path), *was = json_path(w->old, path);
    return (json_count(now) || json_count(was)) && !json_equal(now, was);
}

static const struct json *only(const struct json *list)
{
    return json_count(list) == 1 ? json_first(list) : NULL;
}

/* Whether the writer is a service account on the one node that the allocation names. */
static bool is_on_allocated_node(const struct write *w)
{
    const struct user *user = &w->r->user;
    const struct json *term =
        only(json_path(w->object, "status.allocation.nodeSelector.nodeSelectorTerms"));
    const struct json *field = only(json_get(term, "matchFields"));
    struct str node =
        json_str(only(json_get(user->extra, "authentication.kubernetes.io/node-name")));
    return node.n && str_starts(str_of(user->name), STR("system:serviceaccount:")) &&
           !json_count(json_get(term, "matchExpressions")) &&
           str_is(json_path_str(field, "key"), "metadata.name") &&
           str_is(json_path_str(field, "operator"), "In") &&
           str_eq(json_str(only(json_get(field, "values"))), node);
}

static void authorize_driver(struct write *w, const char *driver)
{
    bool patch = cstr_eq(w->r->url.verb, "patch"), local = is_on_allocated_node(w);
    const char *associated = patch ? "associated-node:patch" : "associated-node:update";
    const char *arbitrary = patch ? "arbitrary-node:patch" : "arbitrary-node:update";
    const char *ns = json_path_cstr(w->old, "metadata.namespace");
    const char *why = denial(w, local ? associated : arbitrary, "driver", ns, driver);
    if (!why || (local && !denial(w, arbitrary, "driver", ns, driver)))
        return;
    field_forbidden(
        &w->errors, FIELD(FIELD(NULL, "status"), "devices"),
        arena_printf(w->a,
                     "changing status.devices requires resource=\"resourceclaims/driver\", "
                     "verb=\"[%s%s%s]\" permission: %s",
                     local ? associated : "", local ? " " : "", arbitrary, why));
}

/* Adds the drivers of those entries of `claim` that `other` lacks or has otherwise. Validation
 * rejects a longer list. */
static void add_changed_drivers(struct arena *a, const struct json *claim, const struct json *other,
                                struct json *drivers)
{
    const struct json *d = json_first(json_path(claim, "status.devices"));
    for (int i = 0; d && i < DEVICES_OF_CLAIM; d = d->next, i++)
        if (!json_equal(d, device_find(json_path(other, "status.devices"), d)))
            json_set_bool(a, drivers, json_path_cstr(d, "driver"), true);
}

void claim_status_authorize(struct write *w)
{
    if (!json_path_bool(w->api->settings, "granular_claim_authorization", true))
        return;
    const char *verb = w->r->url.verb;
    bool binds = devices_allocated(w->object) != devices_allocated(w->old) ||
                 changes(w, "status.allocation") || changes(w, "status.reservedFor");
    const char *why = binds ? denial(w, verb, "binding", "", "") : NULL;
    if (why)
        field_forbidden(&w->errors, FIELD(FIELD(NULL, "status"), "allocation"),
                        arena_printf(w->a,
                                     "changing status.allocation or status.reservedFor requires "
                                     "resource=\"resourceclaims/binding\", verb=\"%s\" permission: "
                                     "%s",
                                     verb, why));
    if (!devices_allocated(w->object))
        return; /* the devices' status goes with the allocation */
    struct json *drivers = json_new(w->a, JSON_OBJECT);
    add_changed_drivers(w->a, w->object, w->old, drivers);
    add_changed_drivers(w->a, w->old, w->object, drivers);
    for (const struct json *d = json_first(drivers); d; d = d->next)
        authorize_driver(w, d->key.p);
}
