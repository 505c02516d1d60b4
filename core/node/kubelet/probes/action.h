/*
 * One handler of a probe or a lifecycle hook, carried out once: exec, httpGet (and HTTPS, without
 * verification, as upstream), tcpSocket, grpc, sleep.
 */
#ifndef NODE_PROBES_ACTION_H
#define NODE_PROBES_ACTION_H

#include "node/kubelet/types.h"

enum action_result {
    ACTION_SUCCESS,
    ACTION_WARNING, /* a success with something to tell */
    ACTION_FAILURE,
    ACTION_ERROR, /* it could not be carried out, which says nothing of the container */
};
typedef void action_done_fn(void *ctx, enum action_result result, const char *message);

/* container: its entry of the spec (for named ports). hook: of a lifecycle; any HTTP answer is a success
 * then, as upstream. done runs once, from the loop, unless the
 * action is cancelled before. NULL: out of memory, nothing was begun. */
struct action *action_start(struct container *c, const struct json *container, const struct json *handler,
                            bool hook, int64_t timeout_ms, action_done_fn *done, void *ctx);
void action_cancel(struct action *a); /* accepts NULL */

int actions_new(struct node *n, struct actions **ret_actions) MUST_CHECK;
void actions_free(struct actions *a);
void actions_exec_exited(struct actions *a, uint64_t session, const struct runtime_exit *e);
/* The runtime has started anew: nobody will say how its execs ended. */
void actions_runtime_lost(struct actions *a);

#endif
