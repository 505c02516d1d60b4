/* See kernel_names.h. */
#include "port/kernel_names.h"

#include "base/str_buffer.h"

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
