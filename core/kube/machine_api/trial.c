/* See trial.h. */
#include "kube/machine_api/trial.h"

#include "lib/release/manifest.h"

enum { VERDICT_TIMEOUT_MS = 30 * 1000 };

static struct json *decode(struct arena *a, const struct json *machine, const char *annotation)
{
    const struct str text =
        json_str(json_get(json_path(machine, "metadata.annotations"), annotation));
    struct json *value;
    return text.n && json_parse(a, text, NULL, &value, NULL) == 0 ? value : NULL;
}

static const struct json *subject_in(const struct json *machine, const char *section,
                                     const struct json *baseline)
{
    return json_get(json_get(machine, section), json_path_cstr(baseline, "subject"));
}

static bool same_request(const struct json *a, const struct json *b)
{
    const struct str request = json_path_str(a, "request");
    return request.n && str_eq(request, json_path_str(b, "request"));
}

struct json *trial_baseline_of(struct arena *a, const struct json *machine)
{
    struct json *baseline = decode(a, machine, TRIAL_BASELINE);
    return same_request(baseline, subject_in(machine, "spec", baseline)) ? baseline : NULL;
}

struct json *trial_verdict_of(struct arena *a, const struct json *machine,
                              const struct json *baseline)
{
    struct json *verdict = decode(a, machine, TRIAL_VERDICT);
    return same_request(verdict, baseline) ? verdict : NULL;
}

const char *trial_phase(const struct json *machine, const struct json *baseline)
{
    const struct json *status = subject_in(machine, "status", baseline);
    return same_request(status, baseline) ? json_path_cstr(status, "phase") : "";
}

bool trial_awaits_workloads(const struct json *machine, const struct json *baseline)
{
    return cstr_eq(trial_phase(machine, baseline), "Trial") &&
           str_starts(json_path_str(subject_in(machine, "status", baseline), "message"),
                      STR(TRIAL_AWAITS_WORKLOADS));
}

int64_t trial_length_ms(const struct json *machine, const struct json *baseline)
{
    const int64_t seconds = json_path_i64(subject_in(machine, "spec", baseline), "trialSeconds", 0);
    return 1000 *
           (seconds > 0 && seconds <= RELEASE_TRIAL_MAX_S ? seconds : RELEASE_TRIAL_DEFAULT_S);
}

int64_t trial_verdict_timeout_ms(const struct json *machine, const struct json *baseline)
{
    const int64_t share_ms = trial_length_ms(machine, baseline) / 3;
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
