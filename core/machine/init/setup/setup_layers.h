/*
 * The children's side of machine/init/supervisor_configuration.h: two steps, and what they share
 * with the configuration operations.
 */
#ifndef INIT_SETUP_SETUP_LAYERS_H
#define INIT_SETUP_SETUP_LAYERS_H

#include "machine/config/config_sources.h"
#include "machine/init/setup/setup.h"

int setup_config_stored(struct setup *s, struct err *err) MUST_CHECK;
int setup_config_revert(struct setup *s, struct err *err) MUST_CHECK;

/* Gives up all rights, before a configuration is parsed. */
int setup_confine_parser(struct err *err) MUST_CHECK;
/* Closes the disk key, if it is not -1, and forgets what was derived from it. */
void setup_forget_key(int key_fd);
/* The text of a secret file in CONFIG_STORED_DIR; empty if there is none. */
int setup_read_stored(struct arena *a, const char *data_dir, const char *name, struct str *ret_text,
                      struct err *err) MUST_CHECK;
int setup_write_stored(struct arena *a, const char *data_dir, const char *name, struct str text,
                       struct err *err) MUST_CHECK;
/* Both must be put before any other descriptor. */
int setup_put_sources(struct imsg_out *result, const struct config_sources *sources,
                      struct err *err) MUST_CHECK;
/* The sources, the configuration and those of its secrets that can change. Changes c. */
int setup_put_configuration(struct imsg_out *result, const struct config_sources *sources,
                            struct config *c, struct err *err) MUST_CHECK;

#endif
