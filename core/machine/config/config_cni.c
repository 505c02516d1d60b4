/* The rules for `network.cni_host_paths`. See config_check.h. */
#include "machine/config/config_check.h"

bool config_cni_path_ok(struct str text)
{
    if (!str_starts(text, STR("/")) || str_ends(text, STR("/")))
        return false;
    for (struct str rest = str_make(text.p + 1, text.n - 1), name; str_split(&rest, '/', &name);)
        if (!name.n || str_is(name, ".") || str_is(name, ".."))
            return false;
    return true;
}

const char *config_check_cni_paths(struct config_value *v)
{
    return config_repeats(v, "path") ? "each path only once" : NULL;
}
