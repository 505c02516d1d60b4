/* See kernel_names.h. */
#include "lib/port/kernel_names.h"

#include "lib/base/str_buffer.h"

#define WORD "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-"

bool sysctl_path(struct str name, char ret_path[SYSCTL_PATH_BYTES])
{
    char *below = ret_path + strlen(SYSCTL_DIR);
    STR_MUST_COPY(ret_path, SYSCTL_PATH_BYTES, STR(SYSCTL_DIR));
    if (!str_copy(below, SYSCTL_PATH_BYTES - strlen(SYSCTL_DIR), name) ||
        strspn(below, WORD "./") != name.n)
        return false;
    const char separator = below[strcspn(below, "./")];
    for (char *c = below; separator == '.' && (c = strpbrk(c, "./")); c++)
        *c = *c == '.' ? '/' : '.';
    for (struct str rest = str_of(below), part; str_split(&rest, '/', &part);)
        if (!part.n || part.p[0] == '.')
            return false;
    return separator != 0;
}

bool module_name(struct str name, char ret_name[MODULE_NAME_BYTES])
{
    if (!name.n || !str_copy(ret_name, MODULE_NAME_BYTES, name) || strspn(ret_name, WORD) != name.n)
        return false;
    for (char *c = ret_name; (c = strchr(c, '-'));)
        *c = '_';
    return true;
}

const char *kernel_arguments_check(struct str text)
{
    if (text.n > KERNEL_ARGUMENTS_BYTES)
        return KERNEL_ARGUMENTS_LIMIT_TEXT;
    for (size_t i = 0; i < text.n; i++) /* the two boot loaders would quote these differently */
        if (text.p[i] < ' ' || text.p[i] > '~' || strchr("\"'\\", text.p[i]))
            return "kernel arguments in ASCII without quotes or backslashes, like iommu=pt";
    for (struct str word, name; str_split(&text, ' ', &word);) {
        struct str value = word;
        if (!str_split(&value, '=', &name))
            continue;
        if (str_is(name, "panic") || str_is(name, "sysctl.kernel.panic"))
            return "kernel.panic in kernel.sysctls instead: a trial depends on the image's panic=";
        if (str_is(name, "cgroup_disable") &&
            (str_find(word, STR("memory")) >= 0 || str_find(word, STR("cpu")) >= 0))
            return "no cgroup_disable of cpu or memory: pods would run without their limits";
        if (name.n && name.p[0] == '-')
            return "a kernel argument without a leading dash: the image's own cannot be removed";
        if (name.n && name.p[0] >= '0' && name.p[0] <= '9' && str_find_byte(name, '.') < 0)
            return "a kernel argument: quote one that has a comma, like \"isolcpus=2,3\"";
        if (str_starts(name, STR("keelson.")) && !str_is(name, "keelson.debug"))
            return "no argument of Keelson's own except keelson.debug";
    }
    return NULL;
}
