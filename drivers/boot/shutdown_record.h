/*
 * Whether the appliance's previous boot ended in a shutdown, in two files of the state partition.
 *
 * `boot-record` says whether a boot is under way, and which boot last ended without a shutdown.
 * Release 0.4.0 does not know the file, but replaces the random seed in each boot. So the record
 * has hashes of the seed and of its replacement, and counts only while one of them matches.
 *
 * `unclean-shutdown` is written later, when the cause is known: "CAUSE ENDED_BOOT NEXT_BOOT".
 */
#ifndef DRIVERS_BOOT_SHUTDOWN_RECORD_H
#define DRIVERS_BOOT_SHUTDOWN_RECORD_H

#include "lib/base/str.h"

enum shutdown_cause { SHUTDOWN_UNKNOWN = 'u', SHUTDOWN_WATCHDOG = 'w', SHUTDOWN_PANIC = 'p' };
enum { BOOT_ID_BYTES = 37 };

struct unclean_shutdown {
    char cause;                   /* enum shutdown_cause */
    char ended_id[BOOT_ID_BYTES]; /* of the boot that had no shutdown */
    char next_id[BOOT_ID_BYTES];  /* of the boot that found the cause */
};

/* Before each replacement of the seed. Failures of these three are logged. */
void shutdown_record_running(const char *dir, const char *boot_id, struct str old_seed,
                             struct str new_seed);
void shutdown_record_clean(const char *dir);
/* Does nothing, and returns false, unless a boot has ended without a shutdown, and has no cause
 * yet. */
bool shutdown_record_cause(const char *dir, enum shutdown_cause cause);

/* The last one that has a cause. False: there has been none. */
bool shutdown_record_read(const char *dir, struct unclean_shutdown *ret_shutdown);

#endif
