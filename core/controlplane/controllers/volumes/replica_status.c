/* replica_policy_describe. The report of a node that is not ready is stale. */
#include "controlplane/controllers/volumes/replica_policy.h"
#include "kube/volume/replicated.h"
#include "lib/base/str_buffer.h"

enum { MIB = 1 << 20, SENTENCE_BYTES = 1024 };

struct writer {
    struct arena *a;
    const struct replica_facts *f;
    const struct replica_node *first, *second;
    const struct replica_verdict *v;
    struct replica_status status;
};

static void say(struct writer *w, const char *format, ...) PRINTF_LIKE(2, 3);

/* Appends a sentence. */
static void say(struct writer *w, const char *format, ...)
{
    char text[SENTENCE_BYTES];
    va_list ap;
    va_start(ap, format);
    str_shorten_vformat(text, sizeof text, format, ap);
    va_end(ap);
    const char *before = w->status.message;
    w->status.message =
        before ? arena_printf(w->a, "%s%s%s", before, before[0] ? " " : "", text) : NULL;
}

static bool works(const struct replica_node *n)
{
    return n->ready && n->report.state != REPLICA_UNAVAILABLE;
}

/* Returns whether there is any. */
static bool say_trouble(struct writer *w, const struct replica_node *n)
{
    const char *message = json_path_cstr(n->entry, "message");
    if (!n->exists)
        say(w, "Node %s was deleted.", n->name);
    else if (!n->ready)
        say(w, "Node %s is not ready.", n->name);
    else if (message[0])
        say(w, "The copy on node %s does not work: %s.", n->name, message);
    else if (!works(n))
        say(w, "The disk of the copy on node %s has failed.", n->name);
    return !works(n) || message[0];
}

static void say_blocker(struct writer *w)
{
    const struct replica_pod *pod = w->v->blocker;
    say(w, "The volume stays on node %s until pod %s is evicted or deleted, because %s.",
        w->first->name, pod->name, pod->waits ? pod->waits : pod->tied);
}

static void say_unconnected(struct writer *w)
{
    say(w, "Nodes %s (%s) and %s (%s) cannot connect: allow TCP port %lld between them.",
        w->first->name, json_path_cstr(w->first->entry, "address"), w->second->name,
        json_path_cstr(w->second->entry, "address"),
        (long long)json_path_i64(w->f->record, "spec.port", 0));
}

static void say_promote(struct writer *w, const char *condition, const struct replica_node *n)
{
    const struct json *record = w->f->record;
    if (!w->f->has_volume) /* the command finds the record through it */
        return;
    if (w->f->has_claim)
        say(w, "%s `keelson volume promote %s -n %s", condition,
            json_path_cstr(record, "spec.claim.name"),
            json_path_cstr(record, "spec.claim.namespace"));
    else
        say(w, "%s `keelson volume promote pv/%s", condition,
            json_path_cstr(record, "metadata.name"));
    say(w, "--node %s` continues with the copy on %s. The writes that it lacks are then lost.",
        n->name, n->name);
}

static void describe_deleted(struct writer *w)
{
    const bool keeps = str_is(json_path_str(w->f->record, "spec.deletion"), "Keep");
    for (const struct replica_node *n = w->first; n <= w->second; n++) {
        if (n->report.state == REPLICA_KEPT)
            say(w, "Node %s keeps the data, for `keelson volume undelete`.", n->name);
        else if (n->exists && n->report.state != REPLICA_ERASED && say_trouble(w, n))
            say(w,
                "Its copy is removed when it works again. If the node is lost, delete its Node.");
        else if (n->exists && n->report.state != REPLICA_ERASED)
            say(w, "Node %s has yet to remove its copy.", n->name);
    }
    if (keeps && w->f->has_primary && !w->first->exists && w->second->exists &&
        w->first->report.state != REPLICA_KEPT && w->first->report.state != REPLICA_ERASED)
        say(w,
            "It waits for node %s, which was deleted. To erase the copy, set spec.deletion to "
            "Erase.",
            w->first->name);
}

/* Neither copy is known to be current and usable. */
static void describe_lacking(struct writer *w)
{
    const bool first_lacks = !works(w->first) || replicated_is_absent(w->first->entry);
    const bool second_lacks = !works(w->second) || replicated_is_absent(w->second->entry);
    const struct replica_node *lacking = first_lacks ? w->first : w->second;
    const struct replica_node *other = first_lacks ? w->second : w->first;
    for (const struct replica_node *n = w->first; n <= w->second; n++)
        if (!say_trouble(w, n) && replicated_is_absent(n->entry))
            say(w, "Node %s has no usable copy.", n->name);
    if (first_lacks && second_lacks) {
        say(w, "Start or repair them.");
        if (w->f->has_claim)
            say(w, "If both copies are lost, delete the Node of one that will not return, and run "
                   "`keelson volume restore`. If they are lost and there is no backup, delete the "
                   "claim and its pods, and create it again.");
        else if (w->f->has_volume)
            say(w,
                "No claim uses this volume. If both copies are lost, delete the PersistentVolume "
                "%s.",
                json_path_cstr(w->f->record, "metadata.name"));
    } else if (first_lacks || second_lacks) {
        if (first_lacks && w->f->has_primary && !other->is_current)
            say(w, "The copy on node %s is outdated.", other->name);
        else
            say(w, "Node %s alone cannot prove that its copy is current.", other->name);
        say(w, "%s node %s.", lacking->ready ? "Repair" : "Start", lacking->name);
        say_promote(w, "If its copy is lost for good,", other);
    } else if (w->v->unconnected) {
        say_unconnected(w);
        say_promote(w, "If the copies have diverged, choose one:", w->first);
    } else {
        say(w, "Nodes %s and %s are comparing their copies.", w->first->name, w->second->name);
        w->status.is_passing = !w->status.message || !json_path_str(w->first->entry, "message").n;
    }
}

static void describe_waiting(struct writer *w)
{
    const struct replica_node *second = w->second;
    if (!w->f->has_primary || !second->is_current || !works(second) || !second->report.candidate) {
        describe_lacking(w);
        return;
    }
    w->status.is_passing = !say_trouble(w, w->first);
    if (w->v->blocker)
        say_blocker(w);
    else if (w->f->cloning)
        say(w, "It has the source of this clone.");
    else
        say(w, "Node %s has a current copy, and is taking over.", second->name);
}

static void say_progress(struct writer *w)
{
    const int64_t total = json_path_i64(w->f->record, "spec.deviceBytes", MIB);
    int64_t left = json_path_i64(w->first->entry, "outOfSyncBytes", 0);
    if (left <= 0)
        left = json_path_i64(w->second->entry, "outOfSyncBytes", 0);
    left = left < 0 ? 0 : left > total ? total : left;
    w->status.is_passing = !left;
    say(w, "The copy on node %s is being repaired: %d%% is current, %lld MiB are left.",
        w->second->name, (int)((double)(total - left) * 100 / (double)total),
        (long long)((left + MIB - 1) / MIB));
    w->status.is_progress = true;
}

static void describe_degraded(struct writer *w, const char *no_peer)
{
    const struct replica_node *first = w->first, *second = w->second;
    const bool first_has_trouble = say_trouble(w, first);
    if (say_trouble(w, second)) {
        if (no_peer)
            say(w, "Its copy cannot be rebuilt: %s.", no_peer);
        else if (second->exists && !works(second))
            say(w, "%s it, or delete its Node to have the copy rebuilt on another.",
                second->ready ? "Repair" : "Start");
    } else if (w->v->blocker) {
        say(w, "The copies have lost their connection.");
        say_blocker(w);
    } else if (w->v->unconnected) {
        say_unconnected(w);
    } else if (first->report.state == REPLICA_SYNCING || second->report.state == REPLICA_SYNCING) {
        say_progress(w);
    } else if (second->is_current) {
        say(w, "The copies on nodes %s and %s are not connected.", first->name, second->name);
    } else {
        say(w, "Node %s is the primary, and the copy on node %s is not current yet.", first->name,
            second->name);
        w->status.is_passing = !first_has_trouble;
    }
}

static bool serves(const struct writer *w)
{
    const struct replica_node *n = w->first;
    if (!w->f->has_primary || !works(n))
        return false;
    if (json_path_str(n->entry, "message").n && !json_path_bool(n->entry, "mounted", false))
        return false;
    return n->report.promoted || n->report.candidate || !n->report.state;
}

static bool is_healthy(const struct writer *w)
{
    return w->second->is_current && w->second->ready && !w->f->key_missing &&
           w->first->report.state == REPLICA_IN_SYNC && w->second->report.state == REPLICA_IN_SYNC;
}

static const char *describe(struct writer *w, const char *no_peer)
{
    if (json_path_str(w->f->record, "spec.deletion").n) {
        describe_deleted(w);
        w->status.is_passing = true;
        return REPLICATED_DELETED;
    }
    if (json_path_bool(w->f->record, "spec.new", false)) {
        w->status.is_passing = !say_trouble(w, w->first);
        w->status.is_passing &= !say_trouble(w, w->second);
        if (w->status.is_passing)
            say(w, "Node %s is creating the volume.", w->first->name);
        return REPLICATED_PROVISIONING;
    }
    if (!serves(w)) {
        if (w->f->has_primary && works(w->first) && w->first->report.promoted)
            say_trouble(w, w->first);
        else
            describe_waiting(w);
        return REPLICATED_WAITING;
    }
    if (is_healthy(w)) {
        say(w, "Node %s is the primary, and node %s has a current copy.", w->first->name,
            w->second->name);
        return REPLICATED_HEALTHY;
    }
    if (!w->f->key_missing || w->second->report.state != REPLICA_IN_SYNC)
        describe_degraded(w, no_peer);
    return REPLICATED_DEGRADED;
}

struct replica_status replica_policy_describe(struct arena *a, const struct replica_facts *f,
                                              const struct replica_verdict *v, const char *no_peer)
{
    struct writer w = {a, f, &f->nodes[0], &f->nodes[1], v, {.message = ""}};
    const struct json *spec = json_get(f->record, "spec");
    w.status.phase = describe(&w, no_peer);
    if (json_path_str(spec, "deletion").n)
        return w.status;
    if (f->key_missing) {
        say(&w,
            "Its key is missing, so it cannot be mounted again: restore the "
            "Secret " REPLICATED_SECRET_NAMESPACE "/" REPLICATED_SECRET_PREFIX
            "%s from a backup, or export its data before it moves.",
            json_path_cstr(f->record, "metadata.name"));
        w.status.is_passing = false;
    }
    if (!f->has_volume && !json_path_bool(spec, "new", false))
        say(&w, "It has no PersistentVolume, and its copies are retained. To erase them, set "
                "spec.deletion to Erase.");
    return w.status;
}
