/* podFailurePolicy and successPolicy of Jobs. Source: KEP-3329, KEP-3998, KEP-3850. */
#include "controlplane/controllers/batch/job.h"

static bool code_matches(const struct json *rule, int64_t code)
{
    bool listed = false;
    for (const struct json *v = json_first(json_get(rule, "values")); v; v = v->next)
        listed = listed || json_i64(v, -1) == code;
    return listed == cstr_eq(json_path_cstr(rule, "operator"), "In");
}

static const struct json *matching_container(const struct json *rule, const struct json *list)
{
    const struct json *name = json_get(rule, "containerName");
    for (const struct json *c = json_first(list); c; c = c->next) {
        int64_t code = json_path_i64(c, "state.terminated.exitCode", 0);
        if (code && (json_absent(name) || str_eq(json_str(name), json_path_str(c, "name"))) && code_matches(rule, code))
            return c;
    }
    return NULL;
}

static const struct json *matching_condition(const struct json *patterns, const struct json *pod)
{
    for (const struct json *p = json_first(patterns); p; p = p->next) {
        const struct json *c = ctl_condition(pod, json_path_cstr(p, "type"));
        if (c && str_eq(json_path_str(c, "status"), json_path_str(p, "status")))
            return c;
    }
    return NULL;
}

/* What in the pod a rule is about, as words; NULL: it is not about this pod. */
static const char *match(const struct job_pass *j, const struct json *rule, const struct job_pod *pod,
                         const struct json *tree, int at)
{
    const struct json *codes = json_get(rule, "onExitCodes"), *found;
    const char *ns = pod->object->namespace, *name = pod->object->name, *text;
    if (json_absent(codes)) {
        found = matching_condition(json_get(rule, "onPodConditions"), tree);
        text = !found ? NULL : arena_printf(j->arena, "Pod %s/%s has condition %s matching %s rule at index %d", ns, name,
                                            json_path_cstr(found, "type"), json_path_cstr(rule, "action"), at);
        return found && !text ? "" : text;
    }
    found = matching_container(codes, json_path(tree, "status.containerStatuses"));
    if (!found)
        found = matching_container(codes, json_path(tree, "status.initContainerStatuses"));
    text = !found ? NULL : arena_printf(j->arena, "Container %s for pod %s/%s failed with exit code %lld matching %s rule at index %d",
                                        json_path_cstr(found, "name"), ns, name,
                                        (long long)json_path_i64(found, "state.terminated.exitCode", 0),
                                        json_path_cstr(rule, "action"), at);
    return found && !text ? "" : text;
}

const char *job_failure_policy(const struct job_pass *j, struct job_pod *pod, const struct json *tree)
{
    int at = 0;
    for (const struct json *r = json_first(json_path(j->spec, "podFailurePolicy.rules")); r; r = r->next, at++) {
        const char *text = match(j, r, pod, tree, at), *action = json_path_cstr(r, "action");
        if (!text)
            continue;
        pod->ignored = cstr_eq(action, "Ignore");
        pod->fail_index = cstr_eq(action, "FailIndex");
        return cstr_eq(action, "FailJob") ? text : NULL;
    }
    return NULL;
}

const char *job_success_policy(const struct job_pass *j)
{
    int64_t total = job_indexes_total(&j->done);
    int at = 0;
    if (!total)
        return NULL;
    for (const struct json *r = json_first(json_path(j->spec, "successPolicy.rules")); r; r = r->next, at++) {
        const struct json *wanted = json_get(r, "succeededIndexes"), *count = json_get(r, "succeededCount");
        struct job_indexes set = job_indexes_parse(j->arena, json_str(wanted), j->completions);
        int64_t have = json_absent(wanted) ? total : job_indexes_common(&set, &j->done);
        int64_t need = json_absent(count) ? job_indexes_total(&set) : json_i64(count, 0);
        if (have >= need) {
            const char *text = arena_printf(j->arena, "Matched rules at index %d", at);
            return text ? text : "";
        }
    }
    return NULL;
}
