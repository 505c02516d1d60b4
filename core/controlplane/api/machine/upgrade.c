/* Upgrades: defaults and validation. The controller is core/controlplane/controllers/upgrade. See
 * machine.h. */
#include "controlplane/api/machine/lock.h"
#include "controlplane/api/machine/machine.h"

#include "controlplane/api/server.h"
#include "controlplane/store/format.h"
#include "kube/maintenance/window.h"
#include "kube/registry/reference.h"
#include "lib/port/crypto.h"
#include "lib/release/format_gate.h"
#include "lib/release/manifest.h"
#include "lib/release/version.h"

enum { IMAGE_MAX = 512 };

static void set_defaults(struct write *w)
{
    set_missing_i64(w->a, json_object_at(w->a, w->object, "spec"), "maxUnavailable", 1);
}

static bool changes(const struct write *w, const char *path)
{
    return !str_eq(json_path_str(w->object, path), json_path_str(w->old, path));
}

static bool changes_release(const struct write *w)
{
    return changes(w, "spec.version") || changes(w, "spec.image");
}

/* kstatus takes an object without an observedGeneration for one that is up to date. */
static void reset_status(struct write *w)
{
    struct json *status = json_new(w->a, JSON_OBJECT);
    json_set_i64(w->a, status, "observedGeneration",
                 json_path_i64(w->old, "status.observedGeneration", -1));
    json_set(w->a, w->object, "status", status);
}

/* The status goes in the same write, so that nobody reads the last outcome as the new release's.
 * Nodes remember the outcome of a request, so there is a new one. */
static void prepare_update(struct write *w)
{
    char request[37];
    if (!changes_release(w))
        return;
    reset_status(w);
    crypto_uuid(request);
    json_set_path(w->a, w->object, "status.request", json_new_cstr(w->a, request));
}

/* A member of release 0.4.0 would ignore the window and status.request. */
static bool is_gated(const struct write *w)
{
    return !format_allows(store_format(w->api->store), GATE_DECLARATIVE_UPGRADES);
}

static void check_window(struct write *w, const struct field *f, const struct json *spec)
{
    struct maintenance_window window;
    const char *member;
    struct err err = {0};
    if (is_gated(w))
        field_forbidden(&w->errors, f,
                        "requires that all control plane nodes are confirmed on this release: "
                        "until then, use spec.paused");
    else if (maintenance_window_parse(spec, &w->api->zones, w->a, &window, &member, &err) < 0)
        field_invalid(&w->errors, FIELD(f, member), json_get(spec, member),
                      arena_strdup(w->a, err.text));
}

static void check_version(struct write *w, const struct field *f, struct str version)
{
    struct release_version parsed;
    struct err err = {0};
    if (!version.n)
        field_required(&w->errors, f, "the version of the release, such as 0.2.0");
    else if (version.n >= VERSION_TEXT_BYTES)
        field_too_long(&w->errors, f, VERSION_TEXT_BYTES - 1);
    else if (release_version_parse(version, &parsed, &err) < 0)
        field_invalid_str(&w->errors, f, version, arena_strdup(w->a, err.text));
}

static void check_image(struct write *w, const struct field *f, struct str image)
{
    struct pull_reference reference;
    struct err err = {0};
    if (!image.n)
        return;
    if (image.n > IMAGE_MAX)
        field_too_long(&w->errors, f, IMAGE_MAX);
    else if (strlen(image.p) != image.n || pull_reference_parse(image.p, &reference, &err) < 0)
        field_invalid_str(&w->errors, f, image,
                          arena_printf(w->a, "must be an OCI reference, or empty: %s",
                                       err.code ? err.text : "it contains a NUL byte"));
}

static void check_max_unavailable(struct write *w, const struct field *f, const struct json *value)
{
    unsigned before = w->errors.count;
    struct str percent = json_str(value);
    int64_t number = json_i64(value, 0);
    field_check_int_or_percent(&w->errors, f, value);
    if (w->errors.count != before)
        return;
    for (size_t i = 0; i + 1 < percent.n && number <= 100; i++)
        number = number * 10 + (percent.p[i] - '0');
    if (number < 1)
        field_invalid(&w->errors, f, value, "must be greater than 0; to pause, set spec.paused");
    else if (percent.n && number > 100)
        field_invalid(&w->errors, f, value, "must not be greater than 100%");
}

static void validate(struct write *w)
{
    static const char *const backups[] = {"Auto", "Encrypted", "None", NULL};
    const struct field *f = FIELD(NULL, "spec");
    const struct json *spec = json_get(w->object, "spec"), *window = json_get(spec, "window");
    int64_t trial_s = json_path_i64(spec, "trialSeconds", RELEASE_TRIAL_MIN_S);
    check_version(w, FIELD(f, "version"), json_path_str(spec, "version"));
    /* What is stored must not block a finalizer. */
    if (changes(w, "spec.image"))
        check_image(w, FIELD(f, "image"), json_path_str(spec, "image"));
    if (!json_absent(window) && !json_equal(window, json_path(w->old, "spec.window")))
        check_window(w, FIELD(f, "window"), window);
    field_check_choice(&w->errors, FIELD(f, "backup"), json_get(spec, "backup"), backups);
    check_max_unavailable(w, FIELD(f, "maxUnavailable"), json_get(spec, "maxUnavailable"));
    field_check_label_selector(&w->errors, FIELD(f, "nodeSelector"),
                               json_get(spec, "nodeSelector"));
    field_check_not_negative(&w->errors, FIELD(FIELD(f, "drain"), "timeoutSeconds"),
                             json_path(spec, "drain.timeoutSeconds"));
    if (trial_s < RELEASE_TRIAL_MIN_S || trial_s > RELEASE_TRIAL_MAX_S)
        field_invalid_int(&w->errors, FIELD(f, "trialSeconds"), trial_s,
                          "must be between 30 and 3600");
}

static void warn_of_running_trials(struct write *w)
{
    if (json_path_i64(w->object, "spec.trialSeconds", RELEASE_TRIAL_DEFAULT_S) ==
        json_path_i64(w->old, "spec.trialSeconds", RELEASE_TRIAL_DEFAULT_S))
        return;
    for (const struct json *n = json_first(json_path(w->old, "status.nodes")); n; n = n->next)
        if (str_is(json_path_str(n, "phase"), "Rebooting") ||
            str_is(json_path_str(n, "phase"), "Trial"))
            request_warn(w->r,
                         "spec.trialSeconds: %s has begun its reboot and keeps its deadline; the "
                         "new value applies to later nodes",
                         json_path_cstr(n, "name"));
}

/* Why the Upgrade cannot take another release now, or NULL. */
static const char *check_restart(struct write *w)
{
    if (is_gated(w))
        return "field is immutable until all control plane nodes are confirmed on this release: "
               "delete the Upgrade and create it again";
    /* The entry is the node's maintenance lock. */
    for (const struct json *n = json_first(json_path(w->old, "status.nodes")); n; n = n->next)
        if (maintenance_entry_holds(n))
            return arena_printf(w->a,
                                "field is immutable until %s is back in service: wait for it; "
                                "`keelson upgrade pause` keeps the next node from starting",
                                json_path_cstr(n, "name"));
    return NULL;
}

static void validate_update(struct write *w)
{
    const char *member = changes(w, "spec.version") ? "version" : "image";
    const char *why = changes_release(w) ? check_restart(w) : NULL;
    if (why)
        field_invalid(&w->errors, FIELD(FIELD(NULL, "spec"), member),
                      json_get(json_get(w->object, "spec"), member), why);
    warn_of_running_trials(w);
}

const struct kind kind_upgrade = {
    .group = MACHINE_GROUP,
    .resource = "upgrades",
    .flags = KIND_STATUS | KIND_GENERATION,
    .set_defaults = set_defaults,
    .prepare_create = reset_status,
    .prepare_update = prepare_update,
    .validate = validate,
    .validate_update = validate_update,
    .commit = machine_lock_commit_upgrade,
    .deleted = machine_lock_deleted,
};
