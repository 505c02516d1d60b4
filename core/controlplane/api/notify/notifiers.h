/*
 * Sends the problems of `keelson health`, and heartbeats, as the Notifier objects ask.
 *
 * Every member runs this, with a timer only while a Notifier exists. The leader confirms its
 * quorum, reads the health report, and passes it to each notifier. Without a leader, the voter with
 * the lowest ID among those that reach each other reports lost quorum, from its own replica, and
 * later its end (quorum_record.h).
 *
 *   notifier.h  deliveries and status     alerts.h    what is due
 *   message.h   the formats               receiver.h  the Secret and the request
 */
#ifndef API_NOTIFY_NOTIFIERS_H
#define API_NOTIFY_NOTIFIERS_H

#include "lib/base/err.h"

struct api;
struct notifiers;

/* The API has an HTTP client. It and dir_fd, the member's directory, outlive the result. */
int notifiers_new(struct api *api, int dir_fd, struct notifiers **ret_notifiers) MUST_CHECK;
void notifiers_free(struct notifiers *all); /* accepts NULL */

#endif
