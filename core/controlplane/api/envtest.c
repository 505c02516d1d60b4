/* See envtest.h. */
#include "controlplane/api/envtest.h"

#include "controlplane/api/server.h"
#include "lib/base/str_buffer.h"

bool api_plugin_is_on(const struct api *api, enum api_plugin plugin)
{
    return !api->envtest || api->envtest->plugins[plugin];
}

bool api_serves_version(const struct api *api, const char *group, const char *version)
{
    char name[128];
    if (!api->envtest)
        return true;
    return !cstr_eq(group, "machine.keelson.dev") && !cstr_eq(group, "metrics.k8s.io") &&
           !(str_format(name, sizeof name, "%s/%s", group, version) &&
             json_get(api->envtest->hidden_versions, name));
}

bool api_serves_path(const struct api *api, struct str path)
{
    static const char *const trees[] = {".well-known", "api",    "apis",   "healthz", "livez",
                                        "openapi",     "openid", "readyz", "statusz", "version"};
    if (!api->envtest || path.n <= 1 || str_is(path, "/metrics") || str_is(path, "/metrics/slis"))
        return true;
    struct str rest = str_make(path.p + 1, path.n - 1), root;
    str_split(&rest, '/', &root);
    for (size_t i = 0; i < sizeof trees / sizeof trees[0]; i++)
        if (str_is(root, trees[i]))
            return true;
    return false;
}
