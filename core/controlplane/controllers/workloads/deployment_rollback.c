/*
 * Rollback on request of an annotation, which stands for spec.rollbackTo of the removed beta APIs.
 * Its value is a revision; 0 means the one before the newest.
 */
#include "controlplane/controllers/workloads/deployment.h"
#include "lib/codec/json_index.h"

/* The set with the highest revision below a limit, or NULL. */
static const struct ctl_item *newest_below(const struct rollout *r, int64_t limit)
{
    const struct ctl_item *found = NULL;
    int64_t highest = 0;
    for (size_t i = 0; i < r->sets.count; i++) {
        const int64_t revision = rollout_revision_of(r->sets.at[i].tree);
        if (revision < limit && revision > highest) {
            found = &r->sets.at[i];
            highest = revision;
        }
    }
    return found;
}

static const struct ctl_item *find_revision(const struct rollout *r, int64_t revision)
{
    if (revision == 0) {
        const struct ctl_item *newest = newest_below(r, INT64_MAX);
        return newest ? newest_below(r, rollout_revision_of(newest->tree)) : NULL;
    }
    for (size_t i = 0; i < r->sets.count; i++)
        if (rollout_revision_of(r->sets.at[i].tree) == revision)
            return &r->sets.at[i];
    return NULL;
}

/* The Deployment gets the set's template and annotations. */
static void restore(struct rollout *r, const struct ctl_item *set)
{
    struct arena *a = r->arena;
    const struct json *whole = object_json(set->object, a);
    struct json *template = json_clone(a, json_path(whole, "spec.template"));
    struct json *notes = json_new(a, JSON_OBJECT);
    CLEANUP_JSON_INDEX struct json_index members = json_index_of(notes);
    json_remove(json_path(template, "metadata.labels"), DEPLOYMENT_HASH);
    json_set_path(a, r->tree, "spec.template", template);
    for (struct json *n = json_first(json_path(r->tree, "metadata.annotations")); n; n = n->next)
        if (rollout_own_annotation(n->key))
            json_index_set(&members, a, n->key, json_clone(a, n));
    for (struct json *n = json_first(json_path(whole, "metadata.annotations")); n; n = n->next)
        if (!rollout_own_annotation(n->key))
            json_index_set(&members, a, n->key, json_clone(a, n));
    json_set_path(a, r->tree, "metadata.annotations", notes);
}

bool rollout_roll_back(struct rollout *r)
{
    struct arena *a = r->arena;
    struct json *notes = json_path(r->tree, "metadata.annotations");
    int64_t revision = 0;
    if (str_to_i64(json_str(json_get(notes, DEPLOYMENT_ROLLBACK)), &revision) < 0)
        return false;
    json_remove(notes, DEPLOYMENT_ROLLBACK);
    const struct ctl_item *set = find_revision(r, revision);
    if (!set) {
        plan_event(r->plan, r->tree, "Warning", "DeploymentRollbackRevisionNotFound",
                   DEPLOYMENT_COMPONENT, "Unable to find the revision to roll back to");
    } else if (set == r->current) {
        plan_event(r->plan, r->tree, "Warning", "DeploymentRollbackTemplateUnchanged",
                   DEPLOYMENT_COMPONENT, "That revision has the Deployment's current template");
    } else {
        restore(r, set);
        plan_event(r->plan, r->tree, "Normal", "DeploymentRollback", DEPLOYMENT_COMPONENT,
                   arena_printf(a, "Rolled back deployment \"%s\" to revision %lld",
                                r->object->name, (long long)rollout_revision_of(set->tree)));
    }
    const char *path = ctl_object_path(a, "apps", "v1", "deployments", r->tree, NULL);
    if (path)
        plan_update(r->plan, path, r->tree, r->ctl->deployments);
    r->waiting = true;
    return true;
}
