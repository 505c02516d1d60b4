/* Error responses as a metav1.Status, whose message kubectl shows. */
#ifndef WIRE_HTTP_HTTP_STATUS_H
#define WIRE_HTTP_HTTP_STATUS_H

#include "lib/net/http/http_server.h"

/* r is gone after this call. */
void http_reply_status(struct http_request *r, int status, const char *message);

#endif
