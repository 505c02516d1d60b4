/* Users and groups by the container's own /etc/passwd and /etc/group, read within bounds. */
#ifndef DRIVERS_LAUNCH_USERS_H
#define DRIVERS_LAUNCH_USERS_H

#include "lib/base/arena.h"

struct users_identity {
    uint32_t uid, gid;
    uint32_t *groups;
    size_t group_count;
    bool in_passwd;
};

/*
 * Finds who "user[:group]" is; root_fd is the container's root. uid and gid >= 0 win over what the
 * text says. A number needs no entry; a name does (-E_NOT_FOUND). memberships: the groups that list
 * the user are added to `extra`.
 */
int users_find(struct arena *a, int root_fd, const char *text, int64_t uid, int64_t gid,
               const uint32_t *extra, size_t extra_count, bool memberships,
               struct users_identity *ret_who, struct err *err) MUST_CHECK;
/* "/" when unknown. */
int users_home(struct arena *a, int root_fd, uint32_t uid, const char **ret_home,
               struct err *err) MUST_CHECK;

#endif
