/* What supervisor.c (roles) and supervisor_setup.c (one-shot children) share. */
#ifndef INIT_SUPERVISOR_INT_H
#define INIT_SUPERVISOR_INT_H

#include "machine/init/supervisor.h"

void supervisor_setup_init(struct supervisor *s);
/* True when pid was one of the one-shot children. */
bool supervisor_setup_ended(struct supervisor *s, pid_t pid, int status);
/* MSG_REPORT or MSG_REMOVED from a role. */
void supervisor_report_message(struct supervised *from, const struct imsg_in *m);
/* Records why a role's process has failed. wait_status 0: it restarts too often. */
void supervisor_report_failure(struct supervised *r, int wait_status);
/* MSG_OPERATION from a role. */
void supervisor_operation_request(struct supervised *caller, struct imsg_in *m);

void supervisor_liveness_init(struct supervisor *s);
/* MSG_PING from a role. */
void supervisor_liveness_response(struct supervised *r);
/* Its process has exited. */
void supervisor_liveness_reset(struct supervised *r);
/* REPORT_DISK_WAIT, REPORT_UNRESPONSIVE or NULL. */
const char *supervisor_liveness_state(const struct supervised *r);

#endif
