/*
 * What the supervisor does with the data directory before roles may use it:
 *
 *   the stored format --> the disk key, if there is or was a TPM --> the stored configuration
 *                           ^                                            |
 *                           `------- a secret cannot be read: wait ------'
 *
 * The node's stored format is the name of an empty file, format-N; without one it is 1. A new data
 * directory gets the newest. An older one follows its cluster (lib/release/format_gate.h), when
 * `node` or `control` asks for that. The disk key is a file in memory, which the supervisor never
 * reads. Roles get it from format 2 on. While it cannot be opened, the node is locked: the rescue
 * port runs, and OPERATION_UNLOCK can supply the key, with which the step then runs again.
 */
#ifndef INIT_SUPERVISOR_STATE_H
#define INIT_SUPERVISOR_STATE_H

#include "lib/port/stored_format.h"
#include "machine/init/supervisor_configuration.h"

#define STORED_FORMAT_FILE "%s/" STORED_FORMAT_FILE_PREFIX "%u" /* data directory, number */
/* A node gets the file of the previous format too. A worker can go back to the previous release,
 * which would otherwise take it for format 1, and not open its encrypted files. */
#define STORED_FORMAT_FILE_OLDEST (RELEASE_FORMAT_WRITES - 1)

/* In the result of the steps disk-key and raise-format, and of the operation raise-format. */
enum { TAG_STORED_FORMAT_RESULT = TAG_STEP_FIRST + 16 };

struct supervisor_state {
    int key_fd; /* -1: none */
    bool raising, locked;
    unsigned unlock_attempts;
    int64_t next_unlock_ms;
    char problem[sizeof((struct err *)0)->text]; /* why it waits; or "" */
    struct loop_timer retry;
    configuration_loaded_fn *loaded;
};

/* Call it once keelson.yaml is applied and the data directory is there. on_trial: an older release
 * may get this directory back. False: all is done, and `loaded` is not called. */
bool supervisor_state_load(struct supervisor *s, bool on_trial, configuration_loaded_fn *loaded);

/* For the rest of the supervisor. */
void supervisor_state_init(struct supervisor *s);
void supervisor_state_done(struct supervisor *s);
/* Reports the problem, and loads again later. */
void supervisor_state_wait(struct supervisor *s, const char *problem);
/* Counts a request for OPERATION_UNLOCK. -E_CONFLICT: the node is not locked. -E_TOO_MANY. */
int supervisor_state_admit_unlock(struct supervisor *s, struct err *err) MUST_CHECK;
/* Takes the key out of that operation's result. */
void supervisor_state_unlock(struct supervisor *s, struct imsg_in *result);
/* MSG_FORMAT from `control`. */
void supervisor_state_raise(struct supervisor *s, const struct imsg_in *m);
/* If a child's result has a higher format, tells the roles. */
void supervisor_state_take_format(struct supervisor *s, const struct imsg_in *result);

#endif
