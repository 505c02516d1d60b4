/* The keys and values that wait for a stored format (lib/release/format_gate.h), because the
 * previous release refuses a configuration that has them. */
#ifndef CONFIG_CONFIG_FORMAT_H
#define CONFIG_CONFIG_FORMAT_H

#include "lib/codec/json.h"
#include "lib/release/format_gate.h"

struct config_addition {
    const char *path; /* as in the table of keys; NULL ends a list */
    enum format_gate gate;
    const char *value; /* NULL: any */
};

extern const struct config_addition config_additions[];

/* The first of the additions that a valid layer has and that the format does not allow, or NULL.
 * *ret_value is that part of the layer, as it was written. */
const struct config_addition *config_format_find_refused(const struct config_addition *additions,
                                                         const struct json *layer, uint32_t format,
                                                         const struct json **ret_value);

#endif
