/* The rows of OPERATION_TABLE as the supervisor reads them. See operation.h. */
#include <string.h>

#include "lib/ipc/operation.h"

/* The words of OPERATION_TABLE's columns for callers and flags. */
enum {
    BY_CONTROL = 1 << ROLE_CONTROL,
    BY_INSTALLER = 1 << ROLE_INSTALLER,
    BY_NODE = 1 << ROLE_NODE,
    BY_RESCUE = 1 << ROLE_RESCUE,
};
enum {
    ON_HOST = 1 << 0,
    EXCLUSIVE = 1 << 1,
    WITH_SETTINGS = 1 << 2,
    WITH_KEY = 1 << 3,
    WITH_SOURCES = 1 << 4,
    IRREVERSIBLE = 1 << 5,
};

#define ROW(id, text, handler, roles, seconds, flags)             \
    [OPERATION_##id] = {.name = (text),                           \
                        .callers = (roles),                       \
                        .limit_s = (seconds),                     \
                        .on_host = (flags) & ON_HOST,             \
                        .exclusive = (flags) & EXCLUSIVE,         \
                        .with_settings = (flags) & WITH_SETTINGS, \
                        .with_key = (flags) & WITH_KEY,           \
                        .with_sources = (flags) & WITH_SOURCES,   \
                        .irreversible = (flags) & IRREVERSIBLE},

static const struct operation operations[OPERATION__COUNT] = {[OPERATION_NONE] = {.name = ""},
                                                              OPERATION_TABLE(ROW)};

const struct operation *operation_get(uint64_t id)
{
    return id > OPERATION_NONE && id < OPERATION__COUNT ? &operations[id] : NULL;
}

enum machine_operation operation_find(const char *name)
{
    for (int id = 0; id < OPERATION__COUNT; id++)
        if (strcmp(operations[id].name, name) == 0)
            return (enum machine_operation)id;
    return OPERATION_NONE;
}
