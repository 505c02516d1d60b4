/*
 * The CRI streaming server for exec, attach and port-forward: a loopback URL with a single-use
 * token that expires after a minute and needs no certificate. The port is open only while tokens
 * are outstanding.
 */
#ifndef NODE_SERVER_STREAM_TOKENS_H
#define NODE_SERVER_STREAM_TOKENS_H

#include "node/kubelet/types.h"

enum { STREAM_TOKEN_URL_BYTES = 128 };

struct stream_tokens;

struct stream_token_target {
    const char *pod_uid, *container_id; /* without a container: port-forward */
    bool exec;                          /* or attach */
    struct str query;                   /* as port 10250 takes it */
};

int stream_tokens_issue(struct server *s, const struct stream_token_target *t,
                        char ret_url[STREAM_TOKEN_URL_BYTES], struct err *err) MUST_CHECK;
void stream_tokens_free(struct stream_tokens *all); /* accepts NULL */

#endif
