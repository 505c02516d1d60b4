/* See devices.h. */
#include "kube/health/devices.h"

enum { IDENTIFIERS = 3, DEVICES_MAX = 256 }; /* as many as a NodeMachine lists */

struct device_class {
    const char *member, *noun;
    const char *identifiers[IDENTIFIERS]; /* the most specific first */
    bool (*is_permanent)(const struct json *device);
};

static bool is_network_disk(const struct json *disk)
{
    const struct str transport = json_path_str(disk, "transport");
    return !transport.n || str_is(transport, "iscsi");
}

static bool is_permanent_disk(const struct json *disk)
{
    return !is_network_disk(disk) && !json_path_bool(disk, "removable", false) &&
           !str_is(json_path_str(disk, "transport"), "usb");
}

static bool is_permanent_nic(const struct json *nic)
{
    const struct str address = json_path_str(nic, "busAddress");
    const bool usb = str_find(address, STR("-")) >= 0; /* 1-2:1.0 */
    return address.n && !str_ends(json_path_str(nic, "driver"), STR("vf")) &&
           (!usb || json_path_bool(nic, "carrier", false));
}

static const struct device_class disks = {
    "disks", "disk", {"wwid", "serial", "sizeBytes"}, is_permanent_disk};
static const struct device_class nics = {
    "interfaces", "NIC", {"busAddress", "mac", "driver"}, is_permanent_nic};

static void record(struct arena *a, struct json *baseline, const struct device_class *class,
                   const struct json *machine)
{
    for (const struct json *d = json_first(json_get(machine, class->member)); d; d = d->next) {
        if (!class->is_permanent(d))
            continue;
        struct json *entry =
            json_append(a, json_array_at(a, baseline, class->member), json_new(a, JSON_OBJECT));
        json_set_str(a, entry, "name", json_path_str(d, "name"));
        for (size_t i = 0; i < IDENTIFIERS; i++) {
            const struct json *value = json_get(d, class->identifiers[i]);
            if (value)
                json_set(a, entry, class->identifiers[i], json_clone(a, value));
        }
    }
}

void health_devices_record(struct arena *a, struct json *baseline, const struct json *node,
                           const struct json *machine)
{
    record(a, baseline, &disks, machine);
    record(a, baseline, &nics, machine);
    /* A volume that a hypervisor attaches looks like a local disk, and leaves with its pod. */
    int64_t attached = json_count(json_path(node, "status.volumesAttached"));
    for (const struct json *d = json_first(json_get(machine, "disks")); d; d = d->next)
        attached -= is_network_disk(d);
    if (attached > 0)
        json_set_i64(a, baseline, "attachedDisks", attached);
    for (const struct json *d = json_first(json_get(machine, "dataDisks")); d; d = d->next)
        if (str_is(json_path_str(d, "phase"), "Ready"))
            json_set_bool(a, json_object_at(a, baseline, "dataDisks"), json_path_cstr(d, "name"),
                          true);
}

/* Marks the first device that is not yet taken and has this member. */
static bool take(const struct device_class *class, const struct json *machine,
                 const struct json *identifier, bool taken[DEVICES_MAX])
{
    size_t at = 0;
    for (const struct json *d = json_first(json_get(machine, class->member)); d && at < DEVICES_MAX;
         d = d->next, at++) {
        const struct json *own = json_get_str(d, identifier->key);
        if (!taken[at] && own && class->is_permanent(d) && json_equal(own, identifier)) {
            taken[at] = true;
            return true;
        }
    }
    return false;
}

static int compare(const struct json *baseline, const struct device_class *class,
                   const struct json *machine, int64_t may_leave, struct err *err)
{
    const struct json *first = json_first(json_get(baseline, class->member));
    bool found[DEVICES_MAX] = {0}, taken[DEVICES_MAX] = {0};
    for (size_t i = 0; i < IDENTIFIERS; i++) {
        size_t at = 0;
        for (const struct json *d = first; d && at < DEVICES_MAX; d = d->next, at++) {
            const struct json *identifier = json_get(d, class->identifiers[i]);
            if (!found[at] && identifier)
                found[at] = take(class, machine, identifier, taken);
        }
    }
    size_t at = 0;
    int64_t missing = 0;
    for (const struct json *d = first; d && at < DEVICES_MAX; d = d->next, at++) {
        const char *label = json_path_cstr(d, class->identifiers[1]);
        if (!found[at] && ++missing > may_leave)
            return err_set(err, E_UNAVAILABLE, "the %s that was %s%s%s%s is missing", class->noun,
                           json_path_cstr(d, "name"), label[0] ? " (" : "", label,
                           label[0] ? ")" : "");
    }
    return 0;
}

int health_devices_compare(const struct json *baseline, const struct json *machine, struct err *err)
{
    /* One that is no longer listed has been removed from the configuration. */
    for (const struct json *d = json_first(json_get(machine, "dataDisks")); d; d = d->next)
        if (!str_is(json_path_str(d, "phase"), "Ready") &&
            json_get_str(json_get(baseline, "dataDisks"), json_path_str(d, "name")))
            return err_set(err, E_UNAVAILABLE, "the data disk %s is %s: %s",
                           json_path_cstr(d, "name"), json_path_cstr(d, "phase"),
                           json_path_cstr(d, "message"));
    const int rc =
        compare(baseline, &disks, machine, json_path_i64(baseline, "attachedDisks", 0), err);
    return rc < 0 ? rc : compare(baseline, &nics, machine, 0, err);
}
