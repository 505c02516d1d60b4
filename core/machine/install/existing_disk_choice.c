/* See existing_disk_choice.h. */
#include "machine/install/existing_disk_choice.h"

static const char *const keys[] = {"uuid", "label", "serial"};
enum { KEY_COUNT = sizeof keys / sizeof keys[0] };

/* UUIDs are compared without case, since each system prints them in its own. */
static bool have_same(const struct json *one, const struct json *other, const char *key)
{
    const struct str a = json_str(json_get(one, key)), b = json_str(json_get(other, key));
    return cstr_eq(key, "uuid") ? str_eq_nocase(a, b) : str_eq(a, b);
}

bool existing_disk_selects(const struct json *entry, const struct json *found)
{
    for (size_t i = 0; i < KEY_COUNT; i++)
        if (!json_absent(json_get(entry, keys[i])) && !have_same(entry, found, keys[i]))
            return false;
    return true;
}

struct json *existing_disk_binding(struct arena *a, const struct json *entry,
                                   const struct json *found)
{
    struct json *binding = json_new(a, JSON_OBJECT);
    json_set(a, binding, "entry", json_clone(a, entry));
    json_set_str(a, binding, "uuid", json_path_str(found, "uuid"));
    json_set_str(a, binding, "serial", json_path_str(found, "serial"));
    return binding;
}

bool existing_disk_is_bound(const struct json *entry, const struct json *binding)
{
    for (size_t i = 0; i < KEY_COUNT; i++)
        if (!have_same(entry, json_get(binding, "entry"), keys[i]))
            return false;
    return true;
}

static void explain_no_match(const struct json *contents, const struct json *entry, struct err *err)
{
    const struct str wanted = json_path_str(entry, "label");
    for (const struct json *found = json_first(contents); found; found = found->next) {
        const struct str label = json_path_str(found, "label");
        if (str_eq_nocase(label, wanted) && !str_eq(label, wanted)) {
            err_set(err, E_NOT_FOUND,
                    "no file system matches, but %s has the label \"" STR_FMT "\". Correct the "
                    "label's case, or connect the disk",
                    json_path_cstr(found, "device"), STR_ARG(label));
            return;
        }
    }
    err_set(err, E_NOT_FOUND,
            "no ext4, XFS, btrfs, exFAT or NTFS file system matches. Connect the disk, or "
            "compare with status.diskContents");
}

const struct json *existing_disk_choose(const struct json *contents, const struct json *entry,
                                        const struct json *binding, struct err *err)
{
    const bool bound = existing_disk_is_bound(entry, binding);
    const struct json *chosen = NULL, *other = NULL;
    for (const struct json *found = json_first(contents); found; found = found->next) {
        if (!existing_disk_selects(entry, found))
            continue;
        const char *device = json_path_cstr(found, "device");
        if (bound && !(have_same(binding, found, "uuid") && have_same(binding, found, "serial"))) {
            other = found;
        } else if (json_get(found, "message")) {
            err_set(err, E_CONFLICT, "%s %s. Copy its files on another machine", device,
                    json_path_cstr(found, "message"));
            return NULL;
        } else if (chosen) {
            err_set(err, E_CONFLICT,
                    "both %s and %s match. Disconnect one, or set a uuid or serial that only one "
                    "has in status.diskContents",
                    json_path_cstr(chosen, "device"), device);
            return NULL;
        } else {
            chosen = found;
        }
    }
    if (!chosen && other)
        err_set(err, E_NOT_FOUND,
                "%s matches, but is not the file system %s on the disk \"%s\". Connect that one, "
                "or remove this entry and add it again",
                json_path_cstr(other, "device"), json_path_cstr(binding, "uuid"),
                json_path_cstr(binding, "serial"));
    else if (!chosen)
        explain_no_match(contents, entry, err);
    return chosen;
}
