/*
 * Records core/v1 Events in the background, and correlates them like client-go's EventCorrelator:
 *
 * - A repeated event raises the count of the existing Event.
 * - Similar events differ only in their message. From the tenth message on, they share one Event,
 *   "(combined from similar events): ...", until none has occurred for ten minutes.
 * - Each object may cause 25 writes per event type, and one more every five minutes. Beyond that,
 *   counts rise only in memory. Unlike in client-go, a new Event is always written.
 *
 * Events are sent in order, and kept while the API is unavailable. One that the API rejects is
 * dropped. The recorder remembers EVENT_RECORDS_MAX Events; beyond that it forgets those of the
 * object that was quiet for longest. If they have not been sent, it forgets the oldest of the
 * namespace with the most Events instead, with a warning.
 */
#ifndef CLIENT_EVENT_RECORDER_H
#define CLIENT_EVENT_RECORDER_H

#include "kube/client/client.h"

enum { EVENT_RECORDS_MAX = 4096, EVENT_MESSAGE_BYTES = 8192 }; /* a longer message is shortened */

/* No member is NULL; an empty one is left out. */
struct api_event {
    const char *api_version, *kind, *namespace, *name, *uid, *resource_version, *field_path;
    const char *component, *host;
    const char *type, *reason, *message;
};

struct event_recorder;

/* max_in_flight: concurrent requests. The client must outlive the recorder. */
int event_recorder_new(struct client *client, unsigned max_in_flight,
                       struct event_recorder **ret_recorder) MUST_CHECK;
/* Drops what has not been sent. Accepts NULL. */
void event_recorder_free(struct event_recorder *r);
/* Copies the event. If memory runs out, it is logged instead. */
void event_record(struct event_recorder *r, const struct api_event *e);

#endif
