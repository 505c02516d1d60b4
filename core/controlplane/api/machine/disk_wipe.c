/* Keeps a NodeConfiguration from wiping a replicated volume. See node_configuration.h. */
#include "controlplane/api/machine/lock.h"
#include "controlplane/api/machine/machine.h"
#include "controlplane/api/machine/node_configuration.h"
#include "kube/volume/storage.h"
#include "lib/codec/json_lazy.h"

#define DATA_DISKS    "spec.config.storage.data_disks"
#define ERASE_VOLUMES "machine.keelson.dev/erase-volumes"

struct wipe {
    struct write *w;
    const struct maintenance *state;
    const struct json *disk, *named;
};

/* status: of a data disk or a member, with its code for `key` in `field`. */
static void check_code(const struct wipe *wipe, const char *key, const struct json *status,
                       const char *field, const char *disk_id)
{
    const struct maintenance_erasure erasure = {NULL, disk_id, wipe->named};
    const struct str code = json_path_str(wipe->disk, key);
    const char *why = disk_id[0] && code.n && str_eq(code, json_path_str(status, field))
                          ? maintenance_check_erasure(wipe->state, &erasure)
                          : NULL;
    if (why)
        field_forbidden(
            &wipe->w->errors, FIELD(FIELD(FIELD(NULL, DATA_DISKS), wipe->disk->key.p), key),
            maintenance_message(wipe->state,
                                "%s. To %s anyway, list each such volume in the "
                                "annotation " ERASE_VOLUMES ", with commas between them",
                                why,
                                cstr_eq(key, "use_half") ? "use this half and lose that copy"
                                                         : "erase the disk"));
}

/* A code stands for one disk of one machine, to which the disk may have been moved. */
static bool check_machine(void *ctx, struct store_value *v)
{
    const struct wipe *wipe = ctx;
    struct write *w = wipe->w;
    CLEANUP_ARENA struct arena a;
    struct json *machine = NULL;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    w->a->failed |= json_parse_lazily(&a, store_value_text(v, &a), &machine) < 0;
    for (const struct json *d = json_first(json_path(machine, "status.dataDisks")); d;
         d = d->next) {
        const char *id = json_path_cstr(d, "id");
        check_code(wipe, "wipe", d, "wipeCode", id);
        for (const struct json *m = json_first(json_path(d, "mirror.members")); m; m = m->next) {
            check_code(wipe, "use_half", m, "useCode", id);
            check_code(wipe, "mirror_wipe", m, "wipeCode", json_path_cstr(m, "id"));
        }
    }
    w->a->failed |= a.failed;
    return !w->a->failed;
}

void node_configuration_check_wipes(struct write *w)
{
    struct maintenance state = {0};
    struct json *named = json_new(w->a, JSON_ARRAY);
    for (struct str rest = storage_annotation(w->object, ERASE_VOLUMES), name;
         str_split(&rest, ',', &name);)
        json_append(w->a, named, json_new_str(w->a, str_trim(name)));
    for (const struct json *d = json_first(json_path(w->object, DATA_DISKS)); d; d = d->next) {
        if (!json_path_str(d, "wipe").n && !json_path_str(d, "mirror_wipe").n &&
            !json_path_str(d, "use_half").n)
            continue;
        if (!state.arena)
            state = machine_lock_state(w);
        struct wipe wipe = {w, &state, d, named};
        if (state.copies && node_configuration_each_stored(w->api, MACHINE_GROUP, "nodemachines",
                                                           check_machine, &wipe) < 0)
            w->a->failed = true;
    }
}
