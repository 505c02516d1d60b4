/* Upgrades: defaults and validation. The controller is core/controlplane/controllers/upgrade. See
 * machine.h. */
#include "controlplane/api/machine/lock.h"
#include "controlplane/api/machine/machine.h"

#include "kube/registry/reference.h"
#include "lib/release/manifest.h"
#include "lib/release/version.h"

enum { IMAGE_MAX = 512 };

static void set_defaults(struct write *w)
{
    set_missing_i64(w->a, json_object_at(w->a, w->object, "spec"), "maxUnavailable", 1);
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
    const struct json *spec = json_get(w->object, "spec");
    int64_t trial_s = json_path_i64(spec, "trialSeconds", RELEASE_TRIAL_MIN_S);
    check_version(w, FIELD(f, "version"), json_path_str(spec, "version"));
    if (w->is_create) /* it is immutable, and a stored one must not block a finalizer */
        check_image(w, FIELD(f, "image"), json_path_str(spec, "image"));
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

static void validate_update(struct write *w)
{
    const struct field *f = FIELD(NULL, "spec");
    field_check_immutable(&w->errors, FIELD(f, "version"), json_path(w->object, "spec.version"),
                          json_path(w->old, "spec.version"));
    field_check_immutable(&w->errors, FIELD(f, "image"), json_path(w->object, "spec.image"),
                          json_path(w->old, "spec.image"));
    warn_of_running_trials(w);
}

const struct kind kind_upgrade = {
    .group = MACHINE_GROUP,
    .resource = "upgrades",
    .flags = KIND_STATUS | KIND_GENERATION,
    .set_defaults = set_defaults,
    .validate = validate,
    .validate_update = validate_update,
    .commit = machine_lock_commit_upgrade,
    .deleted = machine_lock_deleted,
};
