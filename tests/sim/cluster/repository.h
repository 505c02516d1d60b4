/*
 * A model of a restic repository, and of the steps that drivers/restic runs on it. The decisions
 * are those of lib/codec/restic_snapshots.h. tests/sim/repository compares it with restic.
 *
 * A snapshot is an object, and only the write or the removal of one object is atomic. To change a
 * tag, restic writes a snapshot with a new ID, and then removes the old one.
 */
#ifndef TESTS_SIM_CLUSTER_REPOSITORY_H
#define TESTS_SIM_CLUSTER_REPOSITORY_H

#include "lib/codec/json.h"

struct snapshot {
    const struct json *json; /* as in `restic snapshots --json` */
    void *content;           /* the caller's */
    struct snapshot *next;
};

struct repository {
    struct snapshot *snapshots; /* by time, then by ID */
};

enum object_outcome {
    OBJECT_CHANGES,
    OBJECT_FAILS, /* restic may go on with other objects */
    OBJECT_ENDS,  /* restic is killed */
};

struct repository_step {
    struct repository *repository;
    const struct json *job; /* the arguments of machine/init/operations/restic.h */
    struct arena *arena;    /* outlives the repository */
    const char *(*new_id)(void *ctx);
    /* restic removes several snapshots at a time. Returns the index of the one that goes next. */
    size_t (*pick)(void *ctx, const struct str *ids, size_t count);
    /* Before an object is written or removed. Other steps may run meanwhile. */
    enum object_outcome (*before)(void *ctx);
    void (*after)(void *ctx, const struct snapshot *s, bool written);
    void *ctx;
};

/* These return false or NULL if the step has failed, which may be after any of its objects. */
const struct snapshot *repository_back_up(const struct repository_step *s, void *content);
bool repository_commit(const struct repository_step *s);
bool repository_expire(const struct repository_step *s);

struct json *repository_points(const struct repository_step *s); /* for the action `list` */
bool repository_lacks_backup(const struct repository_step *s);   /* for the action `verify` */
/* The snapshot that the action `restore` reads, or NULL. */
const struct snapshot *repository_find(const struct repository_step *s);

#endif
