/* Validates `storage`. See config_check.h. */
#include "machine/config/config_check.h"
#include "machine/config/config_keys_existing_disks.h"

enum { MOUNT_POINT_MAX_BYTES = 200, WIPE_CODE_GROUPS = 4 };

bool config_wipe_code_ok(struct str text)
{
    uint8_t bytes[2];
    unsigned groups = 0;
    for (struct str group; str_split(&text, '-', &group); groups++)
        if (group.n != 2 * sizeof bytes || hex_decode(bytes, sizeof bytes, group) < 0)
            return false;
    return groups == WIPE_CODE_GROUPS;
}

bool config_mount_point_ok(struct str text)
{
    if (!str_starts(text, STR("/")) || text.n > MOUNT_POINT_MAX_BYTES)
        return false;
    for (struct str rest = str_make(text.p + 1, text.n - 1), part; str_split(&rest, '/', &part);)
        if (!part.n || str_is(part, ".") || str_is(part, ".."))
            return false;
    return true;
}

static bool has(const struct config_value *v, const char *key)
{
    return !json_absent(json_get(v->json, key));
}

const char *config_check_existing_disk(struct config_value *v)
{
    return has(v, "uuid") || has(v, "label") ? NULL : "the uuid or the label of a file system";
}

const char *config_check_data_disk(struct config_value *v)
{
    if (has(v, "disk") == has(v, "mount_point"))
        return "either disk (on the appliance) or mount_point (on a Linux host)";
    if (has(v, "wipe") && has(v, "import"))
        return config_blame(v, "import", "either wipe or import");
    if (has(v, "mount_point") && (has(v, "wipe") || has(v, "import")))
        return config_blame(v, has(v, "wipe") ? "wipe" : "import",
                            "wipe and import only together with disk");
    static const char *const of_mirrors[] = {"mirror", "mirror_wipe", "use_half"};
    for (size_t i = 0; i < sizeof of_mirrors / sizeof of_mirrors[0]; i++)
        if (has(v, "mount_point") && has(v, of_mirrors[i]))
            return config_blame(v, of_mirrors[i], "this key only together with disk");
    if (has(v, "mirror") && json_equal(json_get(v->json, "mirror"), json_get(v->json, "disk")))
        return config_blame(v, "mirror", "another selector than that of disk");
    return NULL;
}
