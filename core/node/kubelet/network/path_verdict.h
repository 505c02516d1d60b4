/*
 * Turns the results of one path's checks into a verdict that changes rarely. Pure.
 *
 *   unknown  -> works     one success
 *   any      -> failure   that failure repeats for the path's delay
 *   not failing -> failure   any mix of failures lasts for PATH_SILENCE_MS
 *   failure  -> works     two successes in a row
 *
 * A failure needs a number of attempts as well as time, so a paused machine raises no alarm.
 */
#ifndef NODE_NETWORK_PATH_VERDICT_H
#define NODE_NETWORK_PATH_VERDICT_H

#include <stdbool.h>
#include <stdint.h>

enum path_result {
    PATH_UNKNOWN, /* as a result, it ends a run of failures and leaves the verdict */
    PATH_WORKS,
    PATH_BLOCKED, /* the target responds to the host, but not to a pod */
    PATH_SILENT,  /* it responds to neither */
    PATH_WRONG_RESPONSE,
    PATH_LOSES_LARGE_PACKETS,
};

enum {
    PATH_LOCAL_MS = 20 * 1000,
    PATH_PEER_MS = 30 * 1000,     /* `tunnel: auto` has changed to VXLAN by then */
    PATH_SILENCE_MS = 120 * 1000, /* a peer that is down is NotReady by then */
};

struct path_run {
    unsigned count;
    int64_t since_ms;
};

struct path_verdict { /* starts zeroed */
    enum path_result verdict, last;
    struct path_run same, failures;
};

static inline bool path_result_fails(enum path_result result)
{
    return result > PATH_WORKS;
}

void path_verdict_step(struct path_verdict *v, bool to_peer, enum path_result result,
                       int64_t now_ms);

#endif
