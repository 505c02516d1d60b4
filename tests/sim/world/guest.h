/* For code that is linked into a simulated program, such as the fake runtime. */
#ifndef TESTS_SIM_WORLD_GUEST_H
#define TESTS_SIM_WORLD_GUEST_H

/* Runs world_options.call in the simulator. Each side can read and write the other's memory, but
 * has its own heap, and must not call the other's functions. A process's memory ends with it. */
long world_call(int operation, void *argument);
enum { WORLD_PUBLISH = -1 }; /* an operation that only sets world_process.published */

/* If a machine has this file when `control` starts, a small cluster gets what only a large one
 * would: a standby scheduler, packed pods, and frequent snapshots of the store. */
#define SMALL_THRESHOLDS_FILE "/etc/small-thresholds"

/* The entry of the auxiliary vector with a function that makes a system call without a trap. */
enum { AT_WORLD_ENTRY = 1000, SYS_WORLD_CALL = 511 };
typedef long world_entry_fn(long number, const long arguments[6]);

#endif
