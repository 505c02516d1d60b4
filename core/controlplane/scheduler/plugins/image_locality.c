/*
 * ImageLocality: nodes that have the pod's images already, the larger the better; an image that few nodes
 * have counts less, so that pods do not all go where it happens to be.
 */
#include "controlplane/scheduler/plugins/plugins.h"

static const int64_t least_bytes = 23 << 20, most_bytes = 1000 << 20; /* most: for each image */

struct wanted {
    size_t count;
    int64_t images; /* of containers and image volumes, also those that no node has */
    const struct sched_image *at[];
};

/* A name without tag means ":latest". */
static const struct sched_image *find(struct sched_part *p, struct str name)
{
    size_t last = name.n;
    while (last && name.p[last - 1] != ':' && name.p[last - 1] != '/')
        last--;
    if (!last || name.p[last - 1] == '/')
        name = arena_join(p->cycle->arena, (struct str[]){name, STR(":latest")}, 2);
    return name.p ? map_get(&p->cycle->state->images, name) : NULL;
}

static void add(struct sched_part *p, struct wanted *w, const struct json *containers)
{
    for (struct json *c = json_first(containers); c; c = c->next) {
        const struct sched_image *g = find(p, json_path_str(c, "image"));
        if (g)
            w->at[w->count++] = g;
    }
}

static enum sched_verdict pre_score(struct sched_part *p, struct sched_node *const *nodes, size_t count)
{
    const struct json *spec = json_get(p->cycle->pod.class->tree, "spec");
    const struct json *containers = json_get(spec, "containers"), *init = json_get(spec, "initContainers");
    const struct json *volumes = json_get(spec, "volumeImages");
    size_t most = json_count(containers) + json_count(init) + json_count(volumes);
    struct wanted *w = arena_zalloc(p->cycle->arena, sizeof *w + most * sizeof w->at[0]);
    (void)nodes, (void)count;
    if (!w)
        return SCHED_SKIP;
    w->images = (int64_t)most;
    add(p, w, containers);
    add(p, w, init);
    for (struct json *v = json_first(volumes); v; v = v->next)
        if ((w->at[w->count] = find(p, json_str(v))))
            w->count++;
    p->data = w;
    return w->count ? SCHED_YES : SCHED_SKIP; /* nobody has any: all the same */
}

static bool has(const struct sched_node *node, const struct sched_image *image)
{
    for (size_t i = 0; i < node->image_count; i++)
        if (node->images[i] == image)
            return true;
    return false;
}

static int64_t score(struct sched_part *p, const struct sched_node *node)
{
    const struct wanted *w = p->data;
    int64_t sum = 0, top = most_bytes * w->images;
    for (size_t i = 0; i < w->count; i++)
        if (has(node, w->at[i]))
            sum += (int64_t)((double)w->at[i]->size_bytes *
                             ((double)w->at[i]->nodes / (double)p->cycle->state->known_count));
    sum = sum < least_bytes ? least_bytes : sum > top ? top : sum;
    return SCHED_SCORE_MAX * (sum - least_bytes) / (top - least_bytes);
}

const struct sched_plugin sched_image_locality = {
    .name = "ImageLocality",
    .weight = 1,
    .pre_score = pre_score,
    .score = score,
};
