/* See path_verdict.h. */
#include "node/kubelet/network/path_verdict.h"

enum { MIN_FAILURES = 8, MIN_SUCCESSES = 2, MS_PER_FAILURE = 6000 };

static void extend(struct path_run *run, int64_t now_ms)
{
    if (!run->count++)
        run->since_ms = now_ms;
}

static bool has_lasted(const struct path_run *run, int64_t delay_ms, int64_t now_ms)
{
    return run->count >= MIN_FAILURES && run->count >= delay_ms / MS_PER_FAILURE &&
           now_ms - run->since_ms >= delay_ms;
}

void path_verdict_step(struct path_verdict *v, bool to_peer, enum path_result result,
                       int64_t now_ms)
{
    if (result != v->last)
        v->same.count = 0;
    v->last = result;
    extend(&v->same, now_ms);
    if (!path_result_fails(result)) {
        v->failures.count = 0;
        if (result == PATH_WORKS && (v->verdict == PATH_UNKNOWN || v->same.count >= MIN_SUCCESSES))
            v->verdict = PATH_WORKS;
        return;
    }
    extend(&v->failures, now_ms);
    const int64_t peer_ms = result == PATH_SILENT ? PATH_SILENCE_MS : PATH_PEER_MS;
    if (has_lasted(&v->same, to_peer ? peer_ms : PATH_LOCAL_MS, now_ms) ||
        (!path_result_fails(v->verdict) && has_lasted(&v->failures, PATH_SILENCE_MS, now_ms)))
        v->verdict = result;
}
