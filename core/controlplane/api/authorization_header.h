/* The Authorization header with which the API server calls a configured webhook. */
#ifndef API_AUTHORIZATION_HEADER_H
#define API_AUTHORIZATION_HEADER_H

#include "lib/codec/json.h"

/* From the member `token`, or `username` and `password`. NULL: none, or the arena has failed. */
const char *authorization_header_of(struct arena *a, const struct json *settings);

#endif
