/* The kind Notifier. notifiers.h acts on it. */
#include "controlplane/api/machine/machine.h"
#include "controlplane/api/notify/notifiers.h"
#include "controlplane/api/notify/receiver.h"
#include "controlplane/api/server.h"
#include "controlplane/store/format.h"
#include "lib/codec/names.h"

enum { MAX_TEST_BYTES = 63 };

static void set_defaults(struct write *w)
{
    struct json *spec = json_object_at(w->a, w->object, "spec");
    if (!json_path_str(spec, "clusterName").n)
        json_set_cstr(w->a, spec, "clusterName", "keelson");
}

/* Whoever writes the spec decides where the Secret is used, and whose certificate is trusted. */
static void check_secret(struct write *w, const struct field *f, const struct json *spec)
{
    const struct str name = json_path_str(spec, "secretName");
    if (!name.n) {
        field_required(&w->errors, f, "the name of a Secret in " RECEIVER_NAMESPACE);
        return;
    }
    field_check_name(&w->errors, f, name, names_dns1123_subdomain);
    if (w->errors.count || (!w->is_create && json_equal(spec, json_get(w->old, "spec"))))
        return;
    if (!machine_may_get(w, "", "secrets", "", RECEIVER_NAMESPACE, name.p))
        field_forbidden(&w->errors, f, "requires the right to get the Secret");
    else if (!object_load(w->api, w->a, "", "secrets", STR(RECEIVER_NAMESPACE), name, NULL))
        request_warn(w->r, "nothing is sent until the Secret " RECEIVER_NAMESPACE "/%s exists",
                     name.p);
}

static void validate(struct write *w)
{
    const struct field *f = FIELD(NULL, "spec");
    const struct json *spec = json_get(w->object, "spec");
    const struct str format = json_path_str(spec, "format"), test = json_path_str(spec, "test");
    if (w->is_create && !format_allows(store_format(w->api->store), GATE_NOTIFIERS))
        field_forbidden(&w->errors, f,
                        "requires that all control plane nodes are confirmed on this release");
    if (json_path_bool(spec, "workloads", false) &&
        !format_allows(store_format(w->api->store), GATE_NOTIFIED_WORKLOADS))
        field_forbidden(&w->errors, FIELD(f, "workloads"),
                        "requires that all control plane nodes are confirmed on this release");
    if (message_format_of(format) == MESSAGE_FORMATS)
        field_invalid_str(&w->errors, FIELD(f, "format"), format,
                          "must be Alertmanager, Ntfy, Slack, JSON or Heartbeat");
    field_check_name(&w->errors, FIELD(f, "clusterName"), json_path_str(spec, "clusterName"),
                     names_dns1123_subdomain);
    if (test.n > MAX_TEST_BYTES || str_find_byte(test, '\0') >= 0)
        field_invalid_str(&w->errors, FIELD(f, "test"), test, "must be text of at most 63 bytes");
    machine_check_ca(w, FIELD(f, "ca"), json_path_str(spec, "ca"));
    check_secret(w, FIELD(f, "secretName"), spec);
}

static void validate_update(struct write *w)
{
    field_check_immutable(&w->errors, FIELD(FIELD(NULL, "spec"), "format"),
                          json_path(w->object, "spec.format"), json_path(w->old, "spec.format"));
}

const struct kind kind_notifier = {
    .group = MACHINE_GROUP,
    .resource = "notifiers",
    .flags = KIND_STATUS | KIND_GENERATION,
    .name_rule = names_dns1123_label,
    .set_defaults = set_defaults,
    .validate = validate,
    .validate_update = validate_update,
};
