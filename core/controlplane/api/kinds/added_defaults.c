/* See added_defaults.h. */
#include "controlplane/api/kinds/added_defaults.h"

#include "controlplane/api/kinds/kinds.h"

static const struct json no = {.type = JSON_BOOL}, one = {.type = JSON_INT, .i64 = 1};

/* "*" stands for each element of a list. */
static const struct added_default {
    const struct kind *kind; /* NULL: the path starts at any pod spec */
    const char *path;
    const struct json *value;
} defaults[] = {
    {&kind_job, "spec.manualSelector", &no},
    {&kind_stateful_set, "spec.updateStrategy.rollingUpdate.maxUnavailable", &one},
    {NULL, "containers.*.env.*.valueFrom.fileKeyRef.optional", &no},
    {NULL, "initContainers.*.env.*.valueFrom.fileKeyRef.optional", &no},
    {NULL, "ephemeralContainers.*.env.*.valueFrom.fileKeyRef.optional", &no},
};

/* Whether any parent on the path lacks the last field. With a value, sets it there. */
static bool fill(struct arena *a, struct json *j, struct str path, const struct json *value)
{
    struct str name;
    if (json_absent(j) || !str_split(&path, '.', &name))
        return false;
    if (str_is(name, "*")) {
        bool missing = false;
        for (struct json *element = json_first(j); element; element = element->next)
            missing |= fill(a, element, path, value);
        return missing;
    }
    if (path.n)
        return fill(a, json_get_str(j, name), path, value);
    if (json_get_str(j, name))
        return false;
    if (value)
        json_set_key(a, j, name, json_clone(a, value));
    return true;
}

static bool belongs_to_deployment(const struct json *object)
{
    const struct json *owner = json_first(json_path(object, "metadata.ownerReferences"));
    while (owner && !str_is(json_path_str(owner, "kind"), "Deployment"))
        owner = owner->next;
    return owner != NULL;
}

/* NULL also for a ReplicaSet whose template must stay equal to its Deployment's. */
static struct json *pod_spec_of(const struct kind *k, const struct json *object)
{
    if (k == &kind_pod)
        return json_get(object, "spec");
    if (k == &kind_pod_template)
        return json_path(object, "template.spec");
    if (k == &kind_cron_job)
        return json_path(object, "spec.jobTemplate.spec.template.spec");
    if (k == &kind_deployment || k == &kind_stateful_set || k == &kind_daemon_set ||
        k == &kind_job || k == &kind_replication_controller ||
        (k == &kind_replicaset && !belongs_to_deployment(object)))
        return json_path(object, "spec.template.spec");
    return NULL;
}

void added_defaults_set(struct write *w)
{
    struct json *spec = pod_spec_of(w->kind, w->object);
    for (size_t i = 0; i < sizeof defaults / sizeof defaults[0]; i++) {
        const struct added_default *d = &defaults[i];
        const struct str path = str_of(d->path);
        struct json *root = d->kind ? w->object : spec;
        if ((d->kind && d->kind != w->kind) || !fill(w->a, root, path, NULL))
            continue;
        if (!fill(w->a, d->kind ? w->old : pod_spec_of(w->kind, w->old), path, NULL))
            fill(w->a, root, path, d->value);
    }
}
