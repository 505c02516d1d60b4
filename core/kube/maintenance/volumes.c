/* What it does to replicated volumes if a node goes down, or is erased. See maintenance.h. */
#include "kube/maintenance/maintenance.h"
#include "kube/volume/replicated.h"

enum { NAMES_MAX = 3 };

void maintenance_add_volume(struct maintenance *m, const struct json *record)
{
    struct arena *a = m->arena;
    const struct json *spec = json_get(record, "spec");
    if (json_path_bool(spec, "new", false) || json_path_str(spec, "deletion").n)
        return;
    const char *volume = arena_strdup(a, json_path_cstr(record, "metadata.name"));
    const char *claim = arena_printf(a, "%s/%s", json_path_cstr(spec, "claim.namespace"),
                                     json_path_cstr(spec, "claim.name"));
    for (const struct json *c = json_first(json_get(spec, "copies")); c; c = c->next) {
        const struct str node = json_path_str(c, "node");
        const struct str peer = replicated_peer(record, node);
        const struct maintenance_copy copy = {
            .next = m->copies,
            .volume = volume,
            .claim = claim,
            .node = arena_str(a, node).p,
            .peer = arena_str(a, peer).p,
            .disk_id = arena_strdup(a, json_path_cstr(c, "diskID")),
            .last = replicated_is_last_copy(record, node),
            .repairs_peer =
                str_is(json_path_str(replicated_report(record, peer), "state"), "Syncing")};
        struct maintenance_copy *stored = arena_alloc(a, sizeof *stored);
        if (a->failed)
            return;
        *stored = copy;
        m->copies = stored;
    }
}

bool maintenance_is_last_copy(const struct maintenance *m, const struct maintenance_copy *c)
{
    const bool peer_is_reset = maintenance_find(m, c->peer)->causes.down & MAINTENANCE_RESET;
    return c->last || peer_is_reset || !m->has_node(m->ctx, c->peer);
}

/* ---- messages ---- */

struct names {
    const char *text;
    unsigned count;
};

static void add_name(const struct maintenance *m, struct names *n, const struct maintenance_copy *c)
{
    if (n->count++ < NAMES_MAX)
        n->text = maintenance_message(m, "%s%s%s (%s)", n->count > 1 ? n->text : "",
                                      n->count > 1 ? ", " : "", c->volume, c->claim);
}

/* NULL without names. */
static const char *describe(const struct maintenance *m, const char *before, const struct names *n,
                            const char *after)
{
    const char *more =
        n->count > NAMES_MAX ? maintenance_message(m, " and %u more", n->count - NAMES_MAX) : "";
    return n->count ? maintenance_message(m, "%s the replicated volume%s %s%s%s", before,
                                          n->count > 1 ? "s" : "", n->text, more, after)
                    : NULL;
}

#define HAS_LAST_COPY "it has the last current copy of"

const char *maintenance_last_copies(const struct maintenance *m, const char *node)
{
    struct names last = {0};
    for (const struct maintenance_copy *c = m->copies; c; c = c->next)
        if (cstr_eq(c->node, node) && maintenance_is_last_copy(m, c))
            add_name(m, &last, c);
    return describe(m, HAS_LAST_COPY, &last, "");
}

static const char *consequence_of(const struct maintenance *m, enum maintenance_cause cause)
{
    if (cause & (MAINTENANCE_REBOOT | MAINTENANCE_SHUTDOWN))
        return ": no pod can use that data while the node is down";
    if (cause != MAINTENANCE_UPGRADE || m->skips_drain)
        return ": waiting until the other copy is current";
    return ": waiting until the other copy is current. If `keelson health` shows that it cannot be "
           "repaired, set spec.drain.skip, which stops the pods with their node";
}

const char *maintenance_check_volumes(const struct maintenance *m,
                                      struct maintenance_request request)
{
    struct names last = {0}, shared = {0}, all = {0};
    const bool waits = !(request.cause & (MAINTENANCE_REBOOT | MAINTENANCE_SHUTDOWN));
    const bool accepts_outage = request.cause == MAINTENANCE_UPGRADE && m->skips_drain;
    for (const struct maintenance_copy *c = m->copies; c; c = c->next) {
        if (!cstr_eq(c->node, request.node))
            continue;
        const struct maintenance_causes peer = maintenance_find(m, c->peer)->causes;
        add_name(m, &all, c);
        if (maintenance_is_last_copy(m, c) && (!accepts_outage || c->repairs_peer))
            add_name(m, &last, c);
        if (peer.down || (peer.held && !request.drained))
            add_name(m, &shared, c);
    }
    if (last.count)
        return describe(m, HAS_LAST_COPY, &last, consequence_of(m, request.cause));
    if (shared.count)
        return describe(m, "the other copy of", &shared, " is on a node that is out of service");
    if (waits || !maintenance_stops_api(m, request.node))
        return NULL;
    return describe(m, "without quorum, writes to", &all,
                    " can pause until this node has started again");
}

static bool is_named(const struct json *names, const char *volume)
{
    const struct json *name = json_first(names);
    while (name && !str_is(json_str(name), volume))
        name = name->next;
    return name != NULL;
}

bool maintenance_erases(const struct maintenance *m, const struct maintenance_erasure *e,
                        const struct maintenance_copy *c)
{
    return cstr_eq(c->disk_id, e->disk_id) && (!e->node || cstr_eq(c->node, e->node)) &&
           maintenance_is_last_copy(m, c) && !is_named(e->named, c->volume);
}

const char *maintenance_check_erasure(const struct maintenance *m,
                                      const struct maintenance_erasure *e)
{
    struct names lost = {0};
    for (const struct maintenance_copy *c = m->copies; c; c = c->next)
        if (maintenance_erases(m, e, c))
            add_name(m, &lost, c);
    return describe(m, HAS_LAST_COPY, &lost, "");
}
