/* What a request reads from usage records: the series of one key, or the totals of a scope. */
#ifndef API_USAGE_QUERY_H
#define API_USAGE_QUERY_H

#include "controlplane/api/usage/record.h"
#include "controlplane/api/usage/window.h"

struct usage_query {
    struct usage_window window;
    enum usage_scope scope;
    char key[USAGE_KEY_MAX + 1]; /* "": the totals */
};

struct usage_result {
    double (*points)[USAGE_PODS]; /* of a key: the values before USAGE_PODS, for each step */
    struct usage_table totals;    /* by keys without a UID */
    int64_t sampled_minutes;
    bool limited;     /* a record had USAGE_OTHER, and not the key */
    char damaged[32]; /* the name of a file that could not be read completely, or "" */
};

/* Also after a failure (-E_NOMEM), the result needs usage_result_done. */
int usage_result_init(struct usage_result *result, const struct usage_query *q) MUST_CHECK;
void usage_result_done(struct usage_result *result);
/* Ignores a record that is not entirely within the window. */
void usage_result_add(struct usage_result *result, const struct usage_query *q,
                      const struct usage_record *r);

#endif
