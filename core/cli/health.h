/* Judges a cluster's health from its objects. */
#ifndef CLI_HEALTH_H
#define CLI_HEALTH_H

#include "codec/json.h"

struct health_objects { /* lists; NULL if the API does not serve the kind */
    const struct json *members, *nodes, *machines, *upgrades, *configurations, *backups;
    const struct json *reports; /* the members' own, from /problems */
    /* The user may not list them. */
    bool upgrades_forbidden, configurations_forbidden, backups_forbidden, reports_forbidden;
    /* Just after the API server's start, a Node is as it was before unless its Lease has been
     * renewed since. NULL at other times. */
    const struct json *leases;
    bool leases_forbidden;
    int64_t started_ms;
    int64_t ca_expiry_ms, own_expiry_ms; /* own: of the user's certificate; 0: unknown */
    int64_t now_ms;                      /* by the cluster's clock */
};

struct health_report {
    const char *quorum;            /* one line */
    const char *certificates;      /* one line, or "" */
    struct json *problems, *notes; /* arrays of lines; the cluster is healthy without problems */
    bool awaits_nodes;             /* a problem is that a node has yet to report after a start */
};

/* All of the report is in the arena. -E_NOMEM. */
int health_assess(struct arena *a, const struct health_objects *objects,
                  struct health_report *ret_report) MUST_CHECK;

#endif
