/*
 * When `control` crashes inside a controller or the scheduler (lib/loop/activity.h), this logs
 * which one and on what, and leaves a record for the next process. The process always dies, because
 * its memory may be corrupt. One activity that takes CRASH_SPIN_S of CPU time is aborted likewise.
 *
 * The records are the slots of the file `crashes` in the store's directory. It has its full size
 * from the start, for a full disk. It is not synced: after a power cut, the crash happens again.
 */
#ifndef CRASH_CRASH_HANDLER_H
#define CRASH_CRASH_HANDLER_H

#include "controlplane/quarantine/crash.h"
#include "controlplane/store/store.h"

enum { CRASH_SPIN_S = 5, CRASH_SLOTS = 16 };

/* On the loop's thread, before the process is confined. Without it, the rest does nothing.
 * Failures here and below are logged. */
void crash_handler_install(void);

/* The loop and the store are borrowed until crash_handler_close. */
void crash_handler_open(int dir_fd, struct loop *loop, const struct store *store);
void crash_handler_close(void);

/* The records that earlier processes of this release have left, from slot 0. False: no more. */
bool crash_handler_read(unsigned slot, struct crash *ret_crash) MUST_CHECK;
void crash_handler_clear(void);

#endif
