/*
 * port/runtime.h over a link to the role `runtime`: the client half, for the role `node`. Calls are
 * answered from the loop; while there is no link, and when it breaks, with -E_UNAVAILABLE. Each new
 * link is followed by the event `connected`.
 */
#ifndef LINK_RUNTIME_LINK_H
#define LINK_RUNTIME_LINK_H

#include "lib/loop/loop.h"
#include "lib/port/runtime.h"

struct runtime_link;

int runtime_link_new(struct loop *loop, struct runtime_link **ret_link) MUST_CHECK;
/* Pending calls get no callback: their callers, which use the link, are freed before it. */
void runtime_link_free(struct runtime_link *l);
/* Takes fd (a non-blocking SOCK_SEQPACKET) on success, in place of a former one. */
int runtime_link_attach(struct runtime_link *l, int fd) MUST_CHECK;
struct runtime runtime_link_runtime(struct runtime_link *l);

#endif
