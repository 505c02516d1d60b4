/* The pods that an autoscaler's target selects, and whether another autoscaler has them too. */
#include "controlplane/controllers/scaling/hpa.h"
#include "lib/base/limits.h"
#include "lib/codec/condition.h"

struct selection {
    struct hpa_look *look;
    struct selector selector;
    const char *rival; /* "namespace/name" of another autoscaler of the same pods */
    struct arena *scratch;
    const struct json *labels; /* of the pod that is being read */
    int rc;
};

static void copy_paths(struct arena *a, struct json *to, const struct json *from,
                       const char *const *paths)
{
    for (; *paths; paths++)
        if (json_path(from, *paths))
            json_set_path(a, to, *paths, json_clone(a, json_path(from, *paths)));
}

/* All that an autoscaler reads of a pod: tens of thousands fit into one reconcile. */
static struct json *outline(struct arena *a, const struct json *pod)
{
    static const char *const of_pod[] = {"metadata.name",    "metadata.deletionTimestamp",
                                         "spec.nodeName",    "spec.resources.requests",
                                         "spec.overhead",    "status.phase",
                                         "status.startTime", NULL};
    static const char *const of_container[] = {"name", "restartPolicy", "resources.requests", NULL};
    static const char *const lists[] = {"containers", "initContainers"};
    struct json *to = json_new(a, JSON_OBJECT), *spec = json_object_at(a, to, "spec");
    const struct json *ready = condition_find(pod, "Ready");
    copy_paths(a, to, pod, of_pod);
    for (size_t i = 0; i < 2; i++)
        for (struct json *c = json_first(json_get(json_get(pod, "spec"), lists[i])); c; c = c->next)
            copy_paths(a,
                       json_append(a, json_array_at(a, spec, lists[i]), json_new(a, JSON_OBJECT)),
                       c, of_container);
    if (ready)
        json_append(a, json_array_at(a, json_object_at(a, to, "status"), "conditions"),
                    json_clone(a, ready));
    return to;
}

static void match_rival(void *ctx, void *state)
{
    struct selection *s = ctx;
    const struct hpa_state *other = state;
    struct selector selector;
    if (other != s->look->state && !s->rival &&
        selector_parse(s->scratch, str_of(other->selector), &selector, NULL) == 0 &&
        selector_matches(&selector, s->labels))
        s->rival = other->key;
}

static bool take_pod(void *ctx, struct object *o)
{
    struct selection *s = ctx;
    struct hpa_look *l = s->look;
    struct arena a CLEANUP_ARENA = {0};
    arena_init(&a, LIMIT_REQUEST_ARENA);
    const struct json *pod = object_json(o, &a);
    s->scratch = &a;
    s->labels = json_path(pod, "metadata.labels");
    if (selector_matches(&s->selector, s->labels)) {
        s->rc = ctl_list_put(l->arena, &l->pods, (struct ctl_item){o, outline(l->arena, pod)});
        selector_index_candidates(&l->ctl->selectors, l->ns, s->labels, match_rival, s);
    }
    s->scratch = NULL;
    s->labels = NULL;
    l->arena->failed |= a.failed;
    return s->rc == 0 && !s->rival;
}

/* One with the same target is known even before it has read the target's selector. */
static bool look_for_rival(void *ctx, struct object *o)
{
    struct selection *s = ctx;
    struct hpa_look *l = s->look;
    if (o->deleting || str_is(json_path_str(l->hpa, "metadata.name"), o->name))
        return true;
    if (scaling_same(json_path(object_json(o, l->arena), "spec.scaleTargetRef"),
                     json_get(l->spec, "scaleTargetRef")))
        s->rival = arena_printf(l->arena, "%s/%s", o->namespace, o->name);
    return !s->rival;
}

void hpa_selector_forget(struct hpa_state *s)
{
    selector_index_remove(&s->ctl->selectors, &s->selector_entry);
    mem_free(s->selector);
    s->selector = NULL;
}

static void remember_selector(struct hpa_look *l, const char *text, const struct selector *selector)
{
    struct hpa_state *s = l->state;
    if (s->selector && cstr_eq(s->selector, text))
        return;
    hpa_selector_forget(s);
    s->selector = mem_strdup(text);
    if (s->selector && selector_index_add_selector(&l->ctl->selectors, l->ns, selector, s,
                                                   &s->selector_entry) == 0)
        return;
    hpa_selector_forget(s);
    l->arena->failed = true;
}

static const char *refuse(struct hpa_look *l, const char *reason, const char *message)
{
    hpa_event(l, "Warning", reason, message);
    hpa_condition_set(l, "ScalingActive", false, reason, message);
    return message ? message : "";
}

const char *hpa_select_pods(struct hpa_look *l)
{
    const char *text = json_path_cstr(l->scale, "status.selector");
    struct selection s = {.look = l};
    struct err why = {0};
    if (!text[0]) {
        hpa_event(l, "Warning", "SelectorRequired", "selector is required");
        hpa_condition_set(l, "ScalingActive", false, "InvalidSelector",
                          "the HPA target's scale is missing a selector");
        return "selector is required";
    }
    if (selector_parse(l->arena, str_of(text), &s.selector, &why) < 0)
        return refuse(l, "InvalidSelector",
                      arena_printf(l->arena, "the target's selector is invalid: %s", why.text));
    remember_selector(l, text, &s.selector);
    scaling_each(l->ctl->hpas, l->hpa, look_for_rival, &s);
    if (!s.rival)
        labels_candidates(l->ctl->pods, "label", l->ns, &s.selector, take_pod, &s);
    if (!s.rival)
        return s.rc < 0 ? err_text(s.rc) : NULL;
    /* Two would undo each other's work for ever. */
    return refuse(l, "AmbiguousSelector",
                  arena_printf(l->arena,
                               "pods by selector %s are controlled by multiple HPAs: [%s %s]", text,
                               l->state->key, s.rival));
}
