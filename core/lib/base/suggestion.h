/* Finds what a mistyped word may have meant. */
#ifndef BASE_SUGGESTION_H
#define BASE_SUGGESTION_H

#include "lib/base/str.h"

struct suggestion {
    struct str typed; /* the rest starts as zeros */
    unsigned distance;
    char text[192];
};

/* Keeps the nearest words, if they are near enough. shown: what to suggest for this one. */
void suggestion_offer(struct suggestion *s, const char *word, const char *shown);
/* Once, at the end: "; did you mean 'a' or 'b'?", or "". */
const char *suggestion_text(struct suggestion *s);

#endif
