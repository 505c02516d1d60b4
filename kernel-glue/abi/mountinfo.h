/* The mount table of this process, of any size: proc_pid_mountinfo(5). Reading it touches none of
 * the mounted file systems. */
#ifndef KERNEL_GLUE_ABI_MOUNTINFO_H
#define KERNEL_GLUE_ABI_MOUNTINFO_H

#include "lib/base/arena.h"

struct mountinfo_entry {
    struct mountinfo_entry *next;      /* the line before, so later mounts come first */
    const char *device;                /* "MAJOR:MINOR", the same for all mounts of a file system */
    const char *point, *type, *source; /* without escapes */
    bool shared;                       /* its propagation */
};

/* The entries are in the arena. */
int mountinfo_read(struct arena *a, struct mountinfo_entry **ret_first, struct err *err) MUST_CHECK;
/* One line, without its line break. -E_SYNTAX, -E_NOMEM. */
int mountinfo_parse(struct arena *a, struct str line, struct mountinfo_entry *ret_entry) MUST_CHECK;

#endif
