/* The changes that can affect a cluster's objects, of the newest release that has any, and how to
 * find those. Each has its row, with the remedy, in docs/operate/upgrade-steps.md. */
#ifndef CLI_UPGRADE_CHANGES_H
#define CLI_UPGRADE_CHANGES_H

#include "lib/codec/json.h"

#define UPGRADE_CHANGES_RELEASE "0.4.0"

struct upgrade_change {
    const char *summary;
    const char *list; /* a path in the API */
    /* Whether an item of the list is affected. NULL: all are. */
    bool (*affects)(const struct json *object, const struct json *related);
    const char *related; /* NULL, or the path of the list or object that `affects` compares with */
};

/* Rows with the same summary are adjacent. The last has a NULL summary. */
extern const struct upgrade_change upgrade_changes[];

#endif
