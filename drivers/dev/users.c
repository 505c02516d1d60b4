/* The user namespace of a cluster that is not root's, from subuid(5) and subgid(5). */
#include <pwd.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "drivers/dev/dev_int.h"
#include "drivers/prepare/user_namespace.h"
#include "kernel-glue/abi/own_users.h"
#include "kernel-glue/abi/path.h"
#include "kernel-glue/abi/process.h"
#include "kernel-glue/abi/subprocess.h"

enum {
    IDS = 65536,
    /* Below the IDs of pods with hostUsers: false, and those of own_users.h. If more were mapped, a
     * node would change the users that own its files. */
    IDS_MAX = 1800000000,
    RANGES_MAX = 32,
    USUAL_FIRST_ID = 100000,
    LINE_BYTES = 1024,
};

struct ranges { /* without their inside IDs */
    struct container_id_map all[RANGES_MAX];
    size_t count;
};

struct id_map {
    struct container_id_map lines[RANGES_MAX + 2];
    size_t count;
};

const char *dev_user_name(void)
{
    static char number[16];
    const struct passwd *entry = getpwuid(geteuid());
    const char *name = entry ? entry->pw_name : getenv("USER"); /* musl has no NSS modules */
    snprintf(number, sizeof number, "%u", (unsigned)geteuid());
    return name && name[0] ? name : number;
}

/* The kernel refuses a map that has an ID twice. */
static void add_range(struct ranges *r, uint32_t own, uint32_t first, uint32_t count)
{
    if (own >= first && own - first < count)
        count = own - first;
    for (size_t i = 0; i < r->count; i++)
        if (first < r->all[i].outside + r->all[i].count && r->all[i].outside < first + count)
            return;
    if (count && r->count < RANGES_MAX)
        r->all[r->count++] = (struct container_id_map){.outside = first, .count = count};
}

/* The caller's first range of at least IDS, which holds the low IDs of existing clusters, and then
 * the others. None without such a range. Raises *end beyond all ranges in the file. */
static struct ranges find_ranges(const char *path, uint32_t own, uint64_t *end)
{
    char line[LINE_BYTES];
    const char *name = dev_user_name();
    struct ranges found = {0};
    FILE *file = fopen(path, "re");
    for (int pass = 0; file && pass < 2; pass++, rewind(file)) {
        while (fgets(line, sizeof line, file)) {
            struct str rest = str_trim(str_of(line)), owner, start;
            uint64_t uid, first, count;
            if (!str_split(&rest, ':', &owner) || !str_split(&rest, ':', &start) ||
                str_to_u64(start, &first) < 0 || str_to_u64(rest, &count) < 0 ||
                first > UINT32_MAX || count > UINT32_MAX - first)
                continue;
            const bool is_own =
                str_is(owner, name) || (str_to_u64(owner, &uid) == 0 && uid == geteuid());
            if (is_own && (pass ? found.count > 0 : !found.count && count >= IDS))
                add_range(&found, own, (uint32_t)first, (uint32_t)count);
            *end = first + count > *end ? first + count : *end;
        }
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
    const size_t users = find_ranges("/etc/subuid", geteuid(), &end).count;
    const size_t groups = find_ranges("/etc/subgid", getegid(), &end).count;
    const unsigned long long first = end, last = end + IDS - 1;
    if (!users || !groups)
        buf_printf(out,
                   "you have no range of %d subordinate IDs in /etc/%s; run: sudo usermod "
                   "--add-subuids %llu-%llu --add-subgids %llu-%llu %s\n",
                   IDS, users ? "subgid" : "subuid", first, last, first, last, dev_user_name());
}

/* The subordinate IDs fill the namespace from 0 upward, around the caller's ID. */
static struct id_map make_map(const char *path, uint32_t own, bool keep_id)
{
    uint64_t end = 0;
    struct ranges r = find_ranges(path, own, &end);
    const uint32_t own_inside = keep_id ? own : 0;
    struct id_map map = {{{own_inside, own, 1}}, 1};
    uint32_t next = 0;
    for (struct container_id_map *range = r.all; range < r.all + r.count && next < IDS_MAX;) {
        next += next == own_inside;
        const uint32_t limit = next < own_inside && own_inside < IDS_MAX ? own_inside : IDS_MAX;
        const uint32_t count = range->count < limit - next ? range->count : limit - next;
        if (count)
            map.lines[map.count++] = (struct container_id_map){next, range->outside, count};
        next += count;
        range->outside += count;
        range->count -= count;
        range += !range->count;
    }
    return map;
}

int dev_users_enter(bool keep_id, struct err *err)
{
    CLEANUP_FD int fd = -1;
    if (geteuid() == 0)
        return 0;
    if (keep_id && geteuid() - OWN_USERS_FIRST_LOW < OWN_USERS_COUNT)
        return err_set(err, E_INVALID, "--keep-id: nodes use your user ID for their own processes");
    const struct id_map users = make_map("/etc/subuid", geteuid(), keep_id);
    const struct id_map groups = make_map("/etc/subgid", getegid(), keep_id);
    if (users.count < 2 || groups.count < 2)
        return err_set(err, E_PERM, "you have no subordinate IDs in /etc/subuid and /etc/subgid");
    const struct container_id_maps maps = {users.lines, groups.lines, users.count, groups.count};
    const int rc = user_namespace_open(&maps, &fd, err);
    if (rc < 0)
        return err_wrap(err, rc, "cannot create the cluster's user namespace");
    return process_enter(fd, PROCESS_NEW_USER) < 0
               ? err_set_errno(err, "cannot enter the cluster's user namespace")
               : 0;
}

struct call {
    int (*fn)(const void *ctx, struct err *err);
    const void *ctx;
    int rc;
    struct err err;
};

static int call_inside(const void *ctx, void *result)
{
    const struct call *call = ctx;
    struct call *done = result;
    done->rc = dev_users_enter(false, &done->err) ?: call->fn(call->ctx, &done->err);
    return 0;
}

int dev_users_call(int (*fn)(const void *ctx, struct err *err), const void *ctx, struct err *err)
{
    const struct subprocess_function f = {.name = "the helper in the user namespace",
                                          .fn = call_inside,
                                          .ctx = &(struct call){.fn = fn, .ctx = ctx},
                                          .namespaces = PROCESS_SHARE_FILES};
    struct call done;
    const int rc = fn(ctx, err);
    if (rc != -E_PERM && rc != -E_FORBIDDEN)
        return rc;
    if (subprocess_call(&f, &done, sizeof done, err) != 0)
        return -E_IO;
    return done.rc < 0 ? err_set(err, -done.rc, "%s", done.err.text) : done.rc;
}
