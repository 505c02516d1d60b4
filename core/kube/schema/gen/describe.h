/* The texts of descriptions.tsv, whose head says how it is written. */
#ifndef SCHEMA_GEN_DESCRIBE_H
#define SCHEMA_GEN_DESCRIBE_H

#include <stdio.h>

/* NULL, or what is wrong; *ret_line says where. */
const char *describe_read(const char *path, int *ret_line);
/* Of a type, by its short name, or of one of its fields ("" for the type); "" when there is none. */
const char *describe_find(const char *type, const char *field);
/* Parts for types, and lines of them for fields, that nothing has asked for: the first, or NULL. */
const char *describe_unused(void);

#endif
