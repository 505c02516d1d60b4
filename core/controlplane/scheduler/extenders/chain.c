/* Extender requests and responses. See chain.h. A response can only narrow the set of nodes that
 * was sent; other nodes in it are ignored. */
#include "controlplane/scheduler/extenders/chain.h"

#include "lib/base/limits.h"
#include "lib/base/log.h"

enum { EXTENDER_SCORE_MAX = 10 };

static bool knows_nodes(const struct extender_chain *c)
{
    return json_path_bool(c->asked, "nodeCacheCapable", false);
}

static struct sched_opinion *advice_of(const struct extender_chain *c, struct str node)
{
    return node.n ? map_get(&c->advice.by_node, node) : NULL;
}

/* ---- filter and prioritize ---- */

static bool write_nodes(const struct extender_chain *c, struct arena *a, struct json *body)
{
    const struct sched_opinion *o;
    struct json *list = knows_nodes(c)
                            ? json_array_at(a, body, "NodeNames")
                            : json_array_at(a, json_object_at(a, body, "Nodes"), "items");
    LIST_EACH (o, &c->advice.opinions, link) {
        const struct object *node = o->fits ? cache_get(c->nodes, "", o->node) : NULL;
        if (node)
            json_append(a, list, knows_nodes(c) ? json_new_cstr(a, o->node) : object_json(node, a));
    }
    return json_count(list) > 0;
}

static void keep(struct extender_chain *c, struct str node)
{
    struct sched_opinion *o = advice_of(c, node);
    if (o)
        o->kept_by = c->asked;
}

static void read_reasons(struct extender_chain *c, const struct json *failed)
{
    for (const struct json *f = json_first(failed); f; f = f->next) {
        struct sched_opinion *o = advice_of(c, f->key);
        if (o && o->fits && json_str(f).n)
            o->reason = arena_strdup(&c->advice.arena, json_cstr(f));
    }
}

static void read_filter(struct extender_chain *c, const struct json *answer)
{
    struct sched_opinion *o;
    for (const struct json *n = json_first(extender_member(answer, "NodeNames")); n; n = n->next)
        keep(c, json_str(n));
    for (const struct json *n = json_first(json_get(extender_member(answer, "Nodes"), "items")); n;
         n = n->next)
        keep(c, json_path_str(n, "metadata.name"));
    read_reasons(c, extender_member(answer, "FailedNodes"));
    read_reasons(c, extender_member(answer, "FailedAndUnresolvableNodes"));
    LIST_EACH (o, &c->advice.opinions, link)
        o->fits = o->fits && o->kept_by == c->asked;
}

static void read_scores(struct extender_chain *c, const struct json *answer)
{
    int64_t weight = json_path_i64(c->asked, "weight", 1) * (SCHED_SCORE_MAX / EXTENDER_SCORE_MAX);
    for (const struct json *s = json_first(answer); s; s = s->next) {
        struct sched_opinion *o = advice_of(c, json_str(extender_member(s, "Host")));
        /* Scores above the maximum are common, and count; the cast keeps the sum from overflowing.
         */
        if (o)
            o->score += weight * (int32_t)json_i64(extender_member(s, "Score"), 0);
    }
}

/* ---- preempt ---- */

static void write_victim(const struct extender_chain *c, struct arena *a, struct json *pods,
                         struct str uid)
{
    const struct sched_placed *p = map_get(&c->state->placed, uid);
    const struct object *pod = p ? cache_get(c->pods, p->class->namespace->name, p->name) : NULL;
    if (pod && knows_nodes(c))
        json_set_str(a, json_append(a, pods, json_new(a, JSON_OBJECT)), "UID", uid);
    else if (pod)
        json_append(a, pods, object_json(pod, a));
}

static bool write_victims(const struct extender_chain *c, struct arena *a, struct json *body)
{
    const struct sched_opinion *o;
    struct json *nodes =
        json_object_at(a, body, knows_nodes(c) ? "NodeNameToMetaVictims" : "NodeNameToVictims");
    LIST_EACH (o, &c->advice.opinions, link) {
        if (!o->victims)
            continue;
        struct json *node = json_object_at(a, nodes, o->node),
                    *pods = json_array_at(a, node, "Pods");
        json_set_i64(a, node, "NumPDBViolations", (int64_t)o->violations);
        for (const struct json *uid = json_first(o->victims); uid; uid = uid->next)
            write_victim(c, a, pods, json_str(uid));
    }
    return json_count(nodes) > 0;
}

static void read_victims(struct extender_chain *c, const struct json *answer)
{
    const struct json *nodes = extender_member(answer, "NodeNameToMetaVictims");
    struct arena *a = &c->advice.arena;
    struct sched_opinion *o;
    LIST_EACH (o, &c->advice.opinions, link) {
        const struct json *pods =
            o->victims ? extender_member(json_get(nodes, o->node), "Pods") : NULL;
        o->victims = json_count(pods) ? json_new(a, JSON_ARRAY) : NULL;
        for (const struct json *p = json_first(pods); p; p = p->next)
            json_append(a, o->victims, json_new_str(a, json_str(extender_member(p, "UID"))));
    }
}

/* ---- one after the other ---- */

enum { FILTER, PRIORITIZE, PREEMPT };

static const struct {
    const char *verb;
    bool (*write)(const struct extender_chain *c, struct arena *a,
                  struct json *body); /* false: nothing to ask */
    void (*read)(struct extender_chain *c, const struct json *answer);
} steps[] = {
    [FILTER] = {"filterVerb", write_nodes, read_filter},
    [PRIORITIZE] = {"prioritizeVerb", write_nodes, read_scores},
    [PREEMPT] = {"preemptVerb", write_victims, read_victims},
};

static const struct json *first_for(const struct extender_chain *c, size_t step,
                                    const struct sched_class *class)
{
    return extender_next(json_first(c->extenders->list), steps[step].verb, class);
}

static void request_from(struct extender_chain *c, const struct json *from);

static void on_response(void *ctx, const struct json *answer, const char *failure)
{
    struct extender_chain *c = ctx;
    c->call = NULL;
    if (failure && c->step != PRIORITIZE && !json_path_bool(c->asked, "ignorable", false)) {
        c->done(c->ctx, failure);
        return;
    }
    if (failure)
        log_warn("%s; scheduling pod %s/%s without it", failure, c->pod->namespace, c->pod->name);
    else
        steps[c->step].read(c, answer);
    request_from(c, c->asked->next);
}

static void request_from(struct extender_chain *c, const struct json *from)
{
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    c->asked = extender_next(from, steps[c->step].verb, c->class);
    if (!c->asked && c->step == FILTER)
        c->asked = first_for(c, ++c->step, c->class);
    struct json *body = json_new(&a, JSON_OBJECT);
    json_set(&a, body, "Pod", object_json(c->pod, &a));
    bool more = c->asked && steps[c->step].write(c, &a, body);
    bool whole = !a.failed && !c->advice.arena.failed;
    if (more && whole)
        c->call = extender_call(c->extenders, c->asked, steps[c->step].verb, body, on_response, c);
    if (c->call)
        return;
    *(c->step == PREEMPT ? &c->advice.victims : &c->advice.nodes) = SCHED_ANSWERED;
    c->done(c->ctx, whole && !more ? NULL : "out of memory for the extenders");
}

void extender_chain_run(struct extender_chain *c)
{
    c->step = c->advice.victims == SCHED_ASKING ? PREEMPT : FILTER;
    request_from(c, json_first(c->extenders->list));
}

struct sched_advice *extender_chain_begin(struct extender_chain *c, struct object *pod,
                                          struct sched_class *class)
{
    bool nodes = first_for(c, FILTER, class) || first_for(c, PRIORITIZE, class);
    bool victims = first_for(c, PREEMPT, class);
    if (!pod || (!nodes && !victims))
        return NULL;
    c->pod = object_ref(pod);
    c->class = sched_class_ref(class);
    c->advice = (struct sched_advice){.nodes = nodes ? SCHED_TO_ASK : SCHED_NO_SAY,
                                      .victims = victims ? SCHED_TO_ASK : SCHED_NO_SAY};
    arena_init(&c->advice.arena, LIMIT_REQUEST_ARENA);
    list_init(&c->advice.opinions);
    return &c->advice;
}

void extender_chain_end(struct extender_chain *c)
{
    if (!c->pod)
        return;
    extender_cancel(c->call);
    object_unref(c->pod);
    sched_class_unref(c->state, c->class);
    map_done(&c->advice.by_node, NULL);
    arena_done(&c->advice.arena);
    c->call = NULL;
    c->pod = NULL;
}
