/* Writes a route set as text: packed (kube/machine_api/route_set.h) if that saves much and all
 * nodes can read it, and otherwise in full. */
#include "controlplane/controllers/ingress/routing.h"
#include "lib/base/limits.h"

enum { PACKED_FROM_BYTES = 4096 };

static const char *const site_lists[] = {"sites", "scopedSites"};

/* Empty: it is too large. */
static struct str bounded_text(struct job *j, const struct json *set, size_t max_bytes)
{
    struct buf text CLEANUP_BUF = {0};
    buf_init(&text, LIMIT_RECONCILE_ARENA);
    json_write(&text, set);
    j->a->failed |= text.failed;
    return text.failed || buf_len(&text) > max_bytes ? STR("") : arena_str(j->a, buf_str(&text));
}

static size_t count_sites(const struct json *routes)
{
    size_t count = 0;
    JSON_EACH (route, routes)
        for (size_t i = 0; i < 2; i++)
            count += json_count(json_get(route, site_lists[i]));
    return count;
}

/* Adds each site of the routes once. */
static void add_sites(struct job *j, struct json *to, const struct json *routes, const char *list)
{
    struct map seen = {0};
    struct buf text CLEANUP_BUF = {0};
    const struct json *previous = NULL;
    buf_init(&text, LIMIT_BODY_BYTES);
    JSON_EACH (route, routes) {
        const struct json *sites = json_get(route, list);
        JSON_EACH (site, json_first(sites) == previous ? NULL : sites) {
            buf_consume(&text, buf_len(&text));
            json_write(&text, site);
            if (!map_has(&seen, buf_str(&text)))
                json_append(j->a, json_array_at(j->a, to, list), json_alias(j->a, site));
            j->a->failed |= text.failed || map_set(&seen, buf_str(&text), NULL, NULL) < 0;
        }
        previous = json_first(sites);
    }
    map_done(&seen, NULL);
}

static struct json *packed_set(struct job *j, struct json *packed)
{
    const struct json *routes = json_get(j->set, "routes");
    struct json *set = json_alias_members(j->a, j->set);
    json_remove(set, "routes");
    json_remove(set, "backendTLS");
    struct json *closed = closed_route_for_host(j, set);
    json_set_bool(j->a, closed, "anyDepth", j->kind != KIND_INGRESS);
    for (size_t i = 0; i < 2; i++)
        add_sites(j, closed, routes, site_lists[i]);
    json_set(j->a, set, "packed", packed);
    return set;
}

struct str job_set_text(struct job *j, size_t max_bytes)
{
    struct json *body = json_new(j->a, JSON_OBJECT);
    uint32_t min_bytes;
    json_set(j->a, body, "routes", json_alias(j->a, json_get(j->set, "routes")));
    json_set(j->a, body, "backendTLS", json_alias(j->a, json_get(j->set, "backendTLS")));
    struct json *packed = json_pack(j->a, body, &min_bytes);
    if (!packed || count_sites(json_get(body, "routes")) > ROUTE_SET_SITES)
        return STR("");
    const struct str small =
        min_bytes < PACKED_FROM_BYTES ? STR("") : bounded_text(j, packed_set(j, packed), max_bytes);
    if (small.n && small.n < min_bytes / 2 && nodes_are_upgraded(j))
        return small;
    const struct str full = min_bytes > max_bytes ? STR("") : bounded_text(j, j->set, max_bytes);
    return !full.n && small.n && nodes_are_upgraded(j) ? small : full;
}
