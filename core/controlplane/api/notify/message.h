/* The HTTP request that tells a receiver of alerts, in each format of a Notifier. Pure. */
#ifndef API_NOTIFY_MESSAGE_H
#define API_NOTIFY_MESSAGE_H

#include "controlplane/api/notify/alerts.h"
#include "lib/net/http/http1.h"

enum message_format {
    MESSAGE_ALERTMANAGER, /* API v2: all firing alerts, and those that have just been resolved */
    MESSAGE_NTFY,         /* this and the next two: what has changed */
    MESSAGE_SLACK,
    MESSAGE_JSON,
    MESSAGE_HEARTBEAT, /* a GET, without alerts */
    MESSAGE_FORMATS,
};

enum {
    MESSAGE_TEXT_BYTES = 3800, /* ntfy turns 4,096 into an attachment; Slack splits at 4,000 */
    MESSAGE_MAX_HEADERS = 5,   /* the last one is left for the credentials */
};

struct message_content {
    enum message_format format;
    const char *cluster;
    const struct alerts *alerts; /* NULL: a test */
    int64_t unix_s;
};

struct message {
    const char *method;
    const char *path; /* that the URL must end with, or "" */
    struct http_header headers[MESSAGE_MAX_HEADERS];
    size_t header_count;
    struct str body;
};

/* Of spec.format. MESSAGE_FORMATS: it is none. */
enum message_format message_format_of(struct str name);
/* In the arena. -E_NOMEM. */
int message_make(struct arena *a, const struct message_content *content,
                 struct message *ret_message) MUST_CHECK;

#endif
