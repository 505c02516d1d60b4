/* The Range of etcd's KV service, on a view. */
#ifndef ETCD_API_RANGE_H
#define ETCD_API_RANGE_H

#include "controlplane/etcd_api/msg.h"
#include "controlplane/etcd_api/view.h"

/* What is wrong with it whatever the state is; NULL: nothing. As etcd puts it. */
const char *range_problem(const struct msg_range *q);
/* Appends the answer's fields but for the header. 0, -E_NOMEM, -E_TOO_LARGE. */
int range_answer(struct arena *a, const struct view *v, const struct msg_range *q, struct buf *out) MUST_CHECK;

#endif
