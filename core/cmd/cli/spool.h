/*
 * A temporary file in $TMPDIR or /tmp that is written once and then read in any order. It is
 * encrypted with a key that only this process has, so no Secret reaches the disk in clear text.
 */
#ifndef CLI_SPOOL_H
#define CLI_SPOOL_H

#include "lib/port/workstation.h"

struct spool;

int spool_new(struct spool **ret_spool, struct err *err) MUST_CHECK;
void spool_free(struct spool *s); /* accepts NULL */
uint64_t spool_size(const struct spool *s);
int spool_append(struct spool *s, struct str bytes, struct err *err) MUST_CHECK;
/* Reads up to n bytes; *ret_n < n only at the end. */
int spool_read(struct spool *s, uint64_t at, void *p, size_t n, size_t *ret_n) MUST_CHECK;

/* The file alone, for what is not secret. It is never committed. name must outlive it. */
int spool_open_plain(struct workstation_output *file, char name[PATH_MAX],
                     struct err *err) MUST_CHECK;

#endif
