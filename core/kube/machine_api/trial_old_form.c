/* See trial_old_form.h. */
#include "kube/machine_api/trial_old_form.h"

#include "lib/base/limits.h"
#include "lib/release/format_gate.h"
#include "lib/release/old_release.h"

#define AWAITS_WORKLOADS "waiting for workloads"
#define ON_ANOTHER_NODE  " on the node "

static struct str annotation(const struct json *machine, const char *name)
{
    return json_str(json_get(json_path(machine, "metadata.annotations"), name));
}

static struct json *decode(struct arena *a, const struct json *machine, const char *name)
{
    const struct str text = annotation(machine, name);
    struct json *value;
    if (!text.n || json_parse(a, text, NULL, &value, NULL) < 0)
        return NULL;
    return json_is(value, JSON_OBJECT) ? value : NULL;
}

static bool same_request(const struct json *a, const struct json *b)
{
    return a && str_eq(json_path_str(a, "request"), json_path_str(b, "request"));
}

bool trial_old_form_is_needed(struct arena *a, const struct json *machine, const struct json *trial,
                              uint32_t format)
{
    if (!format_allows(format, GATE_TYPED_TRIALS) ||
        old_release_is_before_0_5(json_path_str(machine, "status.version"), true))
        return true;
    if (str_is(json_path_str(trial, "subject"), "release") &&
        old_release_is_before_0_5(json_path_str(machine, "spec.release.version"), true))
        return true;
    return !json_path(machine, "spec.trial") &&
           same_request(decode(a, machine, TRIAL_OLD_BASELINE), trial);
}

struct json *trial_old_form_read(struct arena *a, const struct json *machine)
{
    struct json *trial = decode(a, machine, TRIAL_OLD_BASELINE);
    const struct json *old = decode(a, machine, TRIAL_OLD_VERDICT);
    if (!trial || !same_request(old, trial))
        return trial;
    const struct str failure = json_path_str(old, "failure");
    struct json *verdict = json_object_at(a, trial, "verdict");
    json_set_i64(a, verdict, "sequence", json_path_i64(old, "sequence", 0));
    json_set_bool(a, verdict, "passed", !failure.n);
    json_set_bool(a, verdict, "elsewhere", str_find(failure, STR(ON_ANOTHER_NODE)) >= 0);
    json_set_str(a, verdict, "message", failure);
    return trial;
}

/* value NULL removes it. False: it has that value. */
static bool annotate(struct arena *a, const struct json *machine, const char *name,
                     const struct json *value, struct json *patch)
{
    struct buf text CLEANUP_BUF;
    buf_init(&text, LIMIT_OBJECT_BYTES);
    if (value)
        json_write(&text, value);
    a->failed |= text.failed;
    if (str_eq(buf_str(&text), annotation(machine, name)))
        return false;
    struct json *all = json_object_at(a, json_object_at(a, patch, "metadata"), "annotations");
    json_set(a, all, name, value ? json_new_str(a, buf_str(&text)) : json_new(a, JSON_NULL));
    return true;
}

bool trial_old_form_add_to_patch(struct arena *a, const struct json *machine,
                                 const struct json *trial, struct json *patch)
{
    const struct json *verdict = json_get(trial, "verdict");
    struct json *baseline = trial ? json_clone(a, trial) : NULL;
    struct json *old = verdict ? json_new(a, JSON_OBJECT) : NULL;
    json_remove(baseline, "verdict");
    if (old) {
        json_set_str(a, old, "request", json_path_str(trial, "request"));
        json_set_i64(a, old, "sequence", json_path_i64(verdict, "sequence", 0));
        json_set_str(a, old, "failure", json_path_str(verdict, "message"));
    }
    const bool changed = annotate(a, machine, TRIAL_OLD_BASELINE, baseline, patch);
    return annotate(a, machine, TRIAL_OLD_VERDICT, old, patch) || changed;
}

const char *trial_old_form_find_change(const struct json *old, const struct json *machine)
{
    static const char *const names[] = {TRIAL_OLD_BASELINE, TRIAL_OLD_VERDICT};
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++)
        if (!str_eq(annotation(old, names[i]), annotation(machine, names[i])))
            return names[i];
    return NULL;
}

enum trial_reason trial_old_form_reason(const struct json *status)
{
    const struct str message = json_path_str(status, "message");
    const ptrdiff_t at = str_find(message, STR(AWAITS_WORKLOADS));
    const bool on_trial = str_is(json_path_str(status, "phase"), "Trial");
    if (str_starts(message, STR("rebooting")))
        return TRIAL_REASON_REBOOTING;
    /* After the trial, the message of its last check follows other words. */
    if (at < 0 || (at > 0 && on_trial))
        return on_trial && str_find(message, STR("node is shutting down")) >= 0
                   ? TRIAL_REASON_SHUTTING_DOWN
                   : TRIAL_REASON_OTHER;
    const struct str check = str_make(message.p + at, message.n - (size_t)at);
    if (str_starts(check, STR(AWAITS_WORKLOADS ",")))
        return TRIAL_REASON_LEADER_SILENT;
    if (!str_starts(check, STR(AWAITS_WORKLOADS ": ")))
        return TRIAL_REASON_AWAITING_VERDICT;
    return str_find(check, STR(ON_ANOTHER_NODE)) >= 0 ? TRIAL_REASON_WORKLOAD_NOT_READY_ELSEWHERE
                                                      : TRIAL_REASON_WORKLOAD_NOT_READY;
}
