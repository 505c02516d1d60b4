/* A list of owned strings that ends with NULL and grows. */
#ifndef BASE_STR_LIST_H
#define BASE_STR_LIST_H

#include "lib/base/str.h"

char **str_list_new(void) MUST_CHECK; /* empty; NULL: out of memory */
void str_list_free(char **list);      /* accepts NULL */
size_t str_list_count(char *const *list);
/* Appends a copy unless the list has that text. May move the list. -E_NOMEM leaves it as it was. */
int str_list_add(char ***list, struct str text) MUST_CHECK;

#endif
