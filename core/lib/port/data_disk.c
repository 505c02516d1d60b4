/* See data_disk.h. */
#include "lib/port/data_disk.h"

bool data_disk_id_ok(struct str text)
{
    static const char form[DATA_DISK_ID_BYTES] = "xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx";
    if (text.n != sizeof form - 1)
        return false;
    for (size_t i = 0; i < text.n; i++)
        if (form[i] == '-' ? text.p[i] != '-'
                           : str_find_byte(STR("0123456789abcdef"), text.p[i]) < 0)
            return false;
    return true;
}

struct str data_disk_id_of_directory(struct str path)
{
    if (path.n < DATA_DISK_ID_BYTES)
        return STR("");
    const struct str before = str_make(path.p, path.n - (DATA_DISK_ID_BYTES - 1));
    const struct str id = str_make(path.p + before.n, DATA_DISK_ID_BYTES - 1);
    return str_ends(before, STR("/" DATA_DISK_DIRECTORY_PREFIX)) && data_disk_id_ok(id) ? id
                                                                                        : STR("");
}

struct str data_disk_id_of_volume(struct str path)
{
    const char *slash = path.n ? memrchr(path.p, '/', path.n) : NULL;
    if (!slash || slash == path.p + path.n - 1 || slash[1] == '.')
        return STR("");
    return data_disk_id_of_directory(str_make(path.p, (size_t)(slash - path.p)));
}
