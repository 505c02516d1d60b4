/* Where volumes are on the node. See volumes.h. */
#include "lib/codec/utf8.h"
#include "node/kubelet/volumes/volumes_int.h"

int volumes_check_path(const char *field, struct str path, struct err *err)
{
    if (str_find_byte(path, 0) >= 0 || !utf8_valid(path))
        return err_set(err, E_INVALID, "%s must be UTF-8 without a NUL byte", field);
    return 0;
}

const char *volumes_clean_path(struct arena *a, const char *path)
{
    struct str rest = str_of(path), part;
    char *out = arena_alloc(a, strlen(path) + 2);
    size_t n = 0;
    if (!out)
        return "/";
    while (str_split(&rest, '/', &part)) {
        if (!part.n || str_is(part, "."))
            continue;
        if (str_is(part, "..")) {
            while (n > 0 && out[--n] != '/')
                ;
            continue;
        }
        out[n++] = '/';
        memcpy(out + n, part.p, part.n);
        n += part.n;
    }
    if (!n)
        out[n++] = '/';
    out[n] = 0;
    return out;
}

/* Upstream's runtimes create a path without a type. */
bool volumes_may_create(const struct json *host_path)
{
    const struct str type = json_path_str(host_path, "type");
    return !type.n || str_is(type, "DirectoryOrCreate");
}

bool volume_is_api_access(const struct json *volume)
{
    return json_get(volume, "projected") &&
           str_starts(json_path_str(volume, "name"), STR("kube-api-access-"));
}

/* No tool looks for the service account token that admission adds, and every pod has one: each
 * mount on the node slows every container's start. */
const char *volume_shown_as(struct arena *a, const struct json *volume)
{
    static const char *const plugins[][2] = {{"emptyDir", "empty-dir"},
                                             {"configMap", "configmap"},
                                             {"secret", "secret"},
                                             {"downwardAPI", "downward-api"},
                                             {"projected", "projected"}};
    const char *name = json_path_cstr(volume, "name");
    if (json_path(volume, "spec.local"))
        return arena_printf(a, "kubernetes.io~local-volume/%s",
                            json_path_cstr(volume, "metadata.name"));
    if (volume_is_api_access(volume))
        return NULL;
    for (size_t i = 0; i < sizeof plugins / sizeof plugins[0]; i++)
        if (json_get(volume, plugins[i][0]))
            return arena_printf(a, "kubernetes.io~%s/%s", plugins[i][1], name);
    return NULL;
}
