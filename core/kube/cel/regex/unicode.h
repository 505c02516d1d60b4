/* Properties of code points, from the Unicode Character Database (UAX #44). Names are compared
 * without regard to case, spaces, hyphens and underscores. */
#ifndef CEL_REGEX_UNICODE_H
#define CEL_REGEX_UNICODE_H

#include "lib/base/str.h"

enum { UNICODE_MAX = 0x10ffff };

/* A set of general categories has a bit for each. */
uint32_t unicode_category(uint32_t c);
/* Of a name such as "Lu", "Letter", "Any" or "Assigned"; 0 if it is unknown. */
uint32_t unicode_categories_named(struct str name);

/* Scripts have numbers; 0 is none. */
uint32_t unicode_script(uint32_t c);
uint32_t unicode_script_named(struct str name);

bool unicode_name_is(struct str name, const char *known);

/* The next code point that equals c under simple case folding. Repeated, it returns to c. */
uint32_t unicode_next_case(uint32_t c);

#endif
