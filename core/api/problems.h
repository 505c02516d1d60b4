/*
 * Faults that leave the API up, but that the owner must hear of. Each member keeps its own in
 * memory, logs them when they begin and end, and publishes them in the background to `keelson
 * health`, whichever member that asks. They never fail a readiness check.
 */
#ifndef API_PROBLEMS_H
#define API_PROBLEMS_H

struct api;

enum api_severity {
    API_WARNING, /* `keelson health` prints it, and the cluster counts as healthy */
    API_PROBLEM, /* the cluster is not healthy */
};

/* Adds or replaces the message of `key`, which is copied. The message names the place and the
 * remedy. Repeating it is cheap; a changed one is published with a rate limit. */
void api_problem_set(struct api *api, const char *key, enum api_severity severity,
                     const char *format, ...) __attribute__((format(printf, 4, 5)));
/* Accepts a key that is not set. */
void api_problem_clear(struct api *api, const char *key);

#endif
