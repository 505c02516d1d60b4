/* See topology_hints.h. */
#include "controlplane/controllers/services/topology_hints.h"

#include "controlplane/controllers/ctl_int.h"
#include "lib/codec/condition.h"
#include "lib/codec/quantity.h"

enum { LOAD_MAX_PERCENT = 120, CPU_MAX_MILLI = 100 * 1000 * 1000 /* products stay in range */ };

struct place { /* of a node */
    struct zone *zone;
    int64_t cpu_milli;
    bool unknown;
};

void zones_done(struct zones *z)
{
    for (struct zone *zone = z->first, *next; zone; zone = next) {
        next = zone->next;
        mem_free(zone);
    }
    map_done(&z->nodes, mem_free);
}

/* ---- nodes ---- */

static struct zone *zone_named(struct zones *z, const char *name)
{
    struct zone **at = &z->first;
    while (*at && strcmp((*at)->name, name) < 0)
        at = &(*at)->next;
    if (*at && cstr_eq((*at)->name, name))
        return *at;
    struct zone *zone = name[0] ? mem_zalloc(sizeof *zone + strlen(name) + 1) : NULL;
    if (zone) {
        memcpy(zone->name, name, strlen(name) + 1);
        zone->next = *at;
        *at = zone;
    }
    return zone;
}

static struct place place_of(struct zones *z, const struct json *node)
{
    const struct json *labels = json_path(node, "metadata.labels");
    struct place p = {
        .zone = zone_named(z, json_cstr(json_get(labels, "topology.kubernetes.io/zone")))};
    if (!condition_is_true(node, "Ready") ||
        json_get(labels, "node-role.kubernetes.io/control-plane") ||
        json_get(labels, "node-role.kubernetes.io/master"))
        return p;
    const int64_t cpu_milli = quantity_text_milli(json_path_str(node, "status.allocatable.cpu"));
    p.unknown = !p.zone || cpu_milli <= 0 || cpu_milli > CPU_MAX_MILLI;
    p.cpu_milli = p.unknown ? 0 : cpu_milli;
    return p;
}

unsigned zones_note(struct zones *z, const char *name, const struct json *node)
{
    struct place *kept = map_get(&z->nodes, str_of(name));
    if (!kept &&
        (!(kept = mem_zalloc(sizeof *kept)) || map_set(&z->nodes, str_of(name), kept, NULL) < 0)) {
        mem_free(kept); /* its endpoints have no zone until its next change */
        return 0;
    }
    const struct place was = *kept, now = *kept = place_of(z, node);
    if (was.zone)
        was.zone->cpu_milli -= was.cpu_milli;
    if (now.zone)
        now.zone->cpu_milli += now.cpu_milli;
    z->unknown = z->unknown + now.unknown - was.unknown;
    if (!node)
        mem_free(map_remove(&z->nodes, str_of(name)));
    if (was.zone != now.zone)
        return ZONES_MOVED | ZONES_RESIZED;
    return was.cpu_milli != now.cpu_milli || was.unknown != now.unknown ? ZONES_RESIZED : 0;
}

struct zone *zones_of_node(const struct zones *z, const char *name)
{
    const struct place *p = map_get(&z->nodes, str_of(name));
    return p ? p->zone : NULL;
}

/* ---- shares ---- */

struct totals {
    int64_t cpu_milli, endpoints, zones;
};

void zones_begin(struct zones *z)
{
    for (struct zone *zone = z->first; zone; zone = zone->next)
        zone->endpoints = 0;
}

/* What its share lacks of its due, in endpoints times the CPUs of all zones. */
static int64_t deficit_of(const struct zone *zone, const struct totals *all)
{
    return all->endpoints * zone->cpu_milli - zone->share * all->cpu_milli;
}

/* Who lacks a whole endpoint comes first, then who has one at hand. */
static struct zone *most_underserved(const struct zones *z, const struct totals *all)
{
    struct zone *best = NULL;
    int64_t most = 0;
    for (struct zone *zone = z->first; zone; zone = zone->next) {
        const int64_t lack = deficit_of(zone, all);
        const int64_t need =
            lack + (lack >= all->cpu_milli || zone->share < zone->endpoints ? all->cpu_milli : 0);
        if (zone->cpu_milli && (!best || need > most))
            best = zone, most = need;
    }
    return best;
}

const char *zones_share(struct zones *z)
{
    struct totals all = {0};
    for (const struct zone *zone = z->first; zone; zone = zone->next) {
        all.cpu_milli += zone->cpu_milli;
        all.endpoints += zone->endpoints;
        all.zones += zone->cpu_milli > 0;
    }
    if (z->unknown || !all.cpu_milli)
        return "Insufficient Node information: allocatable CPU or zone not specified on one or "
               "more nodes";
    if (all.zones < 2)
        return "Nodes only ready in one zone";
    if (all.endpoints < all.zones)
        return "Insufficient number of endpoints";
    int64_t left = all.endpoints;
    const int64_t bearable = all.cpu_milli * LOAD_MAX_PERCENT;
    for (struct zone *zone = z->first; zone; zone = zone->next) {
        zone->share = (all.endpoints * zone->cpu_milli * 100 + bearable - 1) / bearable;
        left -= zone->share;
    }
    if (left < 0)
        return "Unable to allocate minimum required endpoints to each zone without exceeding "
               "overload threshold";
    for (struct zone *zone; left > 0 && (zone = most_underserved(z, &all)); left--)
        zone->share++;
    return NULL;
}

struct zone *zones_assign(struct zones *z, struct zone *home)
{
    for (struct zone *zone = z->first; zone && home->endpoints > home->share; zone = zone->next)
        if (zone->endpoints < zone->share) {
            zone->endpoints++;
            home->endpoints--;
            return zone;
        }
    return home;
}
