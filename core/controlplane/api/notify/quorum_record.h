/*
 * That a member has reported lost quorum to a Notifier's receiver. The store cannot take that
 * write, so it is a file in the member's directory, with the alert as alerts_save has it. After a
 * restart, the member thus still reports the end.
 */
#ifndef API_NOTIFY_QUORUM_RECORD_H
#define API_NOTIFY_QUORUM_RECORD_H

#include "controlplane/api/notify/alerts.h"

/* uid: the Notifier's. Failures are logged, since they can cost only that message. */
bool quorum_record_load(int dir_fd, const char *uid, struct alerts *into, int64_t now_ms);
/* Blocks until it is durable. False: it has failed. */
bool quorum_record_save(int dir_fd, const char *uid, const struct alerts *alerts);
void quorum_record_remove(int dir_fd, const char *uid);

#endif
