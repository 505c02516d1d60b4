/* The changes that can affect a cluster's objects, of the newest release that has any, and how to
 * find those. Each has its row, with the remedy, in docs/operate/upgrade-steps.md. */
#ifndef CLI_UPGRADE_CHANGES_H
#define CLI_UPGRADE_CHANGES_H

#include "codec/json.h"

#define UPGRADE_CHANGES_RELEASE "0.3.0"

enum { UPGRADE_CHANGE_LISTS = 2, UPGRADE_CHANGE_TEXTS = 2 };

struct upgrade_change {
    const char *summary;
    const char *lists[UPGRADE_CHANGE_LISTS]; /* paths in the API */
    const char *path;                        /* in an object; * is each element or member */
    /* A value there is affected if it contains one of the texts, or passes the test. With neither,
     * any value is. */
    const char *texts[UPGRADE_CHANGE_TEXTS];
    bool (*test)(const struct json *value);
};

extern const struct upgrade_change upgrade_changes[]; /* ends with a NULL summary */

bool upgrade_change_affects(const struct upgrade_change *change, const struct json *object);

#endif
