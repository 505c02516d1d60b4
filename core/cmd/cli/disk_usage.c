/* `keelson disk usage`, and `keelson image list` and `remove`. */
#include "cmd/cli/commands.h"
#include "cmd/cli/repair.h"
#include "kube/schema/printers/printers.h"
#include "kube/volume/deleted_volumes.h"
#include "kube/volume/replicated.h"
#include "kube/volume/storage.h"
#include "kube/volume/volume_path.h"
#include "lib/codec/time.h"
#include "lib/port/data_disk.h"
#include "lib/port/deleted_volume.h"
#include "lib/port/repair.h"
#include "lib/port/replaced_volume.h"
#include "lib/port/volume_copy_call.h"

enum { SHORT_ID_DIGITS = 12 };

static int largest_first(const void *a, const void *b)
{
    const int64_t x = json_path_i64(*(const struct json *const *)a, "usedBytes", 0),
                  y = json_path_i64(*(const struct json *const *)b, "usedBytes", 0);
    return (x < y) - (x > y);
}

static const char *size_of(struct arena *a, const struct json *row, const char *key)
{
    char text[TERMINAL_SIZE_TEXT];
    return arena_strdup(a, terminal_size((uint64_t)json_path_i64(row, key, 0), text));
}

static const char *count_of(struct arena *a, const struct json *row, const char *key)
{
    return json_get(row, key) ? arena_printf(a, "%lld", (long long)json_path_i64(row, key, 0))
                              : "-";
}

static const char *short_id(struct arena *a, const struct json *image)
{
    const char *digits = strchr(json_path_cstr(image, "id"), ':');
    return arena_printf(a, "%.*s", SHORT_ID_DIGITS, digits ? digits + 1 : "");
}

static const char *names_of(struct arena *a, const struct json *image)
{
    const char *text = "";
    for (const struct json *n = json_first(json_get(image, "names")); n && text; n = n->next)
        text = arena_printf(a, "%s%s%s", text, text[0] ? " " : "", json_cstr(n));
    return text && text[0] ? text : "-";
}

/* ---- disk usage ---- */

struct owners { /* arrays of objects; NULL if the user may not list them */
    const struct json *volumes, *pods, *records;
    const struct json *all_volumes; /* only in place of the records */
    struct str node;
    const struct json *deleted; /* kube/volume/deleted_volumes.h */
    struct str directory;       /* of the volumes on the system disk */
    int64_t now_ms;
};

static const char *claim_in(struct arena *a, const struct json *reference)
{
    return arena_printf(a, "%s/%s", json_path_cstr(reference, "namespace"),
                        json_path_cstr(reference, "name"));
}

static const struct json *named_like(const struct json *items, struct str path)
{
    const char *slash = memrchr(path.p, '/', path.n);
    const struct str name =
        slash ? str_make(slash + 1, (size_t)(path.p + path.n - slash - 1)) : path;
    const struct json *item = json_first(items);
    while (item && !str_eq(json_path_str(item, "metadata.name"), name))
        item = item->next;
    return item;
}

/* NULL: the directory is not that of a replicated volume. */
static const char *claim_of_copy(struct arena *a, const struct owners *o, struct str path)
{
    const struct json *record = named_like(o->records, path);
    const struct json *volume = named_like(o->all_volumes, path);
    const struct json *copy = replicated_copy(record, o->node);
    if (copy && str_eq(json_path_str(copy, "diskID"), data_disk_id_of_volume(path)))
        return claim_in(a, json_path(record, "spec.claim"));
    if (record)
        return "(an orphaned copy)";
    return storage_is_replicated(volume) ? claim_in(a, json_path(volume, "spec.claimRef")) : NULL;
}

static const char *claim_of(struct arena *a, const struct owners *o, struct str path)
{
    if (str_ends(path, STR(REPAIR_IMPORT_SUFFIX)))
        return "(an import)";
    if (str_find(path, STR(VOLUME_COPY_INFIX)) >= 0)
        return "(a copy)";
    if (str_find(path, STR(REPLACED_VOLUME_INFIX)) >= 0)
        path.n = (size_t)str_find(path, STR(REPLACED_VOLUME_INFIX));
    for (const struct json *v = json_first(o->volumes); v; v = v->next)
        if (str_is(path, storage_volume_path(a, v, o->directory)))
            return str_is(json_path_str(v, "status.phase"), "Bound")
                       ? claim_in(a, json_path(v, "spec.claimRef"))
                       : "(no claim)";
    const char *claim = claim_of_copy(a, o, path);
    if (claim)
        return claim;
    return o->volumes ? "(no PersistentVolume)" : "-";
}

static const char *former_claim_of(struct arena *a, const struct owners *o, struct str path)
{
    const size_t suffix = strlen(DELETED_VOLUME_SUFFIX);
    const struct json *record =
        json_get_str(o->deleted, str_make(path.p, path.n > suffix ? path.n - suffix : 0));
    char age[16];
    if (!json_get(record, "claim"))
        return "-";
    printers_age(age, o->now_ms - time_text_ms(json_path_str(record, "deleted"), o->now_ms));
    return arena_printf(a, "%s/%s (%s ago)", json_path_cstr(record, "namespace"),
                        json_path_cstr(record, "claim"), age);
}

/* The directories of a pod and of its logs end with its UID. */
static const char *pod_of(struct arena *a, const struct owners *o, struct str path)
{
    for (const struct json *p = json_first(o->pods); p; p = p->next)
        if (str_ends(path, json_path_str(p, "metadata.uid")))
            return arena_printf(a, "%s/%s", json_path_cstr(p, "metadata.namespace"),
                                json_path_cstr(p, "metadata.name"));
    return "-";
}

static const char *name_of(struct arena *a, const struct owners *o, const struct json *row)
{
    const char *kind = json_path_cstr(row, "kind");
    const struct str path = json_path_str(row, "path");
    if (cstr_eq(kind, "image"))
        return names_of(a, row);
    if (cstr_eq(kind, "pod") || cstr_eq(kind, "log"))
        return pod_of(a, o, path);
    if (cstr_eq(kind, "volume") || cstr_eq(kind, "replaced"))
        return claim_of(a, o, path);
    return cstr_eq(kind, "deleted") ? former_claim_of(a, o, path) : "-";
}

static void add_name(void *ctx, struct arena *a, struct json *item)
{
    const char *name = name_of(a, ctx, item);
    json_set_cstr(a, item, "name", cstr_eq(name, "-") ? "" : name);
}

static int print_usage(void *ctx, struct arena *a, const struct json *const *rows, size_t count,
                       struct err *err)
{
    struct terminal_table disks, users;
    terminal_table_init(&disks, a, "DISK", "SIZE", "USED", "AVAILABLE", "INODES", "FREE INODES",
                        NULL);
    terminal_table_init(&users, a, "KIND", "USED", "INODES", "NAME", "PATH OR ID", NULL);
    for (size_t i = 0; i < count; i++) {
        const struct json *row = rows[i];
        const char *kind = json_path_cstr(row, "kind");
        const struct str path = json_path_str(row, "path");
        if (cstr_eq(kind, "filesystem"))
            terminal_table_add(&disks, path.p, size_of(a, row, "capacityBytes"),
                               size_of(a, row, "usedBytes"), size_of(a, row, "availableBytes"),
                               count_of(a, row, "inodes"), count_of(a, row, "inodesFree"), NULL);
        else
            terminal_table_add(&users, kind, size_of(a, row, "usedBytes"),
                               count_of(a, row, "inodes"), name_of(a, ctx, row),
                               cstr_eq(kind, "image") ? short_id(a, row) : path.p, NULL);
    }
    const int rc = terminal_table_print(&disks, err);
    putchar('\n');
    return rc < 0 ? rc : terminal_table_print(&users, err);
}

static const struct json *list_if_allowed(struct session *s, const char *path)
{
    struct json *list;
    struct err ignored = {0};
    return session_get(s, path, &list, &ignored) == 0 ? json_get(list, "items") : NULL;
}

int disk_usage_main(const struct args *a)
{
    const char *node = a->words[0];
    struct session s;
    struct err err = {0};
    session_init(&s, a);
    int rc = session_open(&s, &err);
    if (rc < 0)
        return session_finish(&s, rc, &err);
    struct owners o = {.node = str_of(node)};
    struct json *object;
    if (session_get(&s, session_path(&s, "/api/v1/nodes/", node, ""), &object, &(struct err){0}) ==
        0) {
        o.deleted = storage_deleted_volumes(s.arena, object);
        o.directory = storage_annotation(object, STORAGE_LOCAL_PATH);
    }
    o.now_ms = s.server_time_ms;
    o.volumes = list_if_allowed(
        &s, session_path(&s, "/api/v1/persistentvolumes?labelSelector=" STORAGE_LOCAL_NODE "%3D",
                         node, ""));
    o.records = list_if_allowed(&s, REPLICATED_VOLUMES_PATH);
    if (s.status == 403)
        o.all_volumes = list_if_allowed(&s, "/api/v1/persistentvolumes");
    o.pods = list_if_allowed(
        &s, session_path(&s, "/api/v1/pods?fieldSelector=spec.nodeName%3D", node, ""));
    rc = repair_print(&s, node, repair_path(&s, node, "diskusage", NULL),
                      &(struct repair_table){largest_first, print_usage, &o, add_name}, &err);
    return session_finish(&s, rc, &err);
}

/* ---- images ---- */

static int print_images(void *ctx, struct arena *a, const struct json *const *rows, size_t count,
                        struct err *err)
{
    struct terminal_table t;
    (void)ctx;
    terminal_table_init(&t, a, "ID", "SIZE", "SOURCE", "NAMES", NULL);
    for (size_t i = 0; i < count; i++)
        terminal_table_add(&t, short_id(a, rows[i]), size_of(a, rows[i], "usedBytes"),
                           json_path_bool(rows[i], "loaded", false) ? "archive"
                           : json_count(json_get(rows[i], "names")) ? "registry"
                                                                    : "-",
                           names_of(a, rows[i]), NULL);
    return terminal_table_print(&t, err);
}

int image_list_main(const struct args *a)
{
    const char *node = a->words[0];
    struct session s;
    struct err err = {0};
    session_init(&s, a);
    int rc = session_open(&s, &err);
    if (rc == 0)
        rc = repair_print(&s, node, repair_path(&s, node, "listimages", NULL),
                          &(struct repair_table){largest_first, print_images, NULL, NULL}, &err);
    return session_finish(&s, rc, &err);
}

int image_remove_main(const struct args *a)
{
    const char *const *words = a->words;
    struct session s;
    struct err err = {0};
    session_init(&s, a);
    const char *const parameters[] = {"image", words[1], NULL};
    int rc = session_open(&s, &err);
    if (rc == 0)
        rc = repair_send(
            &s, words[0],
            (struct session_request){.path = repair_path(&s, words[0], "removeimage", parameters)},
            &err);
    if (rc == 0)
        terminal_line(stdout, "Removed %s on %s.", words[1], words[0]);
    return session_finish(&s, rc, &err);
}
