/* A repository in a private tmpfs, on which OPERATION_RESTIC runs restic. It needs root. */
#ifndef TESTS_SIM_REPOSITORY_REAL_H
#define TESTS_SIM_REPOSITORY_REAL_H

#include "lib/codec/json.h"

enum { MAX_CHANGES = 128 };

/* What a step has done to the snapshots' objects, in order. */
struct changes {
    struct change {
        const char *id;
        bool written; /* or else removed */
    } at[MAX_CHANGES];
    size_t count;
};

void real_create(void);
const char *real_volume_path(const char *name); /* creates the directory */
void real_write_rows(const char *directory, const char *rows);
const char *real_read_rows(const char *directory);

/* Adds the target to `job`. The step must succeed. Returns its result. */
const struct json *real_run(struct json *job, struct changes *ret_changes);
/* Leaves the repository as if that last step had been killed after so many of its changes. */
void real_cut(const struct changes *changes, size_t count);
const struct json *real_snapshots(void);

#endif
