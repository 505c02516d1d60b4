/* The setup steps of machine/init/supervisor_state.h. */
#ifndef INIT_SETUP_SETUP_STATE_H
#define INIT_SETUP_SETUP_STATE_H

#include "machine/init/setup/setup.h"

/* The secret files of DATA/configuration, which belong to `setup`. */
extern const char *const setup_secret_files[];

int setup_disk_key(struct setup *s, struct err *err) MUST_CHECK;
int setup_raise_format(struct setup *s, struct err *err) MUST_CHECK;
/* Records the newest stored format, and encrypts the stored configuration. key_fd may be -1. */
int setup_write_format(int data_fd, int key_fd, struct imsg_out *result,
                       struct err *err) MUST_CHECK;

#endif
