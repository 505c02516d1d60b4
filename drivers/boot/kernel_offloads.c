/* kernel.offloads. See kernel_settings.h. */
#include <net/if.h>

#include "drivers/boot/kernel_settings_int.h"
#include "drivers/boot/sysfs.h"
#include "kernel-glue/boot/offloads.h"
#include "lib/base/str_buffer.h"

struct request {
    uint64_t mask, bits;
};

/* Bonds, bridges and VLANs take the MAC address of a NIC, but have no device. */
static bool names_interface(struct arena *a, struct str key, const char *interface)
{
    if (str_is(key, interface))
        return true;
    const char *dir = arena_printf(a, "/sys/class/net/%s", interface);
    return dir && str_eq_nocase(key, str_of(sysfs_text(a, dir, "address"))) &&
           sysfs_text(a, dir, "device/uevent")[0];
}

static struct request find_wanted(struct kernel_update *u, const char *interface,
                                  const struct json *features)
{
    struct request r = {0};
    for (const struct json *f = json_first(features); f; f = f->next) {
        struct err why = {0};
        uint64_t bits = 0;
        if (offloads_find(interface, f->key.p, &bits, &why) < 0)
            kernel_update_fail(u, "kernel.offloads: %s: %s", interface, why.text);
        r.mask |= bits;
        r.bits = json_bool(f, false) ? r.bits | bits : r.bits & ~bits;
    }
    return r;
}

/* A short name stands for several features, of which a driver may have only some. */
static void verify(struct kernel_update *u, const char *interface, const struct json *features,
                   uint64_t requested)
{
    struct offloads now;
    uint64_t bits;
    if (offloads_get(interface, &now, NULL) < 0)
        return;
    for (const struct json *f = json_first(features); f; f = f->next) {
        const bool on = json_bool(f, false);
        if (offloads_find(interface, f->key.p, &bits, NULL) < 0)
            continue;
        bits &= on ? requested : ~requested; /* a later entry may override a part */
        if (bits && on != ((now.active & bits) != 0))
            kernel_update_fail(u, "kernel.offloads: the driver of %s keeps %s %s", interface,
                               f->key.p, on ? "off" : "on");
    }
}

static int change(struct kernel_update *u, const struct if_nameindex *interface,
                  const struct json *features, struct err *err)
{
    struct json *previous = json_object_at(u->arena, u->previous, "offloads");
    struct offloads now;
    char index[16];
    STR_MUST_FORMAT(index, sizeof index, "%u", interface->if_index);
    struct json *entry = json_get(previous, index);
    if (!features && !json_path_i64(entry, "mask", 0))
        return 0;
    int rc = offloads_get(interface->if_name, &now, err);
    if (rc < 0)
        return rc;
    const struct request wanted = find_wanted(u, interface->if_name, features);
    const uint64_t recorded = (uint64_t)json_path_i64(entry, "mask", 0);
    const uint64_t original =
        ((uint64_t)json_path_i64(entry, "bits", 0) & recorded) | (now.requested & ~recorded);
    const uint64_t target = (wanted.bits & wanted.mask) | (original & ~wanted.mask);
    const uint64_t differing = (target ^ now.requested) & now.changeable;
    entry = json_object_at(u->arena, previous, index);
    json_set_i64(u->arena, entry, "bits", (int64_t)original);
    json_set_i64(u->arena, entry, "mask", (int64_t)(recorded | wanted.mask));
    if (differing && kernel_update_save(u))
        rc = offloads_request(interface->if_name, differing, target, err);
    if (rc < 0)
        return rc;
    json_set_i64(u->arena, entry, "mask", (int64_t)wanted.mask);
    verify(u, interface->if_name, features, wanted.bits);
    return 0;
}

void kernel_update_offloads(struct kernel_update *u)
{
    const struct json *all = json_get(u->wanted, "offloads");
    struct json *found = json_new(u->arena, JSON_OBJECT);
    struct if_nameindex *list = if_nameindex();
    for (const struct if_nameindex *i = list; i && i->if_name; i++) {
        struct json *features = NULL;
        struct err why = {0};
        for (const struct json *entry = json_first(all); entry; entry = entry->next) {
            if (!names_interface(u->arena, entry->key, i->if_name))
                continue;
            json_set_bool(u->arena, found, entry->key.p, true);
            features = features ? features : json_new(u->arena, JSON_OBJECT);
            for (const struct json *f = json_first(entry); f; f = f->next)
                json_set_bool(u->arena, features, f->key.p, json_bool(f, false));
        }
        if (change(u, i, features, &why) < 0)
            kernel_update_fail(u, "kernel.offloads: %s: %s", i->if_name, why.text);
    }
    if (list)
        if_freenameindex(list);
    for (const struct json *entry = json_first(all); entry; entry = entry->next)
        if (!json_get_str(found, entry->key))
            kernel_update_fail(u, "kernel.offloads: this node has no interface %s", entry->key.p);
}
