/* See image_gc.h. */
#include "node/kubelet/resources/image_gc.h"

#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "lib/port/image_store.h"
#include "node/kubelet/containers/container.h"
#include "node/kubelet/context.h"
#include "node/kubelet/pod.h"
#include "node/kubelet/status/events.h"
#include "node/kubelet/status/register.h"
#include "node/kubelet/volumes/deleted.h"

enum { PERIOD_MS = 5 * 60 * 1000, MIN_AGE_MS = 2 * 60 * 1000 };

struct known_image {
    int64_t used_ms; /* the kubelet's start, if not since */
    int64_t size_bytes;
    bool candidate; /* of the round under way */
    char id[];
};

struct image_gc {
    struct node *node;
    int64_t high_percent, low_percent;
    int64_t max_age_ms; /* 0: none */
    struct map images;  /* id -> struct known_image */
    int64_t started_ms, next_ms;
    bool busy, had_turn;
    int64_t wanted_bytes, freed_bytes, unused_since_ms; /* of the round; INT64_MAX bytes: all */
    struct known_image *removing;
    char held[IMAGE_DIGEST_TEXT];
};

int image_gc_new(struct node *n, const struct json *settings, struct image_gc **ret_gc)
{
    struct image_gc *g = mem_zalloc(sizeof *g);
    if (!g)
        return -E_NOMEM;
    g->node = n;
    g->high_percent = json_path_i64(settings, "high_threshold_percent", IMAGE_GC_HIGH_PERCENT);
    g->low_percent = json_path_i64(settings, "low_threshold_percent", IMAGE_GC_LOW_PERCENT);
    g->max_age_ms = 1000 * json_path_i64(n->o.settings, "images.maximum_gc_age_seconds", 0);
    g->started_ms = loop_now_ms(n->loop);
    g->next_ms = g->started_ms + MIN_AGE_MS;
    *ret_gc = g;
    return 0;
}

void image_gc_free(struct image_gc *g)
{
    if (g)
        map_done(&g->images, mem_free);
    mem_free(g);
}

static struct known_image *known(struct image_gc *g, const char *id)
{
    struct known_image *k = map_get(&g->images, str_of(id));
    size_t size = strlen(id) + 1;
    if (k)
        return k;
    k = mem_zalloc(sizeof *k + size);
    if (!k || map_set(&g->images, str_of(id), k, NULL) < 0) {
        mem_free(k);
        return NULL;
    }
    k->used_ms = g->started_ms;
    memcpy(k->id, id, size);
    return k;
}

void image_gc_used(struct image_gc *g, const char *image_id)
{
    struct known_image *k = image_id ? known(g, image_id) : NULL;
    if (!k)
        return;
    k->used_ms = loop_now_ms(g->node->loop);
    k->candidate = false;
}

/* The candidates of a round that is under way may have names again, so it starts over. */
void image_gc_loaded(struct image_gc *g, const struct runtime_image *image)
{
    struct map_iter it;
    void *value;
    if (!image->pinned)
        image_gc_used(g, image->id);
    if (!g->busy)
        return;
    for (map_iter_init(&g->images, &it); map_iter_next(&g->images, &it, NULL, &value);)
        ((struct known_image *)value)->candidate = false;
    g->next_ms = 0;
}

void node_hold_image(struct node *n, const char *image_id)
{
    STR_MUST_COPY(n->image_gc->held, sizeof n->image_gc->held, str_of(image_id ? image_id : ""));
    node_images_refresh(n->images);
}

/* ---- a round ---- */

static struct known_image *oldest(const struct image_gc *g)
{
    struct known_image *found = NULL;
    struct map_iter it;
    void *value;
    for (map_iter_init(&g->images, &it); map_iter_next(&g->images, &it, NULL, &value);) {
        struct known_image *k = value;
        if (k->candidate && !cstr_eq(k->id, g->held) && (!found || k->used_ms < found->used_ms))
            found = k;
    }
    return found;
}

static bool is_too_old(const struct image_gc *g, const struct known_image *k)
{
    return g->max_age_ms && loop_now_ms(g->node->loop) - k->used_ms > g->max_age_ms;
}

static void remove_next(struct image_gc *g);

static void removed(void *ctx, const struct runtime_result *r)
{
    struct image_gc *g = ctx;
    if (r->rc == 0) {
        log_info("image %s was unused and has been garbage collected", g->removing->id);
        g->freed_bytes += g->removing->size_bytes;
        mem_free(map_remove(&g->images, str_of(g->removing->id)));
    } else if (r->rc == -E_CONFLICT) {
        image_gc_used(g, g->removing->id); /* as a volume */
    } else if (r->rc == -E_BUSY) {
        g->next_ms = 0; /* when the pull that is under way is over */
    }
    remove_next(g);
}

static void remove_next(struct image_gc *g)
{
    struct runtime *rt = g->node->runtime;
    g->removing = oldest(g);
    if (g->removing && (g->freed_bytes < g->wanted_bytes || is_too_old(g, g->removing))) {
        g->removing->candidate = false;
        rt->ops->image_remove(rt->self, g->removing->id, removed, g);
        return;
    }
    g->busy = false;
    if (g->freed_bytes)
        node_images_refresh(g->node->images);
    if (g->freed_bytes < g->wanted_bytes && g->wanted_bytes != INT64_MAX && g->next_ms)
        events_node(
            g->node, "Warning", "FreeDiskSpaceFailed",
            "The disk is more than %lld%% full, and unused images do not bring it down to %lld%%",
            (long long)g->high_percent, (long long)g->low_percent);
}

static void on_image(void *ctx, const struct runtime_result *r, const struct runtime_image *image)
{
    struct image_gc *g = ctx;
    struct known_image *k = r->rc == 0 && image ? known(g, image->id) : NULL;
    if (!k)
        return;
    k->size_bytes = image->size_bytes;
    k->candidate = !image->pinned && k->used_ms <= g->unused_since_ms;
}

static void on_listed(void *ctx, const struct runtime_result *r)
{
    struct image_gc *g = ctx;
    const struct map *pods = &g->node->pods;
    struct map_iter it;
    void *value;
    if (r->rc < 0) {
        g->busy = false;
        return;
    }
    for (map_iter_init(pods, &it); map_iter_next(pods, &it, NULL, &value);) {
        const struct pod *p = value;
        for (size_t i = 0; !p->discard && i < p->container_count; i++)
            image_gc_used(g, p->containers[i]->image_id);
    }
    remove_next(g);
}

static void begin(struct image_gc *g, int64_t wanted_bytes, int64_t min_age_ms)
{
    struct runtime *rt = g->node->runtime;
    int64_t now_ms = loop_now_ms(g->node->loop);
    if (g->busy)
        return;
    g->busy = true;
    g->wanted_bytes = wanted_bytes;
    g->freed_bytes = 0;
    g->unused_since_ms = now_ms - min_age_ms;
    g->next_ms = now_ms + PERIOD_MS;
    rt->ops->image_list(rt->self, on_image, on_listed, g);
}

void image_gc_sync(struct image_gc *g, const struct machine_usage *u)
{
    const int64_t percent = u->disk_bytes / 100;
    const int64_t used = u->disk_bytes - u->disk_available_bytes -
                         deleted_volumes_bytes(g->node->deleted_volumes, g->node->o.volumes_dir);
    g->had_turn = false;
    const bool full = g->high_percent < 100 && used > g->high_percent * percent;
    if ((full || g->max_age_ms) && loop_now_ms(g->node->loop) >= g->next_ms)
        begin(g, full ? used - g->low_percent * percent : 0, MIN_AGE_MS);
}

bool image_gc_all(struct image_gc *g)
{
    g->had_turn = !g->had_turn;
    if (g->had_turn)
        begin(g, INT64_MAX, 0);
    return g->had_turn;
}
