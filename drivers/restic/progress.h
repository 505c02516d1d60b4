/*
 * Decides whether a run of restic is stuck. No I/O.
 *
 * It is if it has done next to nothing for the time of the limit, as when a server is silent. It is
 * also if one request has kept failing for that long, because each retry sends the data again.
 */
#ifndef DRIVERS_RESTIC_PROGRESS_H
#define DRIVERS_RESTIC_PROGRESS_H

#include "lib/codec/restic_output.h"

enum { RESTIC_PROGRESS_REQUESTS = 32 }; /* restic has about five at a time */

struct restic_work { /* since it started */
    int64_t io_bytes, cpu_ms;
};

struct restic_progress {
    int64_t limit_ms;
    int64_t worked_at_ms;
    struct restic_work work; /* at that time */
    struct restic_failing_request {
        uint64_t name; /* a hash; 0: unused */
        int64_t first_ms, last_ms;
    } failing[RESTIC_PROGRESS_REQUESTS];
    bool keeps_failing;
};

void restic_progress_init(struct restic_progress *p, int limit_s, int64_t now_ms);
void restic_progress_add_work(struct restic_progress *p, struct restic_work work, int64_t now_ms);
void restic_progress_add_request(struct restic_progress *p, const struct restic_request *r,
                                 int64_t now_ms);
bool restic_progress_is_stuck(const struct restic_progress *p, int64_t now_ms);

#endif
