/*
 * What plugins say: a list of devices, their health, an allocation, a CDI specification, a
 * credential provider's answer. Checked: devices can be found again, and no edit binds anything but
 * a path of the host.
 */
#include "lib/base/assert.h"
#include "lib/base/field.h"
#include "lib/codec/utf8.h"
#include "node/kubelet/images/credential_providers.h"
#include "node/kubelet/plugins/cdi.h"
#include "node/kubelet/plugins/dra_health.h"
#include "node/kubelet/plugins/plugins_int.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_list(struct str text)
{
    struct resource r = {0};
    if (resource_take_list(&r, text) == 0)
        for (size_t i = 0; i < r.device_count; i++)
            ASSERT(resource_device(&r, r.devices[i].id) == &r.devices[i]);
    arena_done(&r.memory);
}

static void check_health(struct str text)
{
    struct map devices = {0};
    struct map_iter it;
    void *value;
    bool changed = dra_health_update(&devices, "d", text, 0);
    for (map_iter_init(&devices, &it); map_iter_next(&devices, &it, NULL, &value);) {
        struct str message = str_of(((struct device_health *)value)->message);
        ASSERT(message.n <= DEVICES_HEALTH_MESSAGE_BYTES && utf8_valid(message));
    }
    ASSERT(!dra_health_expire(&devices, 999) && dra_health_expire(&devices, INT64_MAX) == changed);
    map_done(&devices, NULL);
}

static void check_edits(struct arena *a, struct str text)
{
    struct buf files CLEANUP_BUF = {0};
    struct json *root = json_new(a, JSON_OBJECT), *edits = json_new(a, JSON_ARRAY),
                *names = json_new(a, JSON_ARRAY);
    struct err err = {0};
    buf_init(&files, LIMIT_BODY_BYTES);
    field_put_cstr(&files, 1, "/etc/cdi/a.yaml");
    field_put(&files, 2, text);
    json_append(a, names, json_new_cstr(a, "a.io/b=c"));
    if (cdi_resolve(a, buf_str(&files), names, edits, &err) < 0)
        json_append(a, edits, cdi_edits_of_allocation(a, text));
    for (const struct json *e = json_first(edits); e; e = e->next)
        if (cdi_apply(a, e, root, &err) < 0)
            break;
    for (const struct json *m = json_first(json_get(root, "mounts")); m && !a->failed; m = m->next)
        ASSERT(!str_is(json_path_str(m, "type"), "bind") ||
               str_starts(json_path_str(m, "source"), STR("existing:/")) ||
               str_starts(json_path_str(m, "source"), STR("host:/")));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct arena a CLEANUP_ARENA = {0};
    struct str text = str_make(data, size);
    struct provider_response answer;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    check_list(text);
    check_health(text);
    check_edits(&a, text);
    if (provider_response_parse(&a, text, &answer, NULL) == 0)
        ASSERT(answer.scope < PROVIDER_SCOPES && answer.cache_ms >= -1);
    return 0;
}
