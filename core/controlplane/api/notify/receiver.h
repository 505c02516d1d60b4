/*
 * Where a Notifier's messages go. Its Secret has the key `url`, and optionally `token`, or
 * `username` and `password`. No error repeats any of them, except for the URL's host.
 */
#ifndef API_NOTIFY_RECEIVER_H
#define API_NOTIFY_RECEIVER_H

#include "controlplane/api/notify/message.h"
#include "lib/net/http/url_client.h"

#define RECEIVER_NAMESPACE "kube-system"

enum { RECEIVER_TIMEOUT_MS = 10 * 1000 };

struct receiver {
    struct str url, authorization; /* the latter may be empty */
    struct str ca_pem;             /* trusted beside the default roots; may be empty */
};

/* In the arena. secret: NULL if it does not exist. -E_NOT_FOUND, -E_INVALID, -E_NOMEM. */
int receiver_read(struct arena *a, const struct json *spec, const struct json *secret,
                  struct receiver *ret_receiver, struct err *err) MUST_CHECK;

struct delivery {
    const struct receiver *receiver;
    const struct message *message;
    void (*end)(void *ctx, const struct url_result *result);
    void *ctx;
};

/* As url_request_start. Redirects are not followed. */
int receiver_send(struct url_client *client, struct arena *a, const struct delivery *d,
                  struct url_request **ret_request, struct err *err) MUST_CHECK;

#endif
