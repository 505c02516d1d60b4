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
        const struct maintenance_erasure erasure = {NULL, json_path_cstr(d, "id"), wipe->named};
        if (!erasure.disk_id[0] ||
            !str_eq(json_path_str(d, "wipeCode"), json_path_str(wipe->disk, "wipe")))
            continue;
        const char *why = maintenance_check_erasure(wipe->state, &erasure);
        if (why)
            field_forbidden(
                &w->errors, FIELD(FIELD(FIELD(NULL, DATA_DISKS), wipe->disk->key.p), "wipe"),
                maintenance_message(wipe->state,
                                    "%s. To erase the disk anyway, list each such volume in the "
                                    "annotation " ERASE_VOLUMES ", with commas between them",
                                    why));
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
        if (!json_path_str(d, "wipe").n)
            continue;
        if (!state.arena)
            state = machine_lock_state(w);
        struct wipe wipe = {w, &state, d, named};
        if (state.copies && node_configuration_each_stored(w->api, MACHINE_GROUP, "nodemachines",
                                                           check_machine, &wipe) < 0)
            w->a->failed = true;
    }
}
