/*
 * The result of health checks. Everything in core/kube/health is pure: it judges API objects, for
 * trials, `keelson health`, a node's screen and the web console.
 *
 *   node.h       one node, by itself or against its state before a change
 *   findings.h   a machine's faults, which stay until they are acknowledged
 *   workloads.h  the applications on a node, against their state before a change
 *   ports.h      who does not get a port of a node
 *   cluster.h    all other objects
 *   settings.h   whether a configuration leaves room for pods; pressure.h has the thresholds
 */
#ifndef HEALTH_REPORT_H
#define HEALTH_REPORT_H

#include "lib/codec/json.h"

enum { HEALTH_MESSAGE_BYTES = 3072 }; /* for several failing paths, each with its commands */

struct health_report {
    struct arena *arena; /* of the findings; check its `failed` at the end */
    int64_t now_ms;      /* by the cluster's clock */
    /* Arrays of {reason, message, since, object: {apiVersion, kind, namespace, name}}, with
     * `member` if one has reported it. A message names its object. The subject is healthy without
     * problems. */
    struct json *problems, *notes;
    uint32_t max_findings;   /* in each array; 0: no limit */
    uint32_t omitted;        /* because of that limit */
    uint32_t unacknowledged; /* problems that only their owner can end; each has an `id` */
    bool awaits_nodes;       /* a problem is that a node has yet to report after a start */
};

struct health_subject {
    const char *api_version, *kind;
    const struct json *object; /* NULL: the kind as a whole */
};

struct health_finding {
    struct health_subject subject;
    bool problem;
    const char *reason; /* a few words */
    const char *since;  /* RFC 3339; NULL or "": unknown */
};

void health_report_init(struct health_report *r, struct arena *a, int64_t now_ms);
/* Copies all that it needs. Returns the element, or NULL if it is omitted. */
struct json *health_report_add(struct health_report *r, struct health_finding finding,
                               const char *fmt, ...) PRINTF_LIKE(3, 4);
/* The messages of the notes. One that several nodes or members have is there once, for the first,
 * and ends with the others. */
const struct json *health_report_merge_notes(const struct health_report *r);
/* The message of the first problem, or "". */
const char *health_report_first(const struct health_report *r);

#endif
