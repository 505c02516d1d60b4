/*
 * The transport of port/machine_report.h. `node` sends an empty MSG_REPORT, and the supervisor
 * responds with one as soon as anything has changed since its last response, or since `node`
 * started. So at most one report is ever under way.
 */
#ifndef LINK_MACHINE_REPORT_H
#define LINK_MACHINE_REPORT_H

#include "link/role_env.h"
#include "port/machine_report.h"

void machine_report_request(struct role_env *env);
/* The other direction: a MSG_REPORT with TAG_TEXT, the node's health for its screen. */
void machine_report_health(struct role_env *env, const char *line);
void machine_report_put(struct imsg_out *m, const struct machine_report *report);
/* Fields that are missing or malformed are zero. */
void machine_report_get(const struct imsg_in *m, struct machine_report *ret_report);

#endif
