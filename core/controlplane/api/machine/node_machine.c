/*
 * NodeMachine. Its spec makes a machine reboot, change its configuration or run another release, so
 * permission to update the object does not suffice to change it:
 *
 *   spec.power     only through the subresources reboot, shutdown and reset
 *   spec.MEMBER    also takes `update` on nodemachines/MEMBER, which exists only in RBAC rules
 *
 * The annotations of trial_old_form.h stand for spec.trial, and take its permission.
 */
#include "controlplane/api/auth/auth.h"
#include "controlplane/api/machine/firewall.h"
#include "controlplane/api/machine/lock.h"
#include "controlplane/api/machine/machine.h"
#include "controlplane/api/server.h"
#include "controlplane/api/status.h"
#include "controlplane/store/format.h"
#include "kube/machine_api/machine_power.h"
#include "kube/machine_api/trial_old_form.h"
#include "lib/release/format_gate.h"

static bool may_change(struct write *w, const char *member, const char *name)
{
    struct auth_ask ask = {.user = &w->r->user,
                           .verb = "update",
                           .is_resource = true,
                           .group = MACHINE_GROUP,
                           .version = schema_resource_version(w->resource),
                           .resource = "nodemachines",
                           .subresource = member,
                           .ns = "",
                           .name = name,
                           .path = ""};
    return auth_allows(w->r, &ask, NULL);
}

/* The error names what has changed as `prefix` and `name`. */
static int check_permission(struct write *w, const char *member, const char *prefix,
                            const char *name)
{
    if (may_change(w, member, json_path_cstr(w->object, "metadata.name")))
        return 0;
    const char *why = arena_printf(
        w->a, "user \"%s\" cannot change %s%s without permission to update nodemachines/%s",
        w->r->user.name, prefix, name, member);
    return why ? fail_forbidden(w->r, w->resource, w->name, why) : fail_memory(w->r);
}

static int check_change(struct write *w, const char *member)
{
    if (cstr_eq(member, "power"))
        return fail_forbidden(
            w->r, w->resource, w->name,
            "spec.power is set only by the subresources reboot, shutdown and reset");
    return check_permission(w, member, "spec.", member);
}

/* Before the format, the leader may run 0.4.0, whose controllers lack the permission. */
static int check_trial_annotations(struct write *w)
{
    const char *changed = trial_old_form_find_change(w->old, w->object);
    if (!changed || !format_allows(store_format(w->api->store), GATE_TYPED_TRIALS))
        return 0;
    return check_permission(w, "trial", "the annotation ", changed);
}

/* Checks each member of `spec` that `other` lacks or has with another value. */
static int check_differences(struct write *w, const struct json *spec, const struct json *other)
{
    int rc = 0;
    for (const struct json *m = json_first(spec); m && rc == 0; m = m->next) {
        const struct json *counterpart = json_get_str(other, m->key);
        if (!counterpart || !json_equal(m, counterpart))
            rc = check_change(w, m->key.p);
    }
    return rc;
}

/* The node keeps these in buffers of fixed size. */
static void check_lengths(struct write *w)
{
    static const struct {
        const char *path;
        size_t max_bytes;
    } fields[] = {{"spec.configuration.request", 63},
                  {"spec.configuration.revision", 63},
                  {"spec.release.request", 253},
                  {"spec.release.version", 63}};
    for (size_t i = 0; i < sizeof fields / sizeof fields[0]; i++) {
        struct str value = json_path_str(w->object, fields[i].path);
        if (value.n > fields[i].max_bytes && !str_eq(value, json_path_str(w->old, fields[i].path)))
            field_too_long(&w->errors, FIELD(NULL, fields[i].path), fields[i].max_bytes);
    }
}

static void check_trial(struct write *w)
{
    static const char *const subjects[] = {"configuration", "release", NULL};
    const struct json *trial = json_path(w->object, "spec.trial");
    const struct field *f = FIELD(NULL, "spec.trial");
    if (!trial)
        return;
    if (!format_allows(store_format(w->api->store), GATE_TYPED_TRIALS))
        field_forbidden(
            &w->errors, f,
            "control plane nodes may still run release 0.4.0; finish the upgrade first");
    field_check_enum(&w->errors, FIELD(f, "subject"), json_get(trial, "subject"), subjects);
    if (!json_path_str(trial, "request").n)
        field_required(&w->errors, FIELD(f, "request"), "");
    if (json_get(trial, "verdict") && json_path_i64(trial, "verdict.sequence", 0) < 1)
        field_invalid_int(&w->errors, FIELD(f, "verdict.sequence"),
                          json_path_i64(trial, "verdict.sequence", 0), "must be at least 1");
}

static int commit(struct write *w)
{
    check_lengths(w);
    check_trial(w);
    const struct json *spec = json_get(w->object, "spec"), *old = json_get(w->old, "spec");
    int rc = check_differences(w, spec, old);
    rc = rc ? rc : check_differences(w, old, spec);
    rc = rc ? rc : check_trial_annotations(w);
    rc = rc ? rc : firewall_check_confirmation(w);
    return rc ? rc : machine_lock_commit_machine(w);
}

/* A node that accepts a request too late learns so here: its own clock may be wrong. A request
 * that has ended stays so, or the node could take the maintenance lock with it. */
static void expire_power_request(struct write *w)
{
    const int64_t now_ms = w->now_us / 1000;
    struct json *power = json_path(w->object, "status.power");
    if (!w->subresource[0] || machine_power_is_active(w->old, now_ms) ||
        !machine_power_is_active(w->object, now_ms))
        return;
    if (machine_power_reported_phase(w->old)[0]) {
        json_set_path(w->a, w->object, "status.power",
                      json_clone(w->a, json_path(w->old, "status.power")));
        return;
    }
    json_set_cstr(w->a, power, "phase", "Expired");
    json_set_cstr(w->a, power, "message", "the node did not receive the request in time");
}

/* A client with the types of release 0.4.0 omits spec.trial from a PUT. Without it, the node would
 * confirm without a verdict, so only a patch removes it. */
static void keep_trial(struct write *w)
{
    const struct json *trial = json_path(w->old, "spec.trial");
    if (trial && !json_path(w->object, "spec.trial") && cstr_eq(w->r->url.verb, "update"))
        json_set(w->a, json_object_at(w->a, w->object, "spec"), "trial", json_clone(w->a, trial));
}

static void prepare_update(struct write *w)
{
    expire_power_request(w);
    keep_trial(w);
    /* Nodes do not know the cluster's format, so these are dropped, as an older server does. */
    if (!format_allows(store_format(w->api->store), GATE_TYPED_TRIALS)) {
        json_remove(json_path(w->object, "status.release"), "reason");
        json_remove(json_path(w->object, "status.configuration"), "reason");
    }
}

const struct kind kind_node_machine = {
    .group = MACHINE_GROUP,
    .resource = "nodemachines",
    .flags = KIND_STATUS | KIND_STATUS_ONLY | KIND_GENERATION,
    .prepare_update = prepare_update,
    .commit = commit,
    .deleted = machine_lock_deleted,
};
