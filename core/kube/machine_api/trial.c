/* See trial.h. */
#include "kube/machine_api/trial.h"

#include "kube/machine_api/trial_old_form.h"
#include "lib/release/manifest.h"

enum { VERDICT_TIMEOUT_MS = 30 * 1000 };

static const struct json *subject_in(const struct json *machine, const char *section,
                                     const struct json *trial)
{
    return json_get(json_get(machine, section), json_path_cstr(trial, "subject"));
}

static bool same_request(const struct json *a, const struct json *b)
{
    const struct str request = json_path_str(a, "request");
    return request.n && str_eq(request, json_path_str(b, "request"));
}

const struct json *trial_of(struct arena *a, const struct json *machine)
{
    const struct json *trial = json_path(machine, "spec.trial");
    if (!trial)
        trial = trial_old_form_read(a, machine);
    return same_request(trial, subject_in(machine, "spec", trial)) ? trial : NULL;
}

/* The merge patch (RFC 7386) that turns `from` into `to`; either may be NULL. */
static struct json *difference(struct arena *a, const struct json *from, const struct json *to)
{
    if (!json_is(from, JSON_OBJECT) || !json_is(to, JSON_OBJECT))
        return to ? json_clone(a, to) : json_new(a, JSON_NULL);
    struct json *patch = json_new(a, JSON_OBJECT);
    for (const struct json *m = json_first(from); m; m = m->next)
        if (!json_get_str(to, m->key))
            json_set_key(a, patch, m->key, json_new(a, JSON_NULL));
    for (const struct json *m = json_first(to); m; m = m->next) {
        const struct json *old = json_get_str(from, m->key);
        if (!old || !json_equal(old, m))
            json_set_key(a, patch, m->key, difference(a, old, m));
    }
    return patch;
}

bool trial_add_to_patch(struct arena *a, const struct json *machine, const struct json *trial,
                        uint32_t format, struct json *patch)
{
    const bool old_form = trial_old_form_is_needed(a, machine, trial, format);
    const bool annotated = trial_old_form_add_to_patch(a, machine, old_form ? trial : NULL, patch);
    const struct json *stored = json_path(machine, "spec.trial"), *wanted = old_form ? NULL : trial;
    if (stored && wanted ? json_equal(stored, wanted) : stored == wanted)
        return annotated;
    json_set_path(a, patch, "spec.trial", difference(a, stored, wanted));
    return true;
}

enum trial_reason trial_reason_of(const struct json *status)
{
    const struct str name = json_path_str(status, "reason");
    return name.n ? trial_reason_parse(name) : trial_old_form_reason(status);
}

void trial_set_message(struct arena *a, struct json *status, enum trial_reason reason,
                       const char *message)
{
    if (message[0])
        json_set_cstr(a, status, "message", message);
    if (message[0] || reason != TRIAL_REASON_OTHER)
        json_set_cstr(a, status, "reason", trial_reason_name(reason));
}

const char *trial_phase(const struct json *machine, const struct json *trial)
{
    const struct json *status = subject_in(machine, "status", trial);
    return same_request(status, trial) ? json_path_cstr(status, "phase") : "";
}

bool trial_awaits_workloads(const struct json *machine, const struct json *trial)
{
    if (!cstr_eq(trial_phase(machine, trial), "Trial"))
        return false;
    const enum trial_reason reason = trial_reason_of(subject_in(machine, "status", trial));
    return reason == TRIAL_REASON_AWAITING_VERDICT || reason == TRIAL_REASON_LEADER_SILENT ||
           reason == TRIAL_REASON_WORKLOAD_NOT_READY ||
           reason == TRIAL_REASON_WORKLOAD_NOT_READY_ELSEWHERE;
}

bool trial_follows_drain(const struct json *machine, const struct json *trial)
{
    return str_is(json_path_str(trial, "subject"), "release") ||
           str_is(json_path_str(subject_in(machine, "spec", trial), "drain"), "Done");
}

bool trial_awaits_recall(const struct json *machine, const struct json *trial)
{
    const char *phase = trial_phase(machine, trial);
    return (cstr_eq(phase, "RolledBack") || cstr_eq(phase, "Reverted")) &&
           trial_follows_drain(machine, trial);
}

int64_t trial_length_ms(const struct json *machine, const struct json *trial)
{
    const int64_t seconds = json_path_i64(subject_in(machine, "spec", trial), "trialSeconds", 0);
    return 1000 *
           (seconds > 0 && seconds <= RELEASE_TRIAL_MAX_S ? seconds : RELEASE_TRIAL_DEFAULT_S);
}

int64_t trial_verdict_timeout_ms(const struct json *machine, const struct json *trial)
{
    const int64_t share_ms = trial_length_ms(machine, trial) / 3;
    return share_ms < VERDICT_TIMEOUT_MS ? share_ms : VERDICT_TIMEOUT_MS;
}

const struct json *trial_controller_of(const struct json *object)
{
    const struct json *owner = json_first(json_path(object, "metadata.ownerReferences"));
    while (owner && !json_path_bool(owner, "controller", false))
        owner = owner->next;
    const bool is_node = str_is(json_path_str(owner, "apiVersion"), "v1") &&
                         str_is(json_path_str(owner, "kind"), "Node");
    return is_node ? NULL : owner;
}

struct json *trial_workload_of(struct arena *a, const struct json *pod)
{
    const struct json *owner = trial_controller_of(pod), *meta = json_get(pod, "metadata");
    const struct str policy = json_path_str(pod, "spec.restartPolicy");
    if (owner && (str_is(policy, "Never") || str_is(policy, "OnFailure")))
        return NULL;
    struct json *reference = json_new(a, JSON_OBJECT);
    json_set_cstr(a, reference, "apiVersion", owner ? json_path_cstr(owner, "apiVersion") : "v1");
    json_set_cstr(a, reference, "kind", owner ? json_path_cstr(owner, "kind") : "Pod");
    json_set_str(a, reference, "namespace", json_path_str(meta, "namespace"));
    json_set_str(a, reference, "name", json_path_str(owner ? owner : meta, "name"));
    return reference;
}

const char *trial_workload_name(struct arena *a, const struct json *reference)
{
    const char *name =
        arena_printf(a, "%s %s/%s", json_path_cstr(reference, "kind"),
                     json_path_cstr(reference, "namespace"), json_path_cstr(reference, "name"));
    return name ? name : "";
}
