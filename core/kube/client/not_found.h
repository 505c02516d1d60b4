/* Tells the two meanings of a 404 from the API server apart. */
#ifndef CLIENT_NOT_FOUND_H
#define CLIENT_NOT_FOUND_H

#include "kube/client/client.h"

/* Whether the object does not exist. The 404 for a path that is not served, such as that of a
 * deleted CRD, says nothing about an object. */
static inline bool client_object_not_found(const struct client_reply *reply)
{
    return reply->rc == -E_NOT_FOUND &&
           !cstr_eq(reply->message, "the server could not find the requested resource");
}

#endif
