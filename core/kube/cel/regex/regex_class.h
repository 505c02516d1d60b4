/* Character classes. Named classes and case folding are looked up during the match, never expanded,
 * so that a class takes memory in proportion to its text. */
#ifndef CEL_REGEX_REGEX_CLASS_H
#define CEL_REGEX_REGEX_CLASS_H

#include "lib/base/arena.h"

struct regex_range {
    uint32_t low, high;
};

struct regex_named_class {   /* one of ascii, categories and script is set */
    const struct str *ascii; /* the first and last byte of each range */
    uint32_t categories, script;
    bool negated;
    bool never_folded; /* as \p{LC} in Go */
    const struct regex_named_class *next;
};

struct regex_class {
    struct regex_range *ranges;
    const struct regex_named_class *named;
    uint32_t range_count, named_count;
    bool fold, negated;
};

/* By "d" of \d, "alpha" of [:alpha:] and "Greek" of \p{Greek}. False: there is no such class. */
bool regex_perl_class(int letter, struct regex_named_class *ret);
bool regex_posix_class(struct str name, struct regex_named_class *ret);
bool regex_unicode_class(struct str name, struct regex_named_class *ret);

/* Both return -E_NOMEM or 0. */
int regex_class_add_range(struct arena *a, struct regex_class *set,
                          struct regex_range range) MUST_CHECK;
int regex_class_add_named(struct arena *a, struct regex_class *set,
                          struct regex_named_class named) MUST_CHECK;
/* Call it after the last addition. */
void regex_class_finish(struct regex_class *set);

bool regex_class_has(const struct regex_class *set, uint32_t c);

#endif
