/*
 * A lane runs one step of restic at a time. It has a directory below the data directory, with the
 * step's temporary files, and with restic's cache, which later steps may use. These block.
 *
 * A step outlives the process that requested it, so it is found by its POSIX record locks, which
 * name their holder and end with it. Stopping it is a signal that the holder blocks, and looks for.
 */
#ifndef DRIVERS_RESTIC_LANE_H
#define DRIVERS_RESTIC_LANE_H

#include <stdbool.h>

#include "lib/base/err.h"

#define RESTIC_LANE_TEMPORARY "tmp"
#define RESTIC_LANE_CACHE     "cache"

enum restic_lane_id { RESTIC_LANE_READ, RESTIC_LANE_WRITE };

struct restic_lane {
    enum restic_lane_id id;
    int top_fd; /* the directory of both lanes */
    int lock_fd;
    int work_fd; /* its own directory, once it is entered */
};

#define RESTIC_LANE_CLOSED {.top_fd = -1, .lock_fd = -1, .work_fd = -1}

int restic_lane_open(struct restic_lane *l, int data_fd, enum restic_lane_id id,
                     struct err *err) MUST_CHECK;
/* -E_BUSY: a step runs. The cache is empty unless use_cache, and the last step has kept it. */
int restic_lane_enter(struct restic_lane *l, bool use_cache, struct err *err) MUST_CHECK;
/* A cache that is too large, or on a disk that is nearly full, is not kept either. */
void restic_lane_close(struct restic_lane *l, bool keep_cache);

/* For a step that has entered. Its processes keep the lane until the last has ended. -E_TIMEOUT:
 * one of an earlier step was killed, but does not end. */
int restic_lane_occupy(const struct restic_lane *l, struct err *err) MUST_CHECK;

/* Returns once the lane's step has ended. -E_TIMEOUT. */
int restic_lane_stop(const struct restic_lane *l, struct err *err) MUST_CHECK;
bool restic_lane_is_stopped(void); /* for the process that has entered */

/* A restore holds no lock in the repository. It lasts until the calling process ends. */
int restic_lane_announce_restore(const struct restic_lane *l, struct err *err) MUST_CHECK;
bool restic_lane_sees_restore(int lock_fd);

#endif
