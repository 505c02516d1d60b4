/* Words and options of the command line. Anything unknown: one clear line, exit status 2. */
#ifndef CLI_ARGS_H
#define CLI_ARGS_H

#include <stdbool.h>
#include <stdint.h>

#include "lib/base/err.h"

struct args_option {
    const char *name; /* "--data"; takes a value, as "--data X" or "--data=X"; at most once */
    const char **ret_value;
};

struct args_switch {
    const char *name; /* "--yes"; also as "--yes=true" or "--yes=false" */
    bool *ret_set;
};

struct args {
    /* Each list is ended by a NULL name, or is NULL. */
    const struct args_option *options, *shared_options;
    const struct args_switch *switches, *shared_switches;
    const char **ret_words; /* max_words of them, all NULL before the call */
    size_t max_words;
};

/* False after a message. argv[0] is the first word or option; "--" ends the options. */
bool args_parse_all(int argc, char **argv, const struct args *args);
/* After args_parse_all: an empty word, or value of one of `options`, is often an unset variable of
 * a script. False after a message. */
bool args_refuse_empty(const struct args *args);
/* For a command without switches. ret_word: the one word allowed, or NULL when none is. */
bool args_parse(int argc, char **argv, const struct args_option *options, const char **ret_word);
/* A duration such as 90s or 1h30m. text NULL: *ret_ms keeps its value. False after a message. */
bool args_duration(const char *name, const char *text, int64_t *ret_ms);
/* Prints "keelson: <message>" and returns 2. */
int args_error(const char *fmt, ...) PRINTF_LIKE(1, 2);

#endif
