/*
 * The table of commands. The parser, help and completion read it. The man page and
 * docs/reference/cli.md are made of `keelson help --all`.
 *
 * An argument or a flag's value is named by a placeholder, and some of them have an effect:
 *
 *   DURATION                      is checked, and may have the units d, w and y
 *   X,...                         is a list, to which each use of the flag adds
 *   a|b                           is completed with these words
 *   NODE and others (names.c)     may be written as KIND/NAME, and is completed from the cluster
 *   FILE and others (complete.c)  is completed as a path
 */
#ifndef CLI_TABLE_H
#define CLI_TABLE_H

#include "cmd/cli/cli.h"
#include "cmd/cli/flags.h"
#include "lib/base/str.h"

struct cli_flag {
    enum flag id;
    const char *value; /* its placeholder; NULL: a switch */
    const char *help;  /* NULL: it is accepted, but not shown */
};

/* A row without `examples` only groups the commands that begin with its name. */
struct cli_command {
    const char *name;      /* one or two words; "": `summary` is a heading of the overview */
    const char *arguments; /* placeholders, each as X, [X], X... or [X...]; or NULL */
    const char *required;  /* for the usage line: flags that the command demands; or NULL */
    const char *summary;
    const char *details;                   /* a paragraph on each line; or NULL */
    const char *dash;                      /* CLI_STDIN or CLI_STDOUT; or NULL */
    const char *examples;                  /* one on each line */
    const char *manual;                    /* a page below docs/ on each line; or NULL */
    const struct cli_flag *flags, *shared; /* each ended by FLAG_NONE, or NULL */
    cli_command_fn *main;
    uint8_t external; /* enum cli_external, in place of `main` */
    bool cluster;     /* it takes cli_cluster_flags */
    bool report;      /* it takes --output */
    bool brief;       /* of a heading: the overview only names the commands below it */
};

#define CLI_FLAGS(...) ((const struct cli_flag[]){__VA_ARGS__, {0}})
/* Where - stands for a file. */
#define CLI_STDIN(what)  what " may be - for standard input."
#define CLI_STDOUT(what) what " may be - for standard output."
/* Flags that mean the same for many commands. */
#define CLI_YES     {FLAG_YES, NULL, "Do not ask for confirmation"}
#define CLI_NO_WAIT {FLAG_NO_WAIT, NULL, "Return once the request is accepted"}
#define CLI_NAMESPACE \
    {FLAG_NAMESPACE, "NAMESPACE", "The claim's namespace (default: the context's)"}

/* The parts of the table, each ended by a NULL name. */
extern const struct cli_command cli_setup_commands[], cli_operation_commands[], cli_data_commands[],
    cli_host_commands[];
extern const struct cli_flag cli_cluster_flags[];

/* The row after `c`, or the first if that is NULL. NULL at the end. */
const struct cli_command *cli_next(const struct cli_command *c);
/* The row's last word if it is directly below `parent`, else NULL. parent: NULL for the top. */
const char *cli_word_below(const struct cli_command *parent, const struct cli_command *c);
/* By its word or an alias, such as ls; or NULL. */
const struct cli_command *cli_find(const struct cli_command *parent, const char *word);

/* The command's flags by index, and then NULL. */
const struct cli_flag *cli_flag_at(const struct cli_command *c, size_t index);
const char *cli_flag_name(enum flag id); /* "--namespace" */
char cli_flag_letter(enum flag id);      /* or 0 */
bool cli_flag_is_once(enum flag id);

struct cli_argument {
    struct str placeholder; /* empty: the command takes no argument there */
    bool optional;
};
struct cli_argument cli_argument_at(const struct cli_command *c, size_t index);

#endif
