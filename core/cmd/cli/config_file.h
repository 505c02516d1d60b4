/* keelson.yaml, as the commands read and write it. */
#ifndef CLI_CONFIG_FILE_H
#define CLI_CONFIG_FILE_H

#include <limits.h>

#include "lib/codec/json.h"

enum { CONFIG_FILE_ARENA_BYTES = 32 * 1024 * 1024 };

/* An empty file is refused. */
int config_file_read(struct arena *a, const char *path, struct str *ret_text,
                     struct err *err) MUST_CHECK;
/* Validates it as a node does, and also refuses mistyped addresses. name: for messages. */
int config_file_check(const char *name, struct str text, struct err *err) MUST_CHECK;
/* Validates it, and returns all of its keys as an object. */
int config_file_parse(struct arena *a, const char *name, struct str text, struct json **ret_keys,
                      struct err *err) MUST_CHECK;
/* The valid text of these keys. */
int config_file_format(struct arena *a, const struct json *keys, struct str *ret_text,
                       struct err *err) MUST_CHECK;
/* Saves text, which is about to be replaced in the file or image at path, as PATH.XXXXXXXX.yaml.
 * The name follows from the text, so that one copy never replaces another. */
int config_file_save(const char *path, struct str text, char ret_copy[PATH_MAX],
                     struct err *err) MUST_CHECK;
/* What `keelson config put` does, with its output. */
int config_file_put(const char *image, const char *name, struct str text,
                    struct err *err) MUST_CHECK;

#endif
