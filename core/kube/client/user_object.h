/* Requests whose body the user has written. */
#ifndef CLIENT_USER_OBJECT_H
#define CLIENT_USER_OBJECT_H

#include "kube/client/client.h"

/* As client_do, but an invalid object is not logged: it is no fault of the sender, and the API's
 * message could quote a secret. */
int client_do_user_object(struct client *c, const struct client_request *r, client_reply_fn *done,
                          void *ctx, struct client_call **ret_call) MUST_CHECK;

#endif
