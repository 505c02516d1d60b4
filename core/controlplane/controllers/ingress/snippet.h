/* Reads configuration snippets of nginx, and tells whether they restrict access. Any text is
 * accepted. Source: nginx.org, "Alphabetical index of directives". */
#ifndef CTL_INGRESS_SNIPPET_H
#define CTL_INGRESS_SNIPPET_H

#include "controlplane/controllers/ingress/restriction.h"

enum { DIRECTIVE_WORDS = 4 };

struct directive { /* views into the snippet */
    enum { DIRECTIVE_SIMPLE, DIRECTIVE_BLOCK_START, DIRECTIVE_BLOCK_END } kind;
    struct str words[DIRECTIVE_WORDS]; /* the first ones, without quotes; empty beyond count */
    size_t count;
    struct str arguments; /* all that follows the name, as written; with a Lua block */
};

/* Takes the next directive from *rest. False: there is none. */
bool snippet_next(struct str *rest, struct directive *ret_directive);
/* A terminated copy of a word, with its backslash escapes resolved. */
struct str snippet_unescape(struct arena *a, struct str word);
/* scope: what a restriction outside a location closes. */
struct restriction snippet_restriction(struct arena *a, struct str snippet,
                                       enum restriction_kind scope);

#endif
