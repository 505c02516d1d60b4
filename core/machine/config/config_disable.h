/* The key `disable` (lib/ipc/disable.h), and the flag of `keelson run` that replaces it. */
#ifndef CONFIG_CONFIG_DISABLE_H
#define CONFIG_CONFIG_DISABLE_H

#include "lib/ipc/disable.h"
#include "machine/config/config_keys.h"

#define DISABLE_AS_PART(name)       "`" name "`, "
#define DISABLE_AS_CONTROLLER(name) " `" name "`"
/* clang-format off */
#define DISABLE_DESCRIPTION                                                        \
    "built-in parts to [turn off](../operate/disable.md): "                        \
    DISABLE_PARTS(DISABLE_AS_PART) "or `NAME" DISABLE_SUFFIX "` for one of:"       \
    DISABLE_CONTROLLERS(DISABLE_AS_CONTROLLER)
/* clang-format on */

/* The check of the key's row. It stores what the supervisor needs. */
const char *config_take_disable(struct config_value *v);

/* Reads names with commas into a list like the key's. The message names the valid ones. */
int config_disable_parse(struct arena *a, struct str text, struct json **ret_list,
                         struct err *err) MUST_CHECK;
/* Replaces the key's value in c. list NULL: no change. */
int config_disable_replace(struct arena *a, const struct json *list, struct config *c,
                           struct err *err) MUST_CHECK;

#endif
