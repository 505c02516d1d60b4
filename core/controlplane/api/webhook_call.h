/* One call of an admission or conversion webhook. */
#ifndef API_WEBHOOK_CALL_H
#define API_WEBHOOK_CALL_H

#include "controlplane/api/request.h"
#include "lib/net/http/url_client.h"

struct webhook_client {
    const struct json *spec; /* has the clientConfig */
    int timeout_s;
    struct url_tls *tls; /* for its caBundle; created by the first call */
};

struct webhook_call;
/* rc 0: a 2xx response. Otherwise the message says what went wrong, in upstream's words. */
typedef void webhook_done_fn(void *ctx, int rc, struct str body, const char *message);
/* Calls `done` once, unless this fails or the call is freed.
 * -E_TOO_MANY: `holder` is over its share of calls. */
int webhook_call_new(struct api *api, const char *holder, struct webhook_client *h, struct str body,
                     webhook_done_fn *done, void *ctx, struct webhook_call **ret,
                     struct err *err) MUST_CHECK;
void webhook_call_free(struct webhook_call *c);
void webhook_close(struct webhook_client *h);

#endif
