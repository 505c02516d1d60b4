/* Authorizes and serves the requests of the rescue port. See rescue.h for the routes. */
#ifndef RESCUE_REQUESTS_H
#define RESCUE_REQUESTS_H

#include "logs/log_service.h"
#include "wire/revocation_list.h"

/* The context of rescue_handlers. */
struct rescue_server {
    struct machine_operations operations;
    struct log_service logs;
    const char *node_name;
    const struct json *settings;
    bool appliance;
    bool has_trust;
    struct revocation_list revocations;
    uint64_t request_count; /* including those that were refused */
};

extern const struct http_server_handlers rescue_handlers;

#endif
