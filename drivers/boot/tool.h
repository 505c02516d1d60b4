/* Runs the image's static tools (modprobe, e2fsck, tune2fs, mke2fs, blkid) from a setup step. */
#ifndef DRIVERS_BOOT_TOOL_H
#define DRIVERS_BOOT_TOOL_H

#include "lib/base/buf.h"

/* Waits for argv[0], an absolute path, and returns its exit status; -E_* if it did not start or
 * was killed. Its output is appended to `output` up to that buffer's limit. */
int tool_run(const char *const *argv, struct buf *output, struct err *err) MUST_CHECK;
/* As the next, and appends the output to `output`. */
int tool_run_logged_into(const char *const *argv, struct buf *output, struct err *err) MUST_CHECK;
/* As tool_run, with the output in the log. A status other than 0 sets err to the last line. */
int tool_run_logged(const char *const *argv, struct err *err) MUST_CHECK;

#endif
