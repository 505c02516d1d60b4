/* See user_namespace.h. */
#include "drivers/prepare/user_namespace.h"

#include <signal.h>
#include <stdio.h>
#include <unistd.h>

#include "drivers/launch/hook.h"
#include "kernel-glue/abi/process.h"
#include "kernel-glue/abi/subprocess.h"
#include "lib/base/buf.h"
#include "lib/base/str_buffer.h"
#include "lib/port/file.h"

enum { MAP_LINES = 340, MAP_BYTES = 4095 }; /* the kernel's bounds */

static int put(pid_t pid, const char *file, const char *text, struct err *err)
{
    char path[64];
    STR_MUST_FORMAT(path, sizeof path, "/proc/%d/%s", (int)pid, file);
    return file_put(path, text, err);
}

/* text is cut into the program's arguments. */
static int put_by_program(pid_t pid, const char *program, char *text, struct err *err)
{
    char number[16], *rest;
    const char *args[3 * MAP_LINES + 3] = {program, number}, *const env[] = {NULL};
    struct container_hook call = {
        .name = "the helper of the package uidmap", .path = program, .args = args, .env = env};
    size_t n = 2;
    snprintf(number, sizeof number, "%d", (int)pid);
    for (char *word = strtok_r(text, " \n", &rest); word; word = strtok_r(NULL, " \n", &rest))
        args[n++] = word;
    return hook_run(&call, "/", STR(""), err);
}

static int put_map(pid_t pid, bool groups, const struct container_id_map *map, size_t count,
                   struct err *err)
{
    struct buf text CLEANUP_BUF;
    int rc = 0;
    buf_init(&text, MAP_BYTES);
    for (size_t i = 0; i < count; i++)
        buf_printf(&text, "%u %u %u\n", map[i].inside, map[i].outside, map[i].count);
    if (!buf_cstr(&text)[0] || count > MAP_LINES)
        return err_set(err, E_INVALID, "must be 1 to %d ranges, in at most %d bytes", MAP_LINES,
                       MAP_BYTES);
    bool own = count == 1 && map->count == 1 && map->outside == (groups ? getegid() : geteuid());
    if (geteuid() != 0 && !own)
        return put_by_program(pid, groups ? "/usr/bin/newgidmap" : "/usr/bin/newuidmap", text.data,
                              err);
    if (geteuid() != 0 && groups)
        rc = put(pid, "setgroups", "deny", err);
    return rc < 0 ? rc : put(pid, groups ? "gid_map" : "uid_map", text.data, err);
}

int user_namespace_hold(const struct container_id_maps *ids, unsigned others,
                        struct namespace_holder *ret_holder, struct err *err)
{
    struct namespace_holder h;
    pid_t parent = getpid();
    int rc;
    if (process_clone(PROCESS_NEW_USER | others, -1, &h.pid, &h.pidfd) < 0)
        return err_set_errno(err,
                             "make a user namespace (see the sysctl user.max_user_namespaces)");
    if (h.pid == 0) {
        process_die_with_parent();
        while (getppid() == parent)
            pause();
        _exit(0);
    }
    if ((rc = put_map(h.pid, false, ids->uids, ids->uid_count, err)) < 0)
        rc = err_wrap(err, rc, "uidMappings");
    else if ((rc = put_map(h.pid, true, ids->gids, ids->gid_count, err)) < 0)
        rc = err_wrap(err, rc, "gidMappings");
    if (rc < 0)
        user_namespace_release(&h);
    else
        *ret_holder = h;
    return rc;
}

void user_namespace_release(const struct namespace_holder *holder)
{
    if (process_signal(holder->pidfd, SIGKILL) == 0)
        subprocess_reap(holder->pid);
    close(holder->pidfd);
}

int user_namespace_open(const struct container_id_maps *ids, int *ret_fd, struct err *err)
{
    struct namespace_holder h;
    int rc = user_namespace_hold(ids, 0, &h, err);
    if (rc < 0)
        return rc;
    if (process_namespace_open(h.pid, "user", ret_fd) < 0)
        rc = err_set_errno(err, "open the user namespace");
    user_namespace_release(&h);
    return rc;
}
