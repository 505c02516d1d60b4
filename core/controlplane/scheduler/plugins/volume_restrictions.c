/* VolumeRestrictions: a claim with ReadWriteOncePod is for one pod at a time, wherever it runs. Source:
 * KEP-2485. */
#include "controlplane/scheduler/plugins/volumes.h"

/* Shared with nobody: every profile asks the same cache. */
static int start(struct sched_host *host, const struct json *args, void **ret_self, struct err *err)
{
    struct cache *claims = NULL;
    (void)args;
    int rc = host->caches ? cache_set_get(host->caches, "/api/v1/persistentvolumeclaims", &claims) : 0;
    *ret_self = claims;
    return rc < 0 ? err_set(err, -rc, "caches: %s", err_text(rc)) : 0;
}

static bool for_one_pod(struct sched_part *p, struct str name)
{
    char *text = arena_strndup(p->cycle->arena, name.p, name.n);
    struct object *o = text ? cache_get(p->self, p->cycle->pod.namespace, text) : NULL;
    struct json *claim = object_json(o, p->cycle->arena);
    return str_is(json_str(json_first(json_path(claim, "spec.accessModes"))), "ReadWriteOncePod");
}

static const char in_use[] = "node(s) unavailable due to PersistentVolumeClaim with ReadWriteOncePod access mode already in-use by another pod";

static void note_node(void *ret_node, void *class)
{
    const struct sched_share *share;
    LIST_EACH (share, &((struct sched_class *)class)->shares, class_link)
        if (share->count)
            *(const struct sched_node **)ret_node = share->node;
}

/* The node of a pod that has one of this one's claims for itself, or NULL. */
static const struct sched_node *rival(struct sched_part *p, const struct json *names)
{
    const struct sched_node *node = NULL;
    for (const struct json *n = json_first(names); n; n = n->next)
        sched_classes_of_claim(p->cycle->state, p->cycle->pod.class->namespace->name, json_str(n), note_node, &node);
    return node;
}

/* On its own node the other pod could make room; it is in the way of every other. */
static enum sched_verdict pre_filter(struct sched_part *p)
{
    const struct json *list = json_path(p->cycle->pod.class->tree, "spec.volumes");
    struct json *names = NULL;
    for (struct json *v = json_first(list); v; v = v->next) {
        struct str name = json_path_str(v, "persistentVolumeClaim.claimName");
        if (!name.n || !for_one_pod(p, name))
            continue;
        names = names ? names : json_new(p->cycle->arena, JSON_ARRAY);
        json_append(p->cycle->arena, names, json_new_str(p->cycle->arena, name));
    }
    p->data = names;
    const struct sched_node *node = rival(p, names);
    if (node)
        sched_narrow(p, (struct str[]){str_of(node->name)}, 1, in_use);
    return names ? SCHED_YES : SCHED_SKIP;
}

static enum sched_verdict filter(struct sched_part *p, const struct sched_node *node)
{
    const struct sched_node *there = rival(p, p->data);
    if (!there)
        return SCHED_YES;
    sched_reason(p, in_use);
    return there == node ? SCHED_NO : SCHED_NEVER;
}

static bool helps(void *self, const struct sched_class *waiting, const struct sched_event *event)
{
    (void)self;
    return event->class && event->class->namespace == waiting->namespace && json_path(event->class->tree, "spec.volumes");
}

const struct sched_plugin sched_volume_restrictions = {
    .name = "VolumeRestrictions",
    .changes = SCHED_POD_REMOVED | SCHED_NODE_GONE,
    .start = start,
    .pre_filter = pre_filter,
    .filter = filter,
    .helps = helps,
};
