/*
 * PodSecurity: a namespace's labels say which level of the Pod Security Standards its pods must
 * keep (enforce), and of which breaches the client is warned (warn), for pods and for what makes
 * pods; a namespace that becomes stricter is told which of its pods would not be let in any more
 * (k8s.io/pod-security-admission/admission). The mode audit tells the audit log and not the client.
 */
#include "controlplane/api/admission/pod_security/pod_security.h"

#include <stdlib.h>

#include "controlplane/api/admission/pod_security/configuration.h"
#include "controlplane/api/audit/audit.h"
#include "controlplane/api/object.h"
#include "controlplane/api/server.h"
#include "controlplane/api/status.h"
#include "controlplane/api/write.h"
#include "lib/base/str_buffer.h"

#define LABEL "pod-security.kubernetes.io/"

enum { PODS_MOST = 3000, TEXT_MOST = LIMIT_REQUEST_ARENA };
enum mode { ENFORCE, AUDIT, WARN, MODES };

static const char *const modes[MODES] = {"enforce", "audit", "warn"};

/* What a namespace's labels ask for. */
struct policies {
    struct pod_security_policy of[MODES];
};

static bool is(const struct write *w, const char *group, const char *plural)
{
    return cstr_eq(schema_resource_group(w->resource), group) &&
           cstr_eq(schema_resource_plural(w->resource), plural);
}

/* ---- labels ---- */

static const struct json *label_of(const struct json *labels, enum mode m, const char *more)
{
    char key[64];
    STR_MUST_FORMAT(key, sizeof key, LABEL "%s%s", modes[m], more);
    return json_get(labels, key);
}

static bool has_own_label(const struct json *labels)
{
    const struct json *m = json_first(labels);
    while (m && !str_starts(m->key, STR(LABEL)))
        m = m->next;
    return m != NULL;
}

static struct pod_security_policy default_policy(const struct api *api, enum mode m)
{
    static const char *const versions[MODES] = {"enforce-version", "audit-version", "warn-version"};
    const struct json *defaults = json_get(api->pod_security, "defaults");
    struct pod_security_policy p = {POD_SECURITY_PRIVILEGED,
                                    api->pod_security_minor ? api->pod_security_minor : POD_SECURITY_LATEST};
    if (defaults) {
        pod_security_level_of(json_path_str(defaults, modes[m]), &p.level);
        pod_security_version_of(json_path_str(defaults, versions[m]), &p.minor);
    }
    return p;
}

static bool has_exempt_class(const struct api *api, const struct json *spec)
{
    return pod_security_exempts(api->pod_security, "runtimeClasses", json_path_str(spec, "runtimeClassName"));
}

/* What cannot be read is the strictest level when enforced and none otherwise, as of now. */
static struct policies read_policies(const struct write *w, const struct json *labels)
{
    struct policies p;
    bool good[MODES] = {false}, said[MODES] = {false}, labelled = has_own_label(labels);
    for (enum mode m = ENFORCE; m < MODES; m++) {
        const struct json *level = labelled ? label_of(labels, m, "") : NULL,
                          *version = labelled ? label_of(labels, m, "-version") : NULL;
        p.of[m] = default_policy(w->api, m);
        said[m] = level != NULL;
        good[m] = level && pod_security_level_of(json_str(level), &p.of[m].level);
        if (said[m] && !good[m])
            p.of[m].level = m == ENFORCE ? POD_SECURITY_RESTRICTED : POD_SECURITY_PRIVILEGED;
        if (version && !pod_security_version_of(json_str(version), &p.of[m].minor))
            p.of[m].minor = POD_SECURITY_LATEST;
    }
    /* Unless told otherwise, warn of what will be refused later. */
    if (!said[WARN] && good[ENFORCE] && p.of[ENFORCE].level > p.of[WARN].level) {
        p.of[WARN].level = p.of[ENFORCE].level;
        if (!label_of(labels, WARN, "-version"))
            p.of[WARN].minor = p.of[ENFORCE].minor;
    }
    return p;
}

static void check_labels(struct write *w, const struct json *labels, const struct json *old)
{
    const struct field *f = FIELD(FIELD(NULL, "metadata"), "labels");
    for (enum mode m = ENFORCE; m < MODES; m++)
        for (size_t i = 0; i < 2; i++) {
            const char *more = i ? "-version" : "";
            const struct json *value = label_of(labels, m, more), *was = label_of(old, m, more);
            enum pod_security_level level;
            unsigned minor;
            bool good = i ? pod_security_version_of(json_str(value), &minor)
                          : pod_security_level_of(json_str(value), &level);
            if (!value || good || (was && json_equal(value, was)))
                continue;
            char key[64];
            STR_MUST_FORMAT(key, sizeof key, LABEL "%s%s", modes[m], more);
            field_invalid_str(&w->errors, FIELD_KEY(f, str_of(key)), json_str(value),
                              i ? "must be \"latest\" or \"v1.x\""
                                : "must be one of privileged, baseline, restricted");
        }
}

/* ---- pods that are there already ---- */

struct breach { /* of one kind */
    const char *reasons;
    struct str first; /* of its pods, by name */
    unsigned pods;
};

struct survey {
    struct write *w;
    const struct pod_security_policy *policy;
    struct breach at[PODS_MOST];
    const char *lines[PODS_MOST];
    size_t count, seen, all;
};

static void note(struct survey *s, const char *reasons, struct str name)
{
    struct breach *b = s->at, *end = s->at + s->count;
    while (b < end && !cstr_eq(b->reasons, reasons))
        b++;
    if (b == end) {
        *b = (struct breach){reasons, arena_str(s->w->a, name), 0};
        s->count++;
    } else if (str_cmp(name, b->first) < 0) {
        b->first = arena_str(s->w->a, name);
    }
    b->pods++;
}

static bool survey_pod(void *ctx, struct store_value *v)
{
    struct survey *s = ctx;
    struct arena a CLEANUP_ARENA;
    struct buf why CLEANUP_BUF;
    struct json *pod;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    buf_init(&why, TEXT_MOST);
    if (s->seen == PODS_MOST)
        return false;
    s->seen++;
    if (json_parse(&a, store_value_text(v, &a), NULL, &pod, NULL) < 0 ||
        has_exempt_class(s->w->api, json_get(pod, "spec")))
        return true;
    const struct json *meta = json_get(pod, "metadata");
    if (pod_security_check(&a, s->policy, meta, json_get(pod, "spec"), NULL, &why)) {
        const char *reasons = arena_strdup(s->w->a, buf_cstr(&why));
        if (reasons)
            note(s, reasons, json_path_str(meta, "name"));
    }
    return true;
}

static int by_text(const void *a, const void *b)
{
    return strcmp(*(const char *const *)a, *(const char *const *)b);
}

static void tell(struct survey *s)
{
    struct write *w = s->w;
    const char **lines = s->lines;
    if (s->seen < s->all)
        request_warn(w->r,
                     "new PodSecurity enforce level only checked against the first %zu of %zu "
                     "existing pods",
                     s->seen, s->all);
    if (s->count)
        request_warn(w->r,
                     "existing pods in namespace \"" STR_FMT
                     "\" violate the new PodSecurity enforce level \"%s\"",
                     STR_ARG(w->name), pod_security_policy_text(w->a, s->policy));
    for (size_t i = 0; i < s->count; i++) {
        const struct breach *b = &s->at[i];
        char others[64] = "";
        if (b->pods > 1)
            STR_MUST_FORMAT(others, sizeof others, " (and %u other pod%s)", b->pods - 1,
                            b->pods > 2 ? "s" : "");
        lines[i] = arena_printf(w->a, STR_FMT "%s: %s", STR_ARG(b->first), others, b->reasons);
        if (!lines[i])
            return;
    }
    qsort(lines, s->count, sizeof lines[0], by_text);
    for (size_t i = 0; i < s->count; i++)
        request_warn(w->r, "%s", lines[i]);
}

static int survey_pods(struct write *w, const struct pod_security_policy *p)
{
    struct store_snapshot *snap;
    struct survey *s = arena_zalloc(w->a, sizeof *s);
    struct str from = object_key_of(w->a, "", "pods", w->name, STR(""));
    char *to = from.p ? arena_strndup(w->a, from.p, from.n) : NULL;
    if (!s || !to || store_snapshot_take(w->api->store, &snap) < 0)
        return fail_memory(w->r);
    to[from.n - 1] = '/' + 1;
    s->w = w;
    s->policy = p;
    s->all = store_snapshot_count(snap, from, str_make(to, from.n));
    store_snapshot_range(snap, from, str_make(to, from.n), survey_pod, s);
    store_snapshot_release(snap);
    tell(s);
    return w->a->failed ? fail_memory(w->r) : 0;
}

static void warn_of_ignored_labels(struct write *w, const struct json *labels, const struct policies *p)
{
    char text[128] = "";
    bool differs = false;
    for (enum mode m = ENFORCE; m < MODES; m++) {
        const struct pod_security_policy *own = &p->of[m], preset = default_policy(w->api, m);
        const bool restricts = own->level != POD_SECURITY_PRIVILEGED;
        differs |= own->level != preset.level || (restricts && own->minor != preset.minor);
        if (restricts && (label_of(labels, m, "") || label_of(labels, m, "-version")))
            str_shorten_append(text, sizeof text, "%s%s=%s", text[0] ? ", " : "", modes[m],
                               pod_security_policy_text(w->a, own));
    }
    if (differs && text[0])
        request_warn(w->r,
                     "namespace \"" STR_FMT "\" is exempt from Pod Security, and the policy (%s) will be ignored",
                     STR_ARG(w->name), text);
}

static int judge_namespace(struct write *w)
{
    const struct json *labels = json_path(w->object, "metadata.labels"),
                      *before = json_path(w->old, "metadata.labels");
    check_labels(w, labels, before);
    if (w->errors.count)
        return 0;
    struct policies now = read_policies(w, labels), was = read_policies(w, before);
    const struct pod_security_policy *p = &now.of[ENFORCE], *q = &was.of[ENFORCE];
    const bool stricter = p->level != POD_SECURITY_PRIVILEGED && (p->minor != q->minor || p->level > q->level);
    const bool exempt = pod_security_exempts(w->api->pod_security, "namespaces", w->name);
    if (exempt && (w->is_create || stricter))
        warn_of_ignored_labels(w, labels, &now);
    return stricter && !exempt && !w->is_create ? survey_pods(w, p) : 0;
}

/* ---- pods, and what makes them ---- */

/* As the audit annotation names it, or NULL. */
static const char *exemption(const struct write *w, const struct json *spec)
{
    if (pod_security_exempts(w->api->pod_security, "namespaces", w->ns))
        return "namespace";
    if (pod_security_exempts(w->api->pod_security, "usernames", str_of(w->r->user.name)))
        return "user";
    return has_exempt_class(w->api, spec) ? "runtimeClass" : NULL;
}

static int judge(struct write *w, const struct json *metadata, const struct json *spec, bool pod)
{
    struct buf why CLEANUP_BUF;
    buf_init(&why, TEXT_MOST);
    const char *exempt = exemption(w, spec);
    if (exempt) {
        audit_annotate(w->r, LABEL "exempt", exempt);
        return 0;
    }
    const struct json *ns = object_load_lazily(w->api, w->a, "", "namespaces", STR(""), w->ns);
    struct policies p = read_policies(w, json_path(ns, "metadata.labels"));
    if (pod && w->r->audit)
        audit_annotate(w->r, LABEL "enforce-policy",
                       pod_security_policy_text(w->a, &p.of[ENFORCE]));
    if (pod_security_check(w->a, &p.of[AUDIT], metadata, spec, &why, NULL)) {
        const char *text = arena_printf(w->a, "would violate PodSecurity \"%s\": %s",
                                        pod_security_policy_text(w->a, &p.of[AUDIT]),
                                        buf_cstr(&why));
        audit_annotate(w->r, LABEL "audit-violations", text ? text : "");
    }
    buf_clear(&why);
    if (pod && pod_security_check(w->a, &p.of[ENFORCE], metadata, spec, &why, NULL)) {
        const char *text =
            arena_printf(w->a, "violates PodSecurity \"%s\": %s",
                         pod_security_policy_text(w->a, &p.of[ENFORCE]), buf_cstr(&why));
        return fail_forbidden(w->r, w->resource, w->name, text ? text : "violates PodSecurity");
    }
    buf_clear(&why);
    if (pod_security_check(w->a, &p.of[WARN], metadata, spec, &why, NULL))
        request_warn(w->r, "would violate PodSecurity \"%s\": %s",
                     pod_security_policy_text(w->a, &p.of[WARN]), buf_cstr(&why));
    return w->a->failed ? fail_memory(w->r) : 0;
}

static bool same_images(const struct json *now, const struct json *was)
{
    const struct json *n = json_first(now), *o = json_first(was);
    for (; n && o; n = n->next, o = o->next)
        if (!str_eq(json_path_str(n, "image"), json_path_str(o, "image")))
            return false;
    return !n && !o;
}

/* Of what an update may change in a pod, only its containers and their images matter. */
static bool is_significant(const struct write *w)
{
    static const char *const lists[] = {"containers", "initContainers", "ephemeralContainers"};
    const struct json *now = json_get(w->object, "spec"), *was = json_get(w->old, "spec");
    for (size_t i = 0; i < 3; i++)
        if (!same_images(json_get(now, lists[i]), json_get(was, lists[i])))
            return true;
    return false;
}

int admit_pod_security(struct write *w)
{
    static const struct {
        const char *group, *plural, *template;
    } makers[] = {
        {"", "pods", ""},
        {"", "replicationcontrollers", "spec.template"},
        {"", "podtemplates", "template"},
        {"apps", "deployments", "spec.template"},
        {"apps", "replicasets", "spec.template"},
        {"apps", "statefulsets", "spec.template"},
        {"apps", "daemonsets", "spec.template"},
        {"batch", "jobs", "spec.template"},
        {"batch", "cronjobs", "spec.jobTemplate.spec.template"},
    };
    bool of_pod =
        cstr_eq(w->subresource, "ephemeralcontainers") || cstr_eq(w->subresource, "resize");
    if (w->is_delete || (w->subresource[0] && !of_pod))
        return 0;
    if (is(w, "", "namespaces"))
        return judge_namespace(w);
    for (size_t i = 0; i < sizeof makers / sizeof makers[0]; i++) {
        if (!is(w, makers[i].group, makers[i].plural))
            continue;
        if (i == 0 && !w->is_create && !is_significant(w))
            return 0;
        const struct json *of = i ? json_path(w->object, makers[i].template) : w->object;
        const struct json *spec = json_get(of, "spec");
        return spec ? judge(w, json_get(of, "metadata"), spec, i == 0) : 0;
    }
    return 0;
}
