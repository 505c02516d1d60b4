/* Command lines as Go's pflag reads them: --name=value, --name value, or --name for a boolean. */
#ifndef ENVTEST_FLAGS_H
#define ENVTEST_FLAGS_H

#include "lib/base/buf.h"
#include "lib/codec/json.h"

#define FLAG_IGNORED "has no effect"

struct flag {
    const char *name; /* NULL ends a table */
    enum { FLAG_TEXT, FLAG_BOOL, FLAG_LIST } type;
    const char *help;
    const char *only; /* the one value that is supported, or NULL */
};

/* An object with a string, a boolean or an array of strings for each flag that is given. Lists are
 * split at commas, and may be repeated. -E_INVALID names what is not in the table. -E_NOMEM. */
int flags_parse(struct arena *a, const struct flag *table, int argc, char **argv,
                struct json **ret_flags, struct err *err) MUST_CHECK;
/* envtest looks for lines that start with a flag. */
void flags_write_help(const struct flag *table, struct buf *out);
bool flags_parse_bool(struct str text, bool *ret_value);

#endif
