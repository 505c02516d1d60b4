/*
 * GET /logs/... and GET /support-bundle, for the kubelet's port and the rescue port. A privileged
 * operation produces each response as a file in memory, which is then streamed to the client, so
 * the serving process reads no log and holds no large buffer. The caller authorizes the client.
 *
 *   WAITING --its turn--> RUNNING --the operation's result--> SENDING --the last byte--> finished
 */
#ifndef LOGS_LOG_SERVICE_H
#define LOGS_LOG_SERVICE_H

#include "lib/net/http/http_server.h"
#include "lib/port/machine_operation.h"

/* Fewer run than the supervisor allows, so that readers of logs cannot hold up a reboot. */
enum { LOG_RESPONSES_MAX = 16, LOG_RESPONSES_RUNNING_MAX = 2 };

struct log_response;

struct log_service {
    struct loop *loop;
    struct machine_operations operations;
    struct list responses;
    struct loop_task dispatch;
};

void log_service_init(struct log_service *s, struct loop *loop,
                      struct machine_operations operations);
/* After its HTTP server has been freed. */
void log_service_done(struct log_service *s);

enum log_route { LOG_ROUTE_NONE, LOG_ROUTE_LOGS, LOG_ROUTE_BUNDLE };
enum log_route log_service_route(struct str path);

struct log_request {
    struct http_request *http;
    struct str path, query; /* as in the request's target */
    /* For a bundle, and copied: {name, settings, node, pods}, each optional. */
    const struct json *state;
    void (*finished)(void *ctx); /* from the loop; the response and `http` are gone */
    void *ctx;
};

/* On failure the caller responds: with the errors of log_query_parse, or -E_TOO_MANY. */
int log_response_start(struct log_service *s, const struct log_request *request,
                       struct log_response **ret_response, struct err *err) MUST_CHECK;
void log_response_drained(struct log_response *r);
/* The client has gone; `finished` is not called. Accepts NULL. */
void log_response_abandon(struct log_response *r);

#endif
