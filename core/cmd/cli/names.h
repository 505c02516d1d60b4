/* The placeholders of the table (table.h) that stand for objects of the cluster. */
#ifndef CLI_NAMES_H
#define CLI_NAMES_H

#include "lib/base/arena.h"
#include "lib/base/err.h"

struct names_kind {
    const char *placeholder;
    const char *api, *plural; /* of its list; api NULL: it is not completed */
    const char *short_name;   /* or NULL */
    const char *prefix;       /* what commands expect before the name */
    bool namespaced;
};

/* A placeholder may have several rows. */
extern const struct names_kind names_kinds[]; /* ended by a NULL placeholder */

bool names_match(const struct names_kind *k, struct str placeholder);
/* Whether the word begins with KIND/, in any spelling of kubectl. */
bool names_is_kind(const struct names_kind *k, const char *word);
/* Turns KIND/NAME into what commands expect. Other words stay. */
const char *names_without_kind(struct arena *a, struct str placeholder, const char *word);
/* After the API has refused a request for `path`: if the name in it is at fault, `err` also says
 * where to find the right one. missing: the name of an object that the API lacks, or empty. */
void names_explain(const char *path, struct str missing, struct err *err);

#endif
