/* Files that a user names. They may be pipes; "-" is standard input. */
#ifndef CLI_INPUT_H
#define CLI_INPUT_H

#include "lib/base/arena.h"

/* The whole file, terminated. -E_TOO_LARGE as soon as it exceeds max_bytes. */
int input_read(struct arena *a, const char *path, size_t max_bytes, struct str *ret_text,
               struct err *err) MUST_CHECK;
/* A file with a passphrase, untrimmed (lib/codec/passphrase_text.h). -E_INVALID: it is UTF-16. */
int input_read_passphrase(struct arena *a, const char *path, struct str *ret_text,
                          struct err *err) MUST_CHECK;
/* ret_size_bytes: -1 unless it is a regular file. A directory is refused. */
int input_open(const char *path, int *ret_fd, int64_t *ret_size_bytes, struct err *err) MUST_CHECK;
/* Adds to a syntax error what an editor or the clipboard may have put into this YAML unseen. */
void input_explain_yaml(struct str text, struct err *err);

#endif
