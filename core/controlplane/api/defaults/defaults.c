/* See controlplane/api/default_objects.h. */
#include "controlplane/api/default_objects.h"

#include "controlplane/api/server.h"

void defaults_add(struct defaults *d, const struct default_object *o)
{
    struct default_object *copy = arena_alloc(d->arena, sizeof *copy);
    if (!copy)
        return;
    *copy = *o;
    *(d->last ? &d->last->next : &d->first) = copy;
    d->last = copy;
}

bool defaults_any_stored(struct defaults *d, const char *group, const char *resource)
{
    const char *from = arena_printf(d->arena, "/%s/%s/", group, resource);
    const char *to = arena_printf(d->arena, "/%s/%s0", group, resource);
    struct store_snapshot *snap;
    if (!from || !to || store_snapshot_take(d->api->store, &snap) < 0) {
        d->arena->failed = true;
        return false;
    }
    const bool any = store_snapshot_count(snap, str_of(from), str_of(to)) > 0;
    store_snapshot_release(snap);
    return any;
}
