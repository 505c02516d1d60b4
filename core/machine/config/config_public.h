/* A node's keelson.yaml without its secrets, for the NodeMachine's status.configuration.file. Every
 * backup has it from there, so that a restore can give the node's settings to another machine. */
#ifndef CONFIG_CONFIG_PUBLIC_H
#define CONFIG_CONFIG_PUBLIC_H

#include "lib/codec/json.h"

/* The normalized tree, which may be NULL, as JSON in the arena. Credentials are CONFIG_REDACTED,
 * and so is all of a hidden key that is not known to have public parts. */
struct str config_public_text(struct arena *a, const struct json *file);

#endif
