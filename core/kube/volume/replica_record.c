/* See replica_record.h. IDs and generations are 16 hex digits. */
#include "kube/volume/replica_record.h"

#include <stdlib.h>

#include "kube/volume/replicated.h"

static const char *const state_names[REPLICA_STATES] = {
    [REPLICA_UNREPORTED] = "",
    [REPLICA_UNAVAILABLE] = "Unavailable",
    [REPLICA_MISSING] = "Missing",
    [REPLICA_WAITING] = "Waiting",
    [REPLICA_DISCONNECTED] = "Disconnected",
    [REPLICA_SYNCING] = "Syncing",
    [REPLICA_IN_SYNC] = "InSync",
    [REPLICA_KEPT] = "Kept",
    [REPLICA_ERASED] = "Erased",
};

const char *replica_state_name(enum replica_state state)
{
    return state_names[state];
}

/* ---- reading ---- */

static uint64_t read_number(const struct json *object, const char *key)
{
    const int64_t value = json_i64(json_get(object, key), 0);
    return value > 0 ? (uint64_t)value : 0;
}

static uint64_t read_id(const struct json *object, const char *key)
{
    return strtoull(json_cstr(json_get(object, key)), NULL, 16);
}

static enum replica_side read_side(const struct json *name, struct str node)
{
    if (!json_str(name).n)
        return REPLICA_NEITHER;
    return str_eq(json_str(name), node) ? REPLICA_SELF : REPLICA_PEER;
}

static struct replica_report read_report(const struct json *entry)
{
    struct replica_report report = {.candidate = json_path_bool(entry, "candidate", false),
                                    .promoted = json_path_bool(entry, "promoted", false),
                                    .leaving = json_path_bool(entry, "leaving", false),
                                    .epoch = read_number(entry, "epoch"),
                                    .id = read_id(entry, "epochID"),
                                    .generation = read_id(entry, "generation")};
    for (enum replica_state state = 0; state < REPLICA_STATES; state++)
        if (str_is(json_path_str(entry, "state"), state_names[state]))
            report.state = state;
    return report;
}

static bool has_same_pair(const struct json *object)
{
    const struct json *nodes = json_path(object, "status.nodes");
    for (const struct json *node = json_first(nodes); node; node = node->next)
        if (!replicated_copy(object, json_str(node)))
            return false;
    return json_count(nodes) == json_count(json_path(object, "spec.copies"));
}

/* A restored spec can be smaller than a copy, which DRBD would not connect to a smaller one. */
static uint64_t largest_size(const struct json *object)
{
    uint64_t bytes = read_number(json_get(object, "spec"), "deviceBytes");
    for (const struct json *c = json_first(json_path(object, "status.copies")); c; c = c->next)
        if (read_number(c, "deviceBytes") > bytes)
            bytes = read_number(c, "deviceBytes");
    return bytes;
}

static enum replica_deletion read_deletion(struct str text)
{
    if (str_is(text, "Erase"))
        return REPLICA_DELETE_ERASE;
    return text.n ? REPLICA_DELETE_KEEP : REPLICA_NOT_DELETED;
}

struct replica_record replica_record_read(const struct json *object, struct str node)
{
    const struct json *spec = json_get(object, "spec"), *status = json_get(object, "status");
    const struct json *promote = json_get(spec, "promote");
    const uint64_t id = read_id(status, "epochID"), epoch = read_number(status, "epoch");
    return (struct replica_record){
        .epoch = epoch,
        .id = id,
        .rebuild_epoch = read_number(status, "rebuildEpoch"),
        .primary = read_side(json_get(status, "primary"), node),
        .peer_current = json_path_bool(status, "peerCurrent", false),
        .forced = json_path_bool(status, "forced", false),
        .self = read_report(replicated_report(object, node)),
        .peer = read_report(replicated_report(object, replicated_peer(object, node))),
        .wanted = read_side(json_get(spec, "primary"), node),
        .takeover = json_path_bool(spec, "takeover", false),
        .resized = id && largest_size(object) > read_number(status, "deviceBytes"),
        .other_pair = id && !has_same_pair(object),
        .is_new = json_path_bool(spec, "new", false),
        .promote =
            str_eq(json_path_str(promote, "node"), node) && read_number(promote, "epoch") == epoch,
        .deletion = read_deletion(json_path_str(spec, "deletion"))};
}

/* ---- writing: a zero value is left out ---- */

static void put(struct arena *a, struct json *object, const char *key, struct json *value)
{
    if (value)
        json_set(a, object, key, value);
    else
        json_remove(object, key);
}

static struct json *flag(struct arena *a, bool value)
{
    return value ? json_new_bool(a, true) : NULL;
}

static struct json *number(struct arena *a, uint64_t value)
{
    return value ? json_new_i64(a, (int64_t)value) : NULL;
}

static struct json *id_text(struct arena *a, uint64_t id)
{
    const char *text = id ? arena_printf(a, "%016llx", (unsigned long long)id) : NULL;
    return text ? json_new_cstr(a, text) : NULL;
}

static struct json *write_report(struct arena *a, const struct json *object, struct str node,
                                 const struct replica_report *report)
{
    const struct json *old = replicated_report(object, node);
    struct json *entry = old && report->state ? json_clone(a, old) : json_new(a, JSON_OBJECT);
    json_set_str(a, entry, "node", node);
    put(a, entry, "state", report->state ? json_new_cstr(a, state_names[report->state]) : NULL);
    put(a, entry, "candidate", flag(a, report->candidate));
    put(a, entry, "promoted", flag(a, report->promoted));
    put(a, entry, "leaving", flag(a, report->leaving));
    put(a, entry, "epoch", number(a, report->epoch));
    put(a, entry, "epochID", id_text(a, report->id));
    put(a, entry, "generation", id_text(a, report->generation));
    return entry;
}

static void write_pair_and_size(struct arena *a, struct json *object, struct json *status)
{
    struct json *nodes = json_new(a, JSON_ARRAY);
    for (const struct json *c = json_first(json_path(object, "spec.copies")); c; c = c->next)
        json_append(a, nodes, json_new_str(a, json_path_str(c, "node")));
    json_set(a, status, "nodes", nodes);
    put(a, status, "deviceBytes", number(a, largest_size(object)));
}

struct json *replica_record_write(struct arena *a, struct json *object, struct str node,
                                  const struct replica_decision *d)
{
    const struct replica_record *r = &d->next;
    struct json *status = json_object_at(a, object, "status"), *own = NULL;
    struct json *reports = json_new(a, JSON_ARRAY);
    for (const struct json *c = json_first(json_path(object, "spec.copies")); c; c = c->next) {
        const struct str name = json_path_str(c, "node");
        const bool is_own = str_eq(name, node);
        struct json *entry = write_report(a, object, name, is_own ? &r->self : &r->peer);
        json_append(a, reports, entry);
        own = is_own ? entry : own;
    }
    if (!status)
        return NULL;
    if (d->change == REPLICA_CHANGE_CLAIM || d->change == REPLICA_CHANGE_MEET)
        write_pair_and_size(a, object, status);
    json_set(a, status, "copies", reports);
    put(a, status, "epoch", number(a, r->epoch));
    put(a, status, "epochID", id_text(a, r->id));
    put(a, status, "rebuildEpoch", number(a, r->rebuild_epoch));
    put(a, status, "peerCurrent", flag(a, r->peer_current));
    put(a, status, "forced", flag(a, r->forced));
    if (r->primary != REPLICA_PEER)
        put(a, status, "primary", r->primary == REPLICA_SELF ? json_new_str(a, node) : NULL);
    return own;
}

void replica_object_forget(struct json *object)
{
    static const char *const of_spec[] = {"new", "promote", "takeover"};
    static const char *const of_status[] = {"copies",  "epochID", "forced",
                                            "message", "nodes",   "peerCurrent",
                                            "phase",   "primary", "rebuildEpoch"};
    for (size_t i = 0; i < sizeof of_spec / sizeof *of_spec; i++)
        json_remove(json_get(object, "spec"), of_spec[i]);
    for (size_t i = 0; i < sizeof of_status / sizeof *of_status; i++)
        json_remove(json_get(object, "status"), of_status[i]);
}
