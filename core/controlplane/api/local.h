/* The in-process transport: client requests straight into the api, as a named user. */
#ifndef API_LOCAL_H
#define API_LOCAL_H

#include "controlplane/api/api.h"
#include "kube/client/client.h"
#include "kube/client/object.h"

/* user is copied; groups: NULL-terminated, kept. Every request of ret_client acts as user. */
int api_local_client(struct api *api, const char *user, const char *const *groups,
                     struct client *ret_client) MUST_CHECK;

/* Each watch of such a client that has been sent every event gets a bookmark. */
void api_local_request_bookmarks(struct client *client);

/* Whether one of these clients sent the request. */
bool api_local_sent(const struct api_request *r);

/* For clients that run only on the leader: none of their writes is applied after the next leader has
 * started, whose controllers may have made the same decision again. */
void api_local_require_leader(struct client *client);

/* Acts as service account kube-system/ACCOUNT, which need not be there. */
int api_account_client(struct api *api, const char *account, struct client *ret_client) MUST_CHECK;

#endif
