/* `keelson migrate`: see machine/install/migration.h. */
#ifndef MAIN_MIGRATE_COMMAND_H
#define MAIN_MIGRATE_COMMAND_H

#include "cmd/cli/args.h"

int migrate_main(const struct args *a);

#endif
