/*
 * Variables from files that an earlier container has written into an emptyDir (KEP-3721). A line is
 * blank, a # comment, NAME='value' (taken literally, over several lines if need be) or NAME=value.
 */
#ifndef NODE_CONTAINERS_ENV_FILE_H
#define NODE_CONTAINERS_ENV_FILE_H

#include "lib/base/map.h"
#include "node/kubelet/types.h"

/* Maps each name to its first value, a struct str in the arena that points into text. -E_NOMEM;
 * -E_SYNTAX with the line: `values` has what stands before it. */
int env_file_parse(struct arena *a, struct str text, struct map *values,
                   struct err *err) MUST_CHECK;

/* Reads the files that the container names, if any, and goes on to create it. */
void env_files_fetch(struct container *c);
/* Of a fileKeyRef, until env_files_free. -E_NOT_FOUND: no such file or key. */
int env_files_value(const struct container *c, const struct json *ref, struct str *ret_value,
                    struct err *err) MUST_CHECK;
void env_files_free(struct container *c);

#endif
