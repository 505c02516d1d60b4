/* See node_zones.h. */
#include "controlplane/controllers/nodes/node_zones.h"

#include "lib/base/map.h"
#include "lib/base/mem.h"

enum {
    TURN_MS = 10 * 1000,       /* one node in ten seconds */
    SLOW_TURN_MS = 100 * 1000, /* of a large zone in trouble; a small one stops */
    LARGE_ZONE = 50,
    TROUBLE_PERCENT = 55,
    TROUBLE_LEAST = 3, /* nodes that are not ready */
    AGAIN_MS = 5 * 1000,
};

struct zone {
    unsigned ready, silent;
    int64_t next_ms; /* of the next turn */
};

struct member {
    struct zone *zone;
    enum node_zones_health health;
};

struct node_zones {
    struct map zones, members; /* by name; zones stay: their number is that of the places there are */
};

int node_zones_new(struct node_zones **ret_zones)
{
    *ret_zones = mem_zalloc(sizeof **ret_zones);
    return *ret_zones ? 0 : -E_NOMEM;
}

void node_zones_free(struct node_zones *z)
{
    if (!z)
        return;
    map_done(&z->members, mem_free);
    map_done(&z->zones, mem_free);
    mem_free(z);
}

static void count(struct member *m, int by)
{
    if (m->zone && m->health == NODE_ZONES_READY)
        m->zone->ready += (unsigned)by;
    else if (m->zone && m->health == NODE_ZONES_SILENT)
        m->zone->silent += (unsigned)by;
}

/* What the map has under this name, made when there is none. */
static void *entry(struct map *map, const char *name, size_t size)
{
    void *e = map_get(map, str_of(name));
    if (e || !(e = mem_zalloc(size)))
        return e;
    if (map_set(map, str_of(name), e, NULL) == 0)
        return e;
    mem_free(e);
    return NULL;
}

int node_zones_set(struct node_zones *z, const char *node, const char *zone, enum node_zones_health health)
{
    struct zone *to = entry(&z->zones, zone, sizeof *to);
    struct member *m = to ? entry(&z->members, node, sizeof *m) : NULL;
    if (!m)
        return -E_NOMEM;
    count(m, -1);
    *m = (struct member){to, health};
    count(m, 1);
    return 0;
}

void node_zones_remove(struct node_zones *z, const char *node)
{
    struct member *m = map_remove(&z->members, str_of(node));
    if (m)
        count(m, -1);
    mem_free(m);
}

bool node_zones_all_silent(const struct node_zones *z)
{
    struct map_iter it;
    struct str key;
    void *value;
    unsigned silent = 0;
    map_iter_init(&z->zones, &it);
    while (map_iter_next(&z->zones, &it, &key, &value)) {
        if (((struct zone *)value)->ready)
            return false;
        silent += ((struct zone *)value)->silent;
    }
    return silent > 0;
}

/* How far turns are apart; 0: there are none. A zone where nobody is ready is evicted at full speed as
 * long as another one lives. */
static int64_t pace(const struct zone *zone)
{
    unsigned all = zone->ready + zone->silent;
    bool trouble = zone->ready && zone->silent >= TROUBLE_LEAST && 100 * zone->silent >= TROUBLE_PERCENT * all;
    if (!trouble)
        return TURN_MS;
    return all > LARGE_ZONE ? SLOW_TURN_MS : 0;
}

bool node_zones_turn(struct node_zones *z, const char *node, int64_t now_ms, int64_t *ret_wait_ms)
{
    struct member *m = map_get(&z->members, str_of(node));
    int64_t apart = m && !node_zones_all_silent(z) ? pace(m->zone) : 0;
    *ret_wait_ms = AGAIN_MS;
    if (!apart)
        return false;
    if (m->zone->next_ms > now_ms + apart) /* the pace has quickened */
        m->zone->next_ms = now_ms + apart;
    if (m->zone->next_ms > now_ms) {
        *ret_wait_ms = m->zone->next_ms - now_ms;
        return false;
    }
    m->zone->next_ms = now_ms + apart;
    return true;
}
