/*
 * The command line of `keelson` and `kubectl-keelson`. Commands that talk to a cluster are ordinary
 * API clients.
 *
 *   table.h        the table of commands, which drives parsing, help and completion
 *   args.h         the arguments and flags that a command gets
 *   session.h      a command's connection to its cluster
 *   kubeconfig.h   how that cluster is found
 *   terminal.h     escaped output, tables, confirmation and progress
 *
 * Exit status: 0 success, 1 failure, 2 a mistake in the arguments.
 */
#ifndef CLI_CLI_H
#define CLI_CLI_H

struct args;
typedef int cli_command_fn(const struct args *a); /* returns the exit status */

/* The commands that need core/cmd/main. */
enum cli_external { CLI_RUN = 1, CLI_CONTAINER_START, CLI_MIGRATE, CLI_EXTERNALS };

/* argv: without the program's name. */
int cli_main(cli_command_fn *const externals[CLI_EXTERNALS], int argc, char **argv);

#endif
