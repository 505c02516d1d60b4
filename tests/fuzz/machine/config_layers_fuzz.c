/* A node's layers, as the API delivers them. Checked: they never change a fixed key, and a layer
 * that is applied twice changes nothing the second time. */
#include "lib/base/assert.h"
#include "machine/config/config_sources.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct config_sources s = {.file = STR("{name: a, network: {mtu: 1400}}"),
                                     .layers = str_make((const char *)data, size)};
    CLEANUP_ARENA struct arena a;
    struct config_resolved r;
    struct err err = {0};
    arena_init(&a, 64 << 20);
    if (config_sources_resolve(&a, &s, &r, &err) < 0) {
        ASSERT(err.code && err.text[0]);
        return 0;
    }
    ASSERT(cstr_eq(r.config->name, "a") && !r.config->ca_pem[0] && !r.config->datastore[0]);
    ASSERT(r.config->join.role == JOIN_NONE && !r.config->restore[0]);
    ASSERT(json_count(config_merge_effective(&r.merge)) || a.failed);
    const struct json *once = json_clone(&a, r.merge.tree);
    if (config_merge_layers(&r.merge, json_get(r.document, "layers"), r.config, NULL) == 0)
        ASSERT(!config_compare(&a, once, r.merge.tree).restarts || a.failed);
    return 0;
}
