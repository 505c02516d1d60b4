/* See attachment.h. */
#include "kube/volume/attachment.h"

#include "lib/codec/condition.h"
#include "lib/port/crypto.h"

const char *attachment_volume_name(struct arena *a, struct str driver, struct str handle)
{
    return arena_printf(a, ATTACHMENT_VOLUME_PREFIX STR_FMT "^" STR_FMT, STR_ARG(driver),
                        STR_ARG(handle));
}

const char *attachment_name(struct arena *a, struct str driver, struct str handle, struct str node)
{
    struct sha256 hash;
    uint8_t digest[SHA256_BYTES];
    char hex[2 * SHA256_BYTES + 1];
    sha256_init(&hash);
    sha256_update(&hash, handle.p, handle.n);
    sha256_update(&hash, driver.p, driver.n);
    sha256_update(&hash, node.p, node.n);
    sha256_final(&hash, digest);
    hex_encode(hex, digest, sizeof digest);
    return arena_printf(a, "csi-%s", hex);
}

bool attachment_required(const struct json *driver)
{
    return json_path_bool(driver, "spec.attachRequired", true);
}

bool attachment_exclusive(const struct json *volume)
{
    const struct json *modes = json_path(volume, "spec.accessModes");
    for (const struct json *m = json_first(modes); m; m = m->next)
        if (str_is(json_str(m), "ReadWriteMany") || str_is(json_str(m), "ReadOnlyMany"))
            return false;
    return true;
}

/* The first object in an array whose member has the value, or NULL. */
static const struct json *find(const struct json *array, const char *member, struct str value)
{
    const struct json *e = json_first(array);
    while (e && !str_eq(json_str(json_get(e, member)), value))
        e = e->next;
    return e;
}

bool attachment_node_ready(const struct json *node)
{
    return condition_is_true(node, "Ready");
}

bool attachment_node_out_of_service(const struct json *node)
{
    return find(json_path(node, "spec.taints"), "key", STR(ATTACHMENT_OUT_OF_SERVICE));
}

bool attachment_node_lists(const struct json *node, struct str volume_name)
{
    return find(json_path(node, "status.volumesAttached"), "name", volume_name);
}

bool attachment_node_uses(const struct json *node, struct str volume_name)
{
    const struct json *e = json_first(json_path(node, "status.volumesInUse"));
    while (e && !str_eq(json_str(e), volume_name))
        e = e->next;
    return e;
}

int64_t attachment_list_delay_ms(size_t volume_count)
{
    return (int64_t)(volume_count / 2);
}
