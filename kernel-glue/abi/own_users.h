/*
 * Which users the calling process can give to its children. User 0 alone says little: it may lack
 * capabilities, or be root of a user namespace that maps few IDs. These functions read /proc/self,
 * so call them before a chroot. Without /proc, all IDs count as mapped.
 */
#ifndef KERNEL_GLUE_ABI_OWN_USERS_H
#define KERNEL_GLUE_ABI_OWN_USERS_H

#include <stdbool.h>
#include <stdint.h>

#include "lib/base/err.h"

/* The IDs of lib/ipc/role_rights.c, and those that replace them in a user namespace without them.
 * The latter are in a range that Debian reserves, below the 65532 to 65535 that images use. They
 * own files, so they never change. */
enum { OWN_USERS_FIRST = 2000000000, OWN_USERS_FIRST_LOW = 65300, OWN_USERS_COUNT = 100 };

/* Whether this user namespace has these IDs, both as users and as groups. */
bool own_users_are_mapped(uint32_t first, uint32_t count);
/* 0 if each process can have its own user. Otherwise -E_PERM, and `err` says what is missing. */
int own_users_check(struct err *err) MUST_CHECK;
/* After err_set_errno for a call that sets users or groups: explains the EINVAL of an ID that is
 * not mapped. Returns rc. */
int own_users_explain(struct err *err, int rc);
/* The ID that stands for this one here. IDs of other ranges are returned unchanged. */
uint32_t own_users_translate(uint32_t id);

#endif
