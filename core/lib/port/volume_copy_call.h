/*
 * `volume_copy` of lib/port/runtime.h: the steps of a crash-consistent copy of local volumes.
 *
 *   PREPARE --> PAUSE --> FINISH        PAUSE is left out for a live copy
 *
 * The copy of the volume at PATH is the directory PATH+copy-ID. It stays until a SWEEP, also after
 * a failure. One copy is made at a time: a step cancels that of another ID.
 */
#ifndef PORT_VOLUME_COPY_CALL_H
#define PORT_VOLUME_COPY_CALL_H

#include "lib/port/disk_space.h"

#define VOLUME_COPY_INFIX        "+copy-" /* no object's name can have it */
#define VOLUME_COPY_CLONE_EXISTS "exists"

enum {
    VOLUME_COPY_ID_DIGITS = 12,
    VOLUME_COPY_MAX_SOURCES = 64,
    VOLUME_COPY_MAX_PAUSE_MS = 30 * 1000, /* a pod's shim is frozen too, and must respond in 45 s */
};

enum volume_copy_action {
    /* Copies the volumes while they change. If `clone` is there already, nothing is left to do, and
     * the message is VOLUME_COPY_CLONE_EXISTS. */
    VOLUME_COPY_PREPARE,
    /* Freezes the pods, copies what has changed, and thaws them, whichever process dies. The
     * message of a success is the pause in milliseconds. -E_TIMEOUT: max_pause_ms was too short. */
    VOLUME_COPY_PAUSE,
    /* Removes the copy's index. A clone gets its name, atomically and durably. */
    VOLUME_COPY_FINISH,
    /* Cancels and removes the copies in `directory` whose IDs are not in `kept`. */
    VOLUME_COPY_SWEEP,
};

/* No member is NULL. The lists are NULL-terminated. */
struct volume_copy_call {
    enum volume_copy_action action;
    const char *id;             /* hex digits */
    const char *const *sources; /* paths of volumes that were created for claims */
    uint64_t never_used;        /* bit i: source i counts as empty while it does not exist */
    uint64_t elsewhere;         /* bit i: its copy lies in `directory`, a directory of volumes */
    const char *clone;          /* "", or the volume that the one copy lies beside and becomes */
    bool encrypt;               /* also the copy of a source that is in clear text */
    int64_t keep[DISK_UNITS];   /* what must stay free of the system disk */
    const char *const *pods;    /* UIDs; those without a sandbox are ignored */
    uint32_t max_pause_ms;
    const char *directory;
    const char *const *kept;
};

/* What copies leave free of a data disk: 5%, up to 1 GiB. */
int64_t volume_copy_margin(const struct runtime_room *room, enum disk_unit unit);
/* How much more they may take of a disk of which `keep` must stay free; may be negative. */
int64_t volume_copy_spare(const struct runtime_room *room, enum disk_unit unit, int64_t keep);

#endif
