/*
 * The options of logs, exec, attach and port-forward. The API server decodes the client's query,
 * and encodes the result for the kubelet in the one spelling that every release reads alike. The
 * kubelet decodes with the same functions. Source: k8s.io/api/core/v1, PodLogOptions and the like.
 */
#ifndef WIRE_POD_OPTIONS_H
#define WIRE_POD_OPTIONS_H

#include "lib/codec/json.h"
#include "lib/net/url.h"

struct pod_log_options {
    struct str container;
    bool follow, previous, timestamps;
    int64_t since_seconds, tail_lines, limit_bytes; /* -1: not given */
    struct str since_time;                          /* empty: not given */
    int64_t since_time_us;
};

/* -E_BAD_REQUEST: a value has the wrong type. -E_INVALID: it is out of range. */
int pod_log_options_decode(const struct url_query *q, struct pod_log_options *ret_options,
                           struct err *err) MUST_CHECK;
/* Appends the query to a kubelet's path. The container is part of that path. */
void pod_log_options_encode(struct buf *target, const struct pod_log_options *o);

enum pod_stream { POD_EXEC, POD_ATTACH, POD_PORT_FORWARD };
/* The kubelet has its own names for some parameters. */
enum pod_query_names { POD_QUERY_API, POD_QUERY_KUBELET };

/* The members of PodExecOptions, PodAttachOptions or PodPortForwardOptions, as admission sees them:
 * false and empty ones are absent. -E_BAD_REQUEST, -E_NOMEM. */
int pod_stream_options_decode(struct arena *a, const struct url_query *q, enum pod_stream stream,
                              enum pod_query_names names, struct json **ret_options,
                              struct err *err) MUST_CHECK;
/* As pod_log_options_encode. */
void pod_stream_options_encode(struct buf *target, const struct json *options);

#endif
