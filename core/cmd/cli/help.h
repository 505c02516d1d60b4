/* Help, from the table of commands. image/package/manpage and tests/lib/command_help.py read it. */
#ifndef CLI_HELP_H
#define CLI_HELP_H

#include <stdio.h>

#include "cmd/cli/args.h"

/* c: NULL for the overview. */
void help_print(FILE *to, const struct cli_command *c);
/* For a word that names no command below a->command. Returns the exit status. */
int help_reject_command(const struct args *a, const char *word);

enum { HELP_WORDS_BYTES = 256 };
/* "a, b, c" */
const char *help_subcommands(const struct cli_command *parent, char ret_text[HELP_WORDS_BYTES]);

#endif
