/* The user namespace of a cluster that is not root's, from subuid(5) and subgid(5). */
#include <pwd.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "drivers/dev/dev_int.h"
#include "drivers/prepare/user_namespace.h"
#include "kernel-glue/abi/path.h"
#include "kernel-glue/abi/process.h"

enum { IDS = 65536, USUAL_FIRST_ID = 100000, LINE_BYTES = 1024 };

const char *dev_user_name(void)
{
    static char number[16];
    const struct passwd *entry = getpwuid(geteuid());
    const char *name = entry ? entry->pw_name : getenv("USER"); /* musl has no NSS modules */
    snprintf(number, sizeof number, "%u", (unsigned)geteuid());
    return name && name[0] ? name : number;
}

/* The start of the caller's first range that is large enough, or 0. Raises *end beyond all ranges
 * in the file. */
static uint32_t find_range(const char *path, uint64_t *end)
{
    char line[LINE_BYTES];
    const char *name = dev_user_name();
    uint32_t found = 0;
    FILE *file = fopen(path, "re");
    while (file && fgets(line, sizeof line, file)) {
        struct str rest = str_trim(str_of(line)), owner, start;
        uint64_t uid, first, count;
        if (!str_split(&rest, ':', &owner) || !str_split(&rest, ':', &start) ||
            str_to_u64(start, &first) < 0 || str_to_u64(rest, &count) < 0 || first > UINT32_MAX ||
            count > UINT32_MAX - first)
            continue;
        const bool own = str_is(owner, name) || (str_to_u64(owner, &uid) == 0 && uid == geteuid());
        if (own && !found && count >= IDS)
            found = (uint32_t)first;
        *end = first + count > *end ? first + count : *end;
    }
    if (file)
        fclose(file);
    return found;
}

void dev_users_check(struct buf *out)
{
    uint64_t end = USUAL_FIRST_ID;
    if (geteuid() == 0)
        return;
    if (access("/usr/bin/newuidmap", X_OK) < 0 || access("/usr/bin/newgidmap", X_OK) < 0)
        buf_puts(out, "newuidmap or newgidmap is missing; run: sudo apt install uidmap\n");
    const uint32_t users = find_range("/etc/subuid", &end);
    const uint32_t groups = find_range("/etc/subgid", &end);
    const unsigned long long first = end, last = end + IDS - 1;
    if (!users || !groups)
        buf_printf(out,
                   "you have no range of %d subordinate IDs in /etc/%s; run: sudo usermod "
                   "--add-subuids %llu-%llu --add-subgids %llu-%llu %s\n",
                   IDS, users ? "subgid" : "subuid", first, last, first, last, dev_user_name());
}

int dev_users_enter(struct err *err)
{
    CLEANUP_FD int fd = -1;
    uint64_t end = 0;
    if (geteuid() == 0)
        return 0;
    const struct container_id_map users[] = {{0, geteuid(), 1},
                                             {1, find_range("/etc/subuid", &end), IDS}},
                                  groups[] = {{0, getegid(), 1},
                                              {1, find_range("/etc/subgid", &end), IDS}};
    if (!users[1].outside || !groups[1].outside)
        return err_set(err, E_PERM, "you have no subordinate IDs in /etc/subuid and /etc/subgid");
    const int rc = user_namespace_open(&(struct container_id_maps){users, groups, 2, 2}, &fd, err);
    if (rc < 0)
        return err_wrap(err, rc, "cannot create the cluster's user namespace");
    return process_enter(fd, PROCESS_NEW_USER) < 0
               ? err_set_errno(err, "cannot enter the cluster's user namespace")
               : 0;
}
