/* Reads the tokens of a regular expression that stand for one character: literals, escapes and
 * classes. After an error, rc is set and results are to be ignored. */
#ifndef CEL_REGEX_REGEX_LEX_H
#define CEL_REGEX_REGEX_LEX_H

#include "kube/cel/regex/regex_class.h"

struct regex_lexer {
    struct arena *arena; /* for classes */
    struct str text;     /* valid UTF-8 */
    size_t at;
    bool skip_posix_search; /* the rest of the text has been searched for ":]" */
    int rc;
    struct err first_error; /* also one that was tolerated */
};

/* Both quote the text from `from` to `to`. See regex_nonportable for tolerated errors. */
void regex_lex_fail(struct regex_lexer *x, const char *what, size_t from, size_t to);
void regex_lex_tolerate(struct regex_lexer *x, const char *what, size_t from, size_t to);

int regex_lex_peek(const struct regex_lexer *x, size_t ahead); /* a byte; -1 after the end */
bool regex_lex_accept(struct regex_lexer *x, const char *text);
int regex_lex_char(struct regex_lexer *x); /* a code point; -1 at the end */
/* Moves past the next `end`, or else to the end of the text and returns false. */
bool regex_lex_until(struct regex_lexer *x, char end, struct str *ret);

/* A character that may be escaped. */
uint32_t regex_lex_literal(struct regex_lexer *x);
/* [a-z], \d or \pL; NULL if something else follows. */
const struct regex_class *regex_lex_class(struct regex_lexer *x, bool fold);
/* All cases of a character; NULL if it has only one. */
const struct regex_class *regex_lex_cases(struct regex_lexer *x, uint32_t c);

#endif
