/* See attachment_guard.h. */
#include "controlplane/api/kinds/storage/attachment_guard.h"

#include "controlplane/api/object.h"
#include "controlplane/api/server.h"
#include "controlplane/api/status.h"
#include "kube/volume/attachment.h"
#include "kube/volume/storage.h"
#include "lib/port/crypto.h"

#define CONTROLLER "system:serviceaccount:kube-system:attachdetach-controller"

static bool exclusive(const struct json *attachment)
{
    return str_is(storage_annotation(attachment, ATTACHMENT_EXCLUSIVE), "true");
}

static struct str lock_key(struct write *w, const struct json *attachment)
{
    uint8_t digest[SHA256_BYTES];
    char hex[2 * SHA256_BYTES + 1];
    sha256_of(storage_annotation(attachment, ATTACHMENT_VOLUME), digest);
    hex_encode(hex, digest, sizeof digest);
    return str_of(arena_printf(w->a, "/alloc/attachments/%s", hex));
}

/* The value of a key, or NULL. The write fails and is decided again if it changes meanwhile. */
static const struct store_value *read_guarded(struct write *w, struct str key)
{
    const struct store_value *v = key.p ? store_get(w->api->store, key) : NULL;
    write_compare(w, key, v ? v->mod_revision : 0);
    return v;
}

static int refuse(struct write *w, const char *why)
{
    return w->a->failed ? fail_memory(w->r) : fail_conflict(w->r, w->resource, w->name, why);
}

int attachment_guard_commit(struct write *w)
{
    if (!w->is_create || !exclusive(w->object))
        return 0;
    struct str key = lock_key(w, w->object);
    const struct store_value *lock = read_guarded(w, key);
    struct str holder = lock ? store_value_bytes(lock) : STR("");
    if (lock && read_guarded(w, object_key(w->a, w->resource, STR(""), holder)))
        return refuse(w, arena_printf(w->a, "the volume is exclusively attached by " STR_FMT,
                                      STR_ARG(holder)));
    write_put(w, key, w->name);
    return w->a->failed ? fail_memory(w->r) : 0;
}

/* Administrators may delete any attachment, as upstream. */
int attachment_guard_delete(struct write *w)
{
    if (!cstr_eq(w->r->user.name, CONTROLLER))
        return 0;
    struct str volume = storage_annotation(w->old, ATTACHMENT_VOLUME);
    struct str name = json_path_str(w->old, "spec.nodeName");
    read_guarded(w, object_key_of(w->a, "", "nodes", STR(""), name));
    const struct json *node = object_load(w->api, w->a, "", "nodes", STR(""), name, NULL);
    if (attachment_node_lists(node, volume))
        return refuse(w, "the volume is in the node's status.volumesAttached");
    if (attachment_node_uses(node, volume) && attachment_node_ready(node) &&
        !attachment_node_out_of_service(node))
        return refuse(w, "the volume is in use on a healthy node");
    return w->a->failed ? fail_memory(w->r) : 0;
}

/* While the attachment exists, no other one can take its key. */
void attachment_guard_release(struct write *w)
{
    struct str key = lock_key(w, w->old);
    const struct store_value *lock = key.p ? store_get(w->api->store, key) : NULL;
    if (lock && str_eq(store_value_bytes(lock), w->name))
        write_remove(w, key);
}
