/* `keelson migrate`: see machine/install/migration.h. */
#ifndef MAIN_MIGRATE_COMMAND_H
#define MAIN_MIGRATE_COMMAND_H

int migrate_main(int argc, char **argv);

#endif
