/*
 * One Notifier in one member: sends what is due, retries, and writes the status.
 *
 * While this member leads, its memory is authoritative and the status is a copy for the next
 * leader. So a full store stops no message. A message is repeated if the leader fails between the
 * receiver's response and that write.
 */
#ifndef API_NOTIFY_NOTIFIER_H
#define API_NOTIFY_NOTIFIER_H

#include "controlplane/api/notify/alerts.h"
#include "kube/client/event_recorder.h"

#define NOTIFIERS_PATH "/apis/machine.keelson.dev/v1alpha1/notifiers"

struct api;
struct notifier;

struct notifier_context { /* outlives the notifiers */
    struct api *api;
    struct client *client; /* whose writes require leadership */
    struct event_recorder *events;
    int dir_fd; /* for quorum_record.h */
};

/* NULL: out of memory. */
struct notifier *notifier_new(const struct notifier_context *context, const struct json *object);
void notifier_free(struct notifier *n); /* accepts NULL */

/* Acts on a check. leading: this member leads, and has just reached a quorum. Otherwise the check
 * has at most the problem that quorum is lost, and neither tests nor heartbeats are sent. */
void notifier_step(struct notifier *n, const struct json *object, const struct alerts_check *check,
                   bool leading);
/* Whether it has reported lost quorum, or is about to, and not yet its return. */
bool notifier_reports_quorum(const struct notifier *n);

#endif
