/* The status of ResourceClaims: allocation, who it is reserved for, what drivers say. See device.h. */
#include "controlplane/api/auth/claim_authorization.h"
#include "controlplane/api/kinds/devices/device.h"
#include "controlplane/api/kinds/kinds.h"
#include "controlplane/api/kinds/network/cidr.h"
#include "controlplane/api/kinds/node_selector_values.h"
#include "controlplane/api/kinds/storage/volume_source.h"
#include "controlplane/api/kinds/unique.h"
#include "controlplane/api/local.h"
#include "lib/codec/names.h"

enum {
    RESERVED_MOST = 256,
    CONDITIONS_MOST = 8,
    IPS_MOST = 16,
    INTERFACE_BYTES = 256,
    HARDWARE_BYTES = 128,
};

/* ---- devices ---- */

static bool same_device(const struct json *a, const struct json *b)
{
    static const char *const parts[] = {"driver", "pool", "device", "shareID"};
    for (size_t i = 0; i < 4; i++)
        if (!str_eq(json_path_str(a, parts[i]), json_path_str(b, parts[i])))
            return false;
    return true;
}

/* Longer lists of results are refused anyway. */
static bool allocated(const struct json *status, const struct json *device)
{
    const struct json *r = json_first(json_path(status, "allocation.devices.results"));
    for (int i = 0; r && i < DEVICES_LIST_MOST; r = r->next, i++)
        if (same_device(r, device))
            return true;
    return false;
}

/* "driver/pool/device", and the share behind it */
static const char *device_name(struct arena *a, const struct json *d)
{
    const char *share = json_path_cstr(d, "shareID");
    const char *text = arena_printf(a, "%s/%s/%s%s%s", json_path_cstr(d, "driver"),
                                    json_path_cstr(d, "pool"), json_path_cstr(d, "device"),
                                    share[0] ? "/" : "", share);
    return text ? text : "";
}

static void check_address(struct field_errors *e, const struct field *f, const struct json *text,
                          const void *ctx)
{
    struct net_prefix c;
    (void)ctx;
    if (net_prefix_parse(json_str(text), &c) < 0) {
        field_invalid(e, f, text,
                      "must be a valid address in CIDR form, (e.g. 10.9.8.7/24 or 2001:db8::1/64)");
        return;
    }
    const char *canonical =
        arena_printf(e->arena, "%s/%u", ip_canonical(e->arena, &c.addr), c.bits);
    if (canonical && !str_is(json_str(text), canonical))
        field_invalid(e, f, text,
                      arena_printf(e->arena, "must be in canonical form (\"%s\")", canonical));
}

static void check_network(struct field_errors *e, const struct field *f, const struct json *n)
{
    if (json_path_str(n, "interfaceName").n > INTERFACE_BYTES)
        field_too_long(e, FIELD(f, "interfaceName"), INTERFACE_BYTES);
    if (json_path_str(n, "hardwareAddress").n > HARDWARE_BYTES)
        field_too_long(e, FIELD(f, "hardwareAddress"), HARDWARE_BYTES);
    device_set(e, FIELD(f, "ips"), json_get(n, "ips"), IPS_MOST, NULL, check_address, NULL);
}

static void check_names(struct field_errors *e, const struct field *f, const struct json *d)
{
    const struct json *share = json_get(d, "shareID");
    driver_name_validate(e, FIELD(f, "driver"), json_path_str(d, "driver"));
    device_pool_validate(e, FIELD(f, "pool"), json_path_str(d, "pool"));
    device_label_validate(e, FIELD(f, "device"), json_path_str(d, "device"));
    if (!json_absent(share))
        device_uid_validate(e, FIELD(f, "shareID"), json_str(share));
}

static void check_device(struct field_errors *e, const struct field *f, const struct json *d,
                         const void *status)
{
    const struct json *data = json_get(d, "data");
    check_names(e, f, d);
    if (!allocated(status, d))
        field_invalid_str(e, f, str_of(device_name(e->arena, d)),
                          "must be an allocated device in the claim");
    conditions_validate(e, FIELD(f, "conditions"), json_get(d, "conditions"), CONDITIONS_MOST);
    if (!json_absent(data))
        device_raw_validate(e, FIELD(f, "data"), data);
    check_network(e, FIELD(f, "networkData"), json_get(d, "networkData"));
}

static void check_devices(struct field_errors *e, const struct field *f, const struct json *status)
{
    const struct json *list = json_get(status, "devices");
    struct unique seen CLEANUP_UNIQUE = {0};
    uint32_t i = 0;
    device_each(e, f, list, -1, check_device, status);
    for (const struct json *d = json_first(list); d; d = d->next, i++)
        if (!unique_add(e->arena, &seen, str_of(device_name(e->arena, d))))
            field_duplicate(e, FIELD_AT(f, i), str_of(device_name(e->arena, d)));
}

/* ---- allocation ---- */

static void check_result(struct field_errors *e, const struct field *f, const struct json *r,
                         const void *spec)
{
    device_request_ref_validate(e, FIELD(f, "request"), json_path_str(r, "request"), spec);
    check_names(e, f, r);
    device_binding_validate(e, f, r);
}

static void check_reference(struct field_errors *e, const struct field *f, const struct json *name,
                            const void *spec)
{
    device_request_ref_validate(e, f, json_str(name), spec);
}

static void check_config(struct field_errors *e, const struct field *f, const struct json *c,
                         const void *spec)
{
    static const char *const sources[] = {"FromClaim", "FromClass", NULL};
    field_check_enum(e, FIELD(f, "source"), json_get(c, "source"), sources);
    device_set(e, FIELD(f, "requests"), json_get(c, "requests"), DEVICES_LIST_MOST, NULL,
               check_reference, spec);
    device_config_validate(e, f, c);
}

static void check_allocation(struct write *w, const struct field *f, const struct json *allocation)
{
    struct field_errors *e = &w->errors;
    const struct json *spec = json_get(w->object, "spec"),
                      *devices = json_get(allocation, "devices"),
                      *selector = json_get(allocation, "nodeSelector");
    const struct field *at = FIELD(f, "devices");
    device_each(e, FIELD(at, "results"), json_get(devices, "results"), DEVICES_LIST_MOST,
                check_result, spec);
    device_each(e, FIELD(at, "config"), json_get(devices, "config"), 2 * DEVICES_LIST_MOST,
                check_config, spec);
    if (!json_absent(selector))
        node_selector_validate(e, FIELD(f, "nodeSelector"), selector);
    if (!api_local_sent(w->r)) /* the scheduler copies it from slices, which 0.1.0 may have stored */
        node_selector_values_validate(w, FIELD(f, "nodeSelector"), selector);
}

/* ---- consumers ---- */

static void check_consumer(struct field_errors *e, const struct field *f, const struct json *c,
                           const void *ctx)
{
    static const char *const parts[] = {"resource", "name", "uid"};
    (void)ctx;
    for (size_t i = 0; i < 3; i++)
        if (!json_path_str(c, parts[i]).n)
            field_required(e, FIELD(f, parts[i]), NULL);
}

static bool any_new(const struct json *list, const struct json *old)
{
    for (const struct json *c = json_first(list); c; c = c->next) {
        const struct json *o = json_first(old);
        while (o && !json_equal(o, c))
            o = o->next;
        if (!o)
            return true;
    }
    return false;
}

static void check_reserved(struct write *w, const struct field *f, const struct json *status)
{
    const struct json *list = json_get(status, "reservedFor");
    device_set(&w->errors, f, list, RESERVED_MOST, "uid", check_consumer, NULL);
    check_devices(&w->errors, FIELD(f->up, "devices"), status);
    if (!json_count(list))
        return;
    if (json_absent(json_get(status, "allocation")))
        field_forbidden(&w->errors, f, "may not be specified when `allocated` is not set");
    else if (!json_absent(json_path(w->object, "metadata.deletionTimestamp")) &&
             any_new(list, json_path(w->old, "status.reservedFor")))
        field_forbidden(&w->errors, f,
                        "new entries may not be added while `deallocationRequested` or "
                        "`deletionTimestamp` are set");
}

static bool has_admin_access(const struct json *allocation)
{
    const struct json *r = json_first(json_path(allocation, "devices.results"));
    while (r && !json_path_bool(r, "adminAccess", false))
        r = r->next;
    return r != NULL;
}

void device_claim_status_validate(struct write *w)
{
    const struct field *f = FIELD(NULL, "status");
    const struct json *status = json_get(w->object, "status"),
                      *allocation = json_get(status, "allocation"),
                      *old = json_path(w->old, "status.allocation");
    claim_status_authorize(w);
    if (!has_admin_access(old))
        device_admin_validate(w, json_path(allocation, "devices.results"));
    check_reserved(w, FIELD(f, "reservedFor"), status);
    if (!json_absent(old) && !json_absent(allocation))
        field_check_immutable(&w->errors, FIELD(f, "allocation"), allocation, old);
    else if (!json_absent(allocation))
        check_allocation(w, FIELD(f, "allocation"), allocation);
}
