/*
 * The command line of `keelson` and `kubectl-keelson`. Commands that talk to a cluster are ordinary
 * API clients.
 *
 *   commands.c     the table of commands, with their help
 *   session.h      a command's connection to its cluster
 *   kubeconfig.h   how that cluster is found
 *   terminal.h     escaped output, tables, confirmation and progress
 *
 * Exit status: 0 success, 1 failure, 2 a mistake in the arguments.
 */
#ifndef CLI_CLI_H
#define CLI_CLI_H

/* docs/reference/cli.md names the same flags; tests/golden/manual_test.py compares them. */
struct cli_command {
    const char *word, *second;          /* second: "" when one word is all */
    int (*main)(int argc, char **argv); /* without the words themselves; returns the exit status */
    const char *arguments, *help;
};

/* Runs the command that argv[0] and argv[1] name. more: the commands that need core/cmd/main, ended
 * by a NULL word. */
int cli_main(const struct cli_command *more, int argc, char **argv);

#endif
