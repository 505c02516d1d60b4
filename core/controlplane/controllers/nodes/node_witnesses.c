/* See node_witnesses.h. */
#include "controlplane/controllers/nodes/node_witnesses.h"

#include "kube/machine_api/silent_nodes.h"
#include "lib/base/mem.h"

struct names {
    struct str at[SILENT_NODES_MAX];
    size_t count;
};

static struct names reported_by(const struct json *lease)
{
    struct names names = {0};
    struct str name;
    struct str list =
        json_str(json_get(json_path(lease, "metadata.annotations"), SILENT_NODES_ANNOTATION));
    while (list.n && names.count < SILENT_NODES_MAX && str_split(&list, ',', &name))
        names.at[names.count++] = name;
    return names;
}

static bool has(const struct names *names, struct str name)
{
    for (size_t i = 0; i < names->count; i++)
        if (str_eq(names->at[i], name))
            return true;
    return false;
}

/* The map's value, which is added as zeros if it is missing. NULL: out of memory. */
static void *entry(struct map *map, struct str key, size_t size)
{
    void *value = map_get(map, key);
    if (value || !(value = mem_zalloc(size)))
        return value;
    if (map_set(map, key, value, NULL) == 0)
        return value;
    mem_free(value);
    return NULL;
}

static int set_time(struct map *map, struct str key, int64_t now_ms)
{
    int64_t *time_ms = map ? entry(map, key, sizeof *time_ms) : NULL;
    if (!time_ms)
        return -E_NOMEM;
    *time_ms = now_ms;
    return 0;
}

static void reports_free(void *reports)
{
    if (reports)
        map_done(reports, mem_free);
    mem_free(reports);
}

static void withdraw(struct node_witnesses *w, struct str node, struct str witness)
{
    struct map *reports = map_get(&w->reports, node);
    if (!reports)
        return;
    mem_free(map_remove(reports, witness));
    if (!reports->count)
        reports_free(map_remove(&w->reports, node));
}

void node_witnesses_done(struct node_witnesses *w)
{
    map_done(&w->renewed, mem_free);
    map_done(&w->reports, reports_free);
}

int node_witnesses_note(struct node_witnesses *w, const struct json *old, const struct json *new,
                        int64_t now_ms, void (*named)(void *ctx, struct str node), void *ctx)
{
    const struct str self = json_path_str(new ?: old, "metadata.name");
    const struct names before = reported_by(old), now = reported_by(new);
    int rc = 0;
    if (!new) {
        mem_free(map_remove(&w->renewed, self));
    } else if (old && !str_eq(json_path_str(old, "spec.renewTime"),
                              json_path_str(new, "spec.renewTime"))) {
        reports_free(map_remove(&w->reports, self));
        rc = set_time(&w->renewed, self, now_ms);
    }
    for (size_t i = 0; i < before.count; i++)
        if (!has(&now, before.at[i]))
            withdraw(w, before.at[i], self);
    for (size_t i = 0; i < now.count; i++) {
        if (!has(&before, now.at[i]) && !str_eq(now.at[i], self) &&
            set_time(entry(&w->reports, now.at[i], sizeof(struct map)), self, now_ms) < 0)
            rc = -E_NOMEM;
        named(ctx, now.at[i]);
    }
    return rc;
}

int64_t node_witnesses_agreed_ms(const struct node_witnesses *w, const char *node, unsigned needed,
                                 int64_t max_age_ms, int64_t now_ms)
{
    const struct map *reports = map_get(&w->reports, str_of(node));
    int64_t longest_ms = -1, second_ms = -1;
    struct map_iter it;
    struct str witness;
    void *since_ms;
    if (!reports)
        return -1;
    for (map_iter_init(reports, &it); map_iter_next(reports, &it, &witness, &since_ms);) {
        const int64_t *renewed_ms = map_get(&w->renewed, witness);
        const int64_t for_ms = now_ms - *(int64_t *)since_ms;
        if (!renewed_ms || now_ms - *renewed_ms > max_age_ms)
            continue;
        if (for_ms > longest_ms) {
            second_ms = longest_ms;
            longest_ms = for_ms;
        } else if (for_ms > second_ms) {
            second_ms = for_ms;
        }
    }
    return needed == 1 ? longest_ms : second_ms;
}
