/* Writes a response to a blocking pipe. */
#ifndef DRIVERS_REPAIR_OUTPUT_H
#define DRIVERS_REPAIR_OUTPUT_H

#include "lib/codec/json.h"

/* -E_CLOSED: the reader has gone. */
int output_write(int fd, struct str bytes, struct err *err) MUST_CHECK;
/* One line of JSON, built in the arena, which is then cleared. */
int output_row(int fd, struct arena *a, const struct json *row, struct err *err) MUST_CHECK;
/* Waits until input_fd, which may be -1, is readable or the time is up. -E_CLOSED as above. */
int output_wait(int fd, int input_fd, int timeout_ms, struct err *err) MUST_CHECK;

#endif
