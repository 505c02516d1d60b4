/* The check for operations that need all the rights of cluster-admin. */
#ifndef API_AUTH_ADMINISTRATOR_H
#define API_AUTH_ADMINISTRATOR_H

#include "controlplane/api/auth/auth.h"

/* Whether the request's user may use every verb on every resource, as auth_allows decides. */
static inline bool auth_is_administrator(struct api_request *r)
{
    const struct auth_ask everything = {.user = &r->user,
                                        .verb = "*",
                                        .is_resource = true,
                                        .group = "*",
                                        .version = "*",
                                        .resource = "*",
                                        .subresource = "",
                                        .ns = "",
                                        .name = "",
                                        .path = ""};
    return auth_allows(r, &everything, NULL);
}

#endif
