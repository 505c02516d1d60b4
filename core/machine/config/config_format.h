/* Which keys and values need a stored format (lib/port/stored_format.h), because an earlier release
 * refuses a configuration that has them. A new key or enumerated value gets a row in the table. */
#ifndef CONFIG_CONFIG_FORMAT_H
#define CONFIG_CONFIG_FORMAT_H

#include "lib/codec/json.h"

struct config_format_need {
    uint32_t format; /* 0: any */
    const struct json *value;
    const char *what; /* "this key" */
};

/* The part of a valid layer, as it was written, that needs the highest format. */
struct config_format_need config_format_needed(const struct json *layer);

#endif
