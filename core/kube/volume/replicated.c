/* See replicated.h. */
#include "kube/volume/replicated.h"

#include "kube/volume/storage.h"
#include "lib/port/data_disk.h"
#include "lib/port/replica.h"

enum { MIB = 1 << 20 };

bool storage_is_replicated(const struct json *volume)
{
    return str_is(storage_annotation(volume, STORAGE_REPLICATED), "true") &&
           str_is(storage_annotation(volume, STORAGE_PROVISIONED_BY), STORAGE_LOCAL);
}

bool storage_class_replicates(const struct json *class)
{
    return str_is(json_path_str(class, "provisioner"), STORAGE_LOCAL) &&
           str_is(json_path_str(class, "parameters." STORAGE_REPLICAS_PARAMETER), "2");
}

struct json *storage_placement(struct arena *a, const struct json *volume)
{
    const struct str text = storage_annotation(volume, STORAGE_PLACEMENT);
    struct json *placement;
    if (!storage_is_replicated(volume) || !text.n ||
        json_parse(a, text, NULL, &placement, NULL) < 0)
        return NULL;
    const int64_t bytes = json_path_i64(placement, "deviceBytes", 0);
    const bool is_valid =
        json_count(json_get(placement, "copies")) == 2 && bytes > 0 && bytes <= INT64_MAX / 2;
    return is_valid ? placement : NULL;
}

int64_t storage_class_bytes(const struct json *class, int64_t size_bytes)
{
    return storage_class_replicates(class)
               ? replicated_copy_bytes(replicated_device_bytes(size_bytes))
               : size_bytes;
}

static bool has_allowed_value(const struct json *expression, const struct json *labels)
{
    const struct json *has = json_get_str(labels, json_path_str(expression, "key"));
    for (const struct json *v = json_first(json_get(expression, "values")); has && v; v = v->next)
        if (str_eq(json_str(v), json_str(has)))
            return true;
    return false;
}

bool storage_class_allows(const struct json *class, const struct json *labels)
{
    const struct json *terms = json_get(class, "allowedTopologies");
    for (const struct json *t = json_first(terms); t; t = t->next) {
        const struct json *x = json_first(json_get(t, "matchLabelExpressions"));
        while (x && has_allowed_value(x, labels))
            x = x->next;
        if (!x)
            return true;
    }
    return !json_count(terms);
}

bool storage_node_replicates(const struct json *node)
{
    const struct str release = storage_annotation(node, REPLICATED_NODE_SUPPORT);
    return release.n &&
           str_eq(release, json_path_str(node, "status.nodeInfo.containerRuntimeVersion"));
}

const char *replicated_path(struct arena *a, struct str name, struct str directory)
{
    const size_t prefix = str_starts(name, STR("pvc-")) ? STR("pvc-").n : 0;
    while (directory.n && directory.p[directory.n - 1] != '/')
        directory.n--;
    const char *path = arena_printf(
        a, STR_FMT REPLICA_MOUNTS "/" STR_FMT "/" DATA_DISK_DIRECTORY_PREFIX STR_FMT "/" STR_FMT,
        STR_ARG(directory), STR_ARG(name), STR_ARG(str_make(name.p + prefix, name.n - prefix)),
        STR_ARG(name));
    return path ? path : "";
}

static int64_t round_up_to_mib(int64_t bytes)
{
    return (bytes + MIB - 1) / MIB * MIB;
}

/* Inode tables take 1/64, and the journal at most 1/128 or 16 MiB. */
int64_t replicated_device_bytes(int64_t size_bytes)
{
    enum { SHARE_OF_EXT4 = 32, FIXED_BYTES = 32 * MIB };
    const int64_t size = size_bytes < INT64_MAX / 4 ? size_bytes : INT64_MAX / 4;
    return round_up_to_mib(size + size / SHARE_OF_EXT4 + FIXED_BYTES);
}

/* The bitmap has one bit for 4 KiB. The rest is for the activity log, the state and extents. */
int64_t replicated_copy_bytes(int64_t device_bytes)
{
    enum { BYTES_PER_BITMAP_BYTE = 32768 };
    return device_bytes + round_up_to_mib(device_bytes / BYTES_PER_BITMAP_BYTE * 2) + 2 * MIB;
}

static const struct json *entry_of(const struct json *list, struct str node)
{
    for (const struct json *entry = json_first(list); entry; entry = entry->next)
        if (str_eq(json_path_str(entry, "node"), node))
            return entry;
    return NULL;
}

const struct json *replicated_copy(const struct json *record, struct str node)
{
    return entry_of(json_path(record, "spec.copies"), node);
}

const struct json *replicated_report(const struct json *record, struct str node)
{
    return entry_of(json_path(record, "status.copies"), node);
}

bool replicated_is_absent(const struct json *report)
{
    return str_is(json_path_str(report, "state"), "Missing") &&
           !json_path_i64(report, "deviceBytes", 0);
}

int64_t replicated_taken_bytes(const struct json *record, struct str node)
{
    const struct str state = json_path_str(replicated_report(record, node), "state");
    if (json_path_str(record, "spec.deletion").n &&
        (str_is(state, "Kept") || str_is(state, "Erased")))
        return 0;
    return replicated_copy_bytes(json_path_i64(record, "spec.deviceBytes", 0));
}

struct str replicated_peer(const struct json *record, struct str node)
{
    const struct json *first = json_first(json_path(record, "spec.copies"));
    for (const struct json *copy = replicated_copy(record, node) ? first : NULL; copy;
         copy = copy->next)
        if (!str_eq(json_path_str(copy, "node"), node))
            return json_path_str(copy, "node");
    return STR("");
}

bool replicated_is_peer(const struct json *record, struct str node, struct str name)
{
    const struct json *copy = replicated_copy(record, replicated_peer(record, node));
    return name.n && (str_eq(name, json_path_str(copy, "node")) ||
                      str_eq(name, json_path_str(copy, "formerNode")));
}

bool replicated_is_current(const struct json *record, struct str node)
{
    const struct json *status = json_get(record, "status");
    if (!node.n || !json_path_str(status, "epochID").n)
        return false;
    if (str_eq(json_path_str(status, "primary"), node))
        return true;
    for (const struct json *n = json_first(json_get(status, "nodes")); n; n = n->next)
        if (str_eq(json_str(n), node))
            return json_path_bool(status, "peerCurrent", false);
    return false;
}

bool replicated_is_kept(const struct json *record)
{
    for (const struct json *r = json_first(json_path(record, "status.copies")); r; r = r->next)
        if (str_is(json_path_str(r, "state"), "Kept"))
            return str_is(json_path_str(record, "spec.deletion"), "Keep");
    return false;
}

/* The record learns of a lost peer only from an epoch, which a volume without a pod may not get.
 * The phase shows it sooner. */
bool replicated_is_last_copy(const struct json *record, struct str node)
{
    const struct str peer = replicated_peer(record, node);
    const struct json *report = replicated_report(record, peer);
    if (!replicated_copy(record, node) || json_path_bool(record, "spec.new", false))
        return false;
    if (!replicated_is_current(record, peer) || !json_path_bool(report, "candidate", false))
        return true;
    return replicated_is_current(record, node) &&
           !str_is(json_path_str(record, "status.phase"), REPLICATED_HEALTHY);
}
