/* The rules of `scheduler:` that the rows of config_keys.c cannot express. The scheduler relies on
 * them. */
#ifndef CONFIG_CONFIG_SCHEDULER_H
#define CONFIG_CONFIG_SCHEDULER_H

#include "machine/config/config_keys.h"

/* Choices: the names of the scheduler's plugins; the same and "*". */
extern const char *const config_plugins[], *const config_plugins_or_all[];

bool config_url_ok(struct str text);
bool config_timeout_ok(struct str text);
bool config_binding_timeout_ok(struct str text);

const char *config_check_profiles(struct config_value *v);
const char *config_check_plugin_args(struct config_value *v);
const char *config_check_scoring(struct config_value *v);
const char *config_check_extenders(struct config_value *v);

#endif
