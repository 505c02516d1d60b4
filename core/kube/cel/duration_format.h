/* Strings of a schema with `format: duration`: Go's durations, or counts with units such as "3
 * days". */
#ifndef CEL_DURATION_FORMAT_H
#define CEL_DURATION_FORMAT_H

#include "lib/base/str.h"

/* As upstream, it skips words that are no units, and lets the sum wrap around. */
bool duration_format_parse(struct str text, int64_t *ret_ns);

#endif
