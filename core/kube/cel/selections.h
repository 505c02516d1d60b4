/* The field selections of a compiled expression: `a.b`, `a.?b` and `has(a.b)`. */
#ifndef CEL_SELECTIONS_H
#define CEL_SELECTIONS_H

#include "kube/cel/cel.h"

bool cel_program_selects(const struct cel_program *p, const char *variable, const char *field);
/* Makes `a.b__dot__c` select the key "b.c" of a map. Only for programs whose object types have no
 * fields that need escapes. `a` is the program's arena, and records a lack of memory. */
void cel_program_unescape_selections(struct arena *a, struct cel_program *p);

#endif
