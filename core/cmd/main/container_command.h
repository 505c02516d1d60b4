/* `keelson container start`: `keelson run` with the duties of machine/init/container.h. */
#ifndef MAIN_CONTAINER_COMMAND_H
#define MAIN_CONTAINER_COMMAND_H

#include "cmd/cli/args.h"

int container_start_main(const struct args *a);

#endif
