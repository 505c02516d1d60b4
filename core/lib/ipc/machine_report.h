/*
 * The transport of lib/port/machine_report.h. `node`, `control` or `rescue` sends an empty
 * MSG_REPORT, and the supervisor responds with one as soon as anything has changed since its last
 * response, or since that role started. So at most one report to each is ever under way.
 */
#ifndef LINK_MACHINE_REPORT_H
#define LINK_MACHINE_REPORT_H

#include "lib/base/buf.h"
#include "lib/ipc/role_env.h"
#include "lib/port/machine_report.h"

typedef void machine_report_fn(void *ctx, const struct machine_report *report);

struct machine_report_watch {
    struct role_env *env;
    machine_report_fn *fn;
    void *ctx;
    struct buf last; /* the fields of the last report */
    struct loop_timer timer;
    int64_t silent_ms; /* of the supervisor, in whole ticks of that timer */
};

/* Passes each report to fn. While the supervisor's pings stay away, the report also lists `init`,
 * as REPORT_UNRESPONSIVE. A process has at most one watch. */
void machine_report_watch(struct machine_report_watch *w, struct role_env *env,
                          machine_report_fn *fn, void *ctx);
void machine_report_unwatch(struct machine_report_watch *w); /* accepts a zeroed one */
/* Passes the last report to fn again. */
void machine_report_repeat(struct machine_report_watch *w);
enum role_id machine_report_role(const struct process_report *p); /* or ROLE_NONE */

void machine_report_request(struct role_env *env);
/* From `control`: MSG_REMOVED, or MSG_FORMAT with its value. */
void machine_report_store(struct role_env *env, enum start_msg_type type, uint64_t value);
/* The other direction: a MSG_REPORT with TAG_TEXT, the node's health for its screen. */
void machine_report_health(struct role_env *env, const char *line);
/* Likewise with TAG_VALUE, from any role: the `publish` of lib/net/pool_notes.h. */
void machine_report_pools(void *env, struct str text);
void machine_report_put(struct imsg_out *m, const struct machine_report *report);
/* Fields that are missing or malformed are zero. */
void machine_report_get(const struct imsg_in *m, struct machine_report *ret_report);

#endif
