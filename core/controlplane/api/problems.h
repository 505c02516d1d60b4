/*
 * Faults that leave the API up, but that the owner must hear of. Each member keeps its own in
 * memory, logs them when they begin and end, and publishes them in the background to `keelson
 * health`, whichever member that asks. They never fail a readiness check.
 */
#ifndef API_PROBLEMS_H
#define API_PROBLEMS_H

#include "lib/base/str.h"

#define HEALTH_REPORT_PATH "/health-report" /* about/health_report.h */

struct api;
struct arena;
struct json;

enum api_severity {
    API_WARNING, /* `keelson health` prints it, and the cluster counts as healthy */
    API_PROBLEM, /* the cluster is not healthy */
    /* Problems too, from lib/loop/failure_reporter.h. A tenant can cause them, so they are listed
     * apart, and take no room from other problems. */
    API_RECONCILE,
    API_NAMESPACE_RECONCILE,
    API_SEVERITIES,
};

/* Adds or replaces the message of `key`, which is copied. The message names the place and the
 * remedy. Repeating it is cheap; a changed one is published with a rate limit. A member keeps
 * 1,024 messages of up to 700 bytes. */
void api_problem_set(struct api *api, const char *key, enum api_severity severity,
                     const char *format, ...) __attribute__((format(printf, 4, 5)));
/* After api_problem_set: the fault concerns this object of a built-in resource, and not the member.
 * reason: a few words, without a comma. Other resources, and an empty name, have no effect. */
void api_problem_about(struct api *api, const char *key, const char *reason, const char *plural,
                       struct str ns, struct str name);
/* A warning that a shared pool has run short, which ends a minute after the last call. */
void api_problem_note(struct api *api, const char *pool_name, const char *message);
/* Accepts a key that is not set. */
void api_problem_clear(struct api *api, const char *key);

/* ---- for api.c and about/problem_reports.c ---- */

struct api_problem_state {
    size_t count;
    uint64_t changes;    /* rises when a fault begins, ends or changes its severity */
    uint64_t rewordings; /* rises when a message changes */
};

int api_problems_new(struct api *api) MUST_CHECK;
void api_problems_free(struct api *api);
void api_problems_tick(struct api *api);
struct api_problem_state api_problems_state(const struct api *api);
/* Adds the arrays "problems", "warnings" and, unless it is empty, "reconciles", with as many
 * messages as fit in max_bytes of JSON. A line counts those of a severity that do not. Also adds
 * their objects, as about/problem_reports.h shows. */
void api_problems_list(struct api *api, struct arena *a, size_t max_bytes, struct json *report);

#endif
