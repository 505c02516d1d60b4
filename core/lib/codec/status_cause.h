/* The details.causes of a Status, which tell a program what its message tells a person. */
#ifndef CODEC_STATUS_CAUSE_H
#define CODEC_STATUS_CAUSE_H

#include "lib/codec/json.h"

#define STATUS_CAUSE_NAMESPACE_TERMINATING "NamespaceTerminating" /* as in Kubernetes */
/* The request would succeed with ?plain=true, or with "force": true. */
#define STATUS_CAUSE_PLAIN_REQUIRED "PlainRequired"
#define STATUS_CAUSE_FORCE_REQUIRED "ForceRequired"
/* One for each volume that eraseVolumes must name: `field` is its name, and `message` its claim. */
#define STATUS_CAUSE_LAST_COPY "LastCurrentCopy"

/* The details of a Status whose only cause has this reason and this message. */
struct json *status_cause_details(struct arena *a, const char *reason, const char *message);
/* The cause with this reason, in the arena. NULL if there is none, or the text is no Status. */
const struct json *status_cause_find(struct arena *a, struct str status_text, const char *reason);

#endif
