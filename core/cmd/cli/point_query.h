/*
 * Asks nodes to which points claims can be restored, through VolumeJobs of the type List. Each job
 * is deleted once it has a result; the leader deletes those of an interrupted command.
 */
#ifndef CLI_POINT_QUERY_H
#define CLI_POINT_QUERY_H

#include "cmd/cli/session.h"

enum point_query_state {
    POINT_QUERY_NEW,
    POINT_QUERY_RUNNING,
    POINT_QUERY_SUCCEEDED,
    POINT_QUERY_FAILED,      /* on the node, or the node is down */
    POINT_QUERY_FORBIDDEN,   /* the user may not use VolumeJobs */
    POINT_QUERY_UNSUPPORTED, /* by the server, the stored format or the node, or for this claim */
};

struct point_query {
    const char *ns, *claim;
    const char *node;        /* NULL: the API chooses it */
    const struct json *spec; /* of a VolumeRestore */
    /* The result, which lives as long as the session. */
    enum point_query_state state;
    const char *why;        /* unless it has succeeded */
    const struct json *job; /* NULL if the API has refused it */
    struct str last_run;    /* of the points of this cluster, and of the selected point's */
};

struct point_query_options {
    bool keep_points;   /* otherwise status.points is dropped */
    bool wait_for_node; /* otherwise a query fails if its node stays not ready */
};

/* Runs the queries from the start, a few at a time. After success, each is in one of the last four
 * states. -E_INVALID: the API has rejected a spec. -E_NOT_FOUND: a `node` does not exist. */
int point_queries_run(struct session *s, struct point_query *const *queries, size_t count,
                      struct point_query_options options, struct err *err) MUST_CHECK;

enum point_origin { POINT_OF_THIS_CLUSTER, POINT_OF_PREDECESSOR, POINT_OF_OTHER_CLUSTER };

/* point: one of the query's. backup: the Backup that it has named. */
enum point_origin point_query_origin(const struct point_query *q, const struct json *backup,
                                     const struct json *point);

/* Of a query that has succeeded: why a point may be missing from its result. backup: the one that
 * it has named. entry: that of the source claim in its status, or NULL. Each line begins with
 * indent. */
void point_query_warn(const struct point_query *q, const struct json *backup,
                      const struct json *entry, const char *indent, FILE *to);

enum { POINT_SHORT_ID_DIGITS = 8 }; /* as restic prints a snapshot, and enough to select it */

#endif
