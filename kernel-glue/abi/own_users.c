/* See own_users.h, and user_namespaces(7) for the files. */
#include "kernel-glue/abi/own_users.h"

#include <errno.h>
#include <linux/capability.h>
#include <stdlib.h>
#include <unistd.h>

#include "kernel-glue/abi/caps.h"
#include "lib/port/file.h"

enum { MAP_BYTES = 340 * 33 + 1 }; /* the kernel's limit of lines, and their fixed width */

/* The lines of a map never overlap. */
static bool map_covers(const char *path, uint64_t first, uint64_t count)
{
    char text[MAP_BYTES + 1];
    size_t n;
    uint64_t covered = 0;
    if (file_read(FILE_HERE, path, text, MAP_BYTES, &n, NULL) < 0)
        return true;
    text[n] = 0;
    for (char *at = text;;) {
        const uint64_t inside = strtoull(at, &at, 10);
        (void)strtoull(at, &at, 10);
        const uint64_t length = strtoull(at, &at, 10);
        if (!length)
            return covered == count;
        const uint64_t from = inside > first ? inside : first;
        const uint64_t to = inside + length < first + count ? inside + length : first + count;
        covered += to > from ? to - from : 0;
    }
}

bool own_users_are_mapped(uint32_t first, uint32_t count)
{
    return map_covers("/proc/self/uid_map", first, count) &&
           map_covers("/proc/self/gid_map", first, count);
}

static bool uses_low_ids(void)
{
    return !own_users_are_mapped(OWN_USERS_FIRST, OWN_USERS_COUNT);
}

int own_users_check(struct err *err)
{
    static const int needed[] = {CAP_SETUID, CAP_SETGID,       CAP_CHOWN,
                                 CAP_FOWNER, CAP_DAC_OVERRIDE, CAP_KILL};
    char text[16];
    size_t n;
    if (geteuid() != 0)
        return err_set(err, E_PERM, "this is user %u", (unsigned)geteuid());
    for (size_t i = 0; i < sizeof needed / sizeof needed[0]; i++)
        if (!caps_has(needed[i]))
            return err_set(err, E_PERM, "user 0 lacks CAP_%s here", caps_name(needed[i]));
    if (uses_low_ids() && !own_users_are_mapped(OWN_USERS_FIRST_LOW, OWN_USERS_COUNT))
        return err_set(err, E_PERM,
                       "this user namespace has too few IDs (map 65,536 users and groups)");
    if (file_read(FILE_HERE, "/proc/self/setgroups", text, sizeof text, &n, NULL) == 0 &&
        str_starts(str_make(text, n), STR("deny")))
        return err_set(err, E_PERM, "this user namespace denies setgroups");
    return 0;
}

int own_users_explain(struct err *err, int rc)
{
    if (errno != EINVAL || !err)
        return rc;
    const struct err before = *err;
    return err_set(err, -rc,
                   "%s (if the node runs in a user namespace, an ID is not mapped: use a lower "
                   "one, or enlarge the ranges in /etc/subuid and /etc/subgid)",
                   before.text);
}

uint32_t own_users_translate(uint32_t id)
{
    const uint32_t number = id - OWN_USERS_FIRST;
    return number < OWN_USERS_COUNT && uses_low_ids() ? OWN_USERS_FIRST_LOW + number : id;
}
