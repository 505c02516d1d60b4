/* `keelson container start`: `keelson run` with the duties of machine/init/container.h. */
#ifndef MAIN_CONTAINER_COMMAND_H
#define MAIN_CONTAINER_COMMAND_H

int container_start_main(int argc, char **argv);

#endif
