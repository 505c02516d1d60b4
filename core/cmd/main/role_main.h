/* The entry point of a role's process: drops privileges as lib/ipc/role.h specifies, connects the
 * drivers to the role's environment, and runs the role. */
#ifndef MAIN_ROLE_MAIN_H
#define MAIN_ROLE_MAIN_H

/* argv[0] is "keelson: NAME". Returns the exit status, or -1 if argv[0] names no role. */
int role_main(int argc, char **argv);

#endif
