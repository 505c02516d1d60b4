/*
 * Regular expressions with the syntax and the matches of Go's regexp (pkg.go.dev/regexp/syntax), in
 * time linear in the text: threads advance together, without backtracking. The size of the program
 * and the steps of a match are bounded.
 */
#ifndef CEL_REGEX_REGEX_H
#define CEL_REGEX_REGEX_H

#include "lib/base/arena.h"

enum {
    REGEX_REPEAT = 1000,   /* of {n,m}, as RE2 */
    REGEX_PROGRAM = 200000, /* instructions */
    REGEX_NESTING = 1000, /* of the tree, as in Go */
};

struct regex;

/* Lives in the arena. -E_SYNTAX, worded as Go's regexp; -E_LIMIT (too large); -E_NOMEM. */
int regex_compile(struct arena *a, struct str pattern, struct regex **ret,
                  struct err *err) MUST_CHECK;

/* The same, for regex_find_group too. */
int regex_compile_groups(struct arena *a, struct str pattern, struct regex **ret,
                         struct err *err) MUST_CHECK;

/* Go's error for the expression, or NULL. Release 0.3.0 accepted these, so they still compile: nested
 * counts above REGEX_REPEAT, an unknown [:name:], (?-:x), and {n} or (?i)* with nothing to repeat. */
const char *regex_nonportable(const struct regex *r);

/* Whether the expression has a class such as \pL or \P{Greek}, which release 0.3.0 cannot compile. */
bool regex_has_unicode_class(struct str pattern);

struct regex_match {
    bool found;
    size_t start, end; /* bytes */
    uint64_t steps;    /* that it took */
};

/*
 * The leftmost match at or behind `from` (what is before it counts for ^ and \b), the first
 * alternative preferred. With `any`, only whether there is one. Past max_steps -E_LIMIT; -E_NOMEM.
 */
int regex_find(const struct regex *r, struct str text, size_t from, bool any, uint64_t max_steps,
               struct regex_match *ret) MUST_CHECK;
/* What the nth pair of parentheses, from 1 on, holds in the leftmost match; empty where it holds nothing. */
int regex_find_group(const struct regex *r, struct str text, unsigned group, uint64_t max_steps,
                     struct str *ret) MUST_CHECK;

#endif
