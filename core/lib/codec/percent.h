/* Percent-decoding (RFC 3986, section 2.1). What a decoded text may hold is for the caller to say.
 */
#ifndef CODEC_PERCENT_H
#define CODEC_PERCENT_H

#include "lib/base/arena.h"

/* The byte that "%XX" at s.p[at] stands for; -1 when no whole escape begins there. */
int percent_byte(struct str s, size_t at);
/* A terminated copy in the arena. plus: '+' is a space, as in a query. -E_SYNTAX, -E_NOMEM. */
int percent_decode(struct arena *a, struct str s, bool plus, struct str *ret) MUST_CHECK;

#endif
