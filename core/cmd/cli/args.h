/*
 * The arguments and flags of a command, parsed by its row in the table (table.h) as kubectl would:
 * flags may stand anywhere before "--", as --name VALUE, --name=VALUE, -n VALUE or -nVALUE, and
 * letters may be joined, as in -fp.
 */
#ifndef CLI_ARGS_H
#define CLI_ARGS_H

#include "cmd/cli/table.h"
#include "lib/base/arena.h"

enum { ARGS_WORDS_MIN = 4 };

struct args_use {
    enum flag id;
    const char *value;
};

struct args {
    const struct cli_command *command; /* NULL: none was named */
    /* NULL: not given, or a switch that was given as --name=false. A list is joined by commas. */
    const char *flags[FLAG_COUNT];
    /* The arguments; those that the table requires are there. They are followed by NULL, at least
     * up to the index ARGS_WORDS_MIN. */
    const char **words;
    size_t word_count;
    struct args_use *uses; /* each value that was given, in order; ended by FLAG_NONE */
    int argc;              /* the command line without the command's own words */
    char **argv;
    struct arena *arena; /* of all this */
    bool quiet;          /* for completion: mistakes are passed over */
};

/* Finds the command that the first words name, and sets command, argc and argv. Returns the word
 * that follows them, or NULL. Check arena->failed afterwards. */
const char *args_find_command(struct args *a, struct arena *arena, int argc, char **argv);
/* Sets the rest. Returns 0, or the exit status after a message. */
int args_parse(struct args *a);
/* The flag of the command whose value `word` would precede; else NULL. */
const struct cli_flag *args_flag_with_value(const struct cli_command *c, const char *word);

/* The value of a DURATION. */
int64_t args_duration_ms(const struct args *a, enum flag id, int64_t default_ms);
/* For X... with a limit. ret_words: room for `max`. False after a message. */
bool args_copy_words(const struct args *a, size_t max, const char **ret_words);
/* An empty argument, or value of one of these flags, is often an unset variable of a script.
 * ids: ended by FLAG_NONE. False after a message. */
bool args_refuse_empty(const struct args *a, const enum flag *ids);
/* Prints "keelson: MESSAGE (see keelson help COMMAND)" and returns 2. */
int args_error(const struct args *a, const char *fmt, ...) PRINTF_LIKE(2, 3);
/* The same without the pointer, where help is of no use: a file or the host is not as it must be.
 */
int args_refuse(const char *message);
/* For a wrong value that a command finds as it runs: adds the pointer to `err`, and returns rc. */
int args_point_to_help(const struct cli_command *c, int rc, struct err *err);

#endif
