/* A kubeconfig, and what a credential plugin prints. No file is read and no program is run. */
#include "cmd/cli/credential_plugin.h"
#include "lib/base/assert.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    CLEANUP_ARENA struct arena a = {0};
    const struct str text = str_make(data, size);
    const char *paths[3];
    struct kubeconfig config;
    struct credential credential;
    struct err err = {0};
    arena_init(&a, 64 * 1024 * 1024);
    struct json *merged = json_new(&a, JSON_OBJECT);
    if (kubeconfig_merge(&a, merged, "dir/config", text, &err) == 0 &&
        kubeconfig_select(&a, merged, &(struct kubeconfig_flags){0}, &config, paths, &err) == 0) {
        ASSERT(strstr(config.server, "://"));
        ASSERT(!config.insecure || !config.ca_pem.n);
        for (size_t i = 0; i < 3; i++)
            ASSERT(!paths[i][0] || paths[i][0] == '/' || str_starts(str_of(paths[i]), STR("dir/")));
    }
    if (credential_plugin_parse(&a, text, "v1", &credential, &err) == 0)
        ASSERT(credential.token.n || (credential.cert_pem.n && credential.key_pem.n));
    return 0;
}
