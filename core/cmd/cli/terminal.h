/*
 * What commands print. Text from a cluster can be written by any workload, so everything that these
 * functions print is escaped: control characters, bidirectional overrides and invalid UTF-8 appear
 * as \n, \x1b or \u202e. Results go to standard output; progress, notes and errors to standard
 * error.
 */
#ifndef CLI_TERMINAL_H
#define CLI_TERMINAL_H

#include <stdio.h>

#include "lib/codec/json.h"

/* Appends the text, escaped. multiline: line feeds and tabs are kept. */
void terminal_escape(struct buf *out, struct str text, bool multiline);
/* How many bytes at the end of the text begin a UTF-8 sequence that is not complete. */
size_t terminal_incomplete_bytes(struct str text);

/* Prints one line; the line feed is added. */
void terminal_line(FILE *to, const char *fmt, ...) PRINTF_LIKE(2, 3);
/* The exit status for rc. Prints err if rc < 0, and fails if standard output was not written. */
int terminal_exit_status(int rc, const struct err *err);

enum { TERMINAL_SIZE_TEXT = 24 };
const char *terminal_size(uint64_t bytes, char ret_text[TERMINAL_SIZE_TEXT]); /* "1.5 MiB" */

/* The result of a command with --output. format: json or yaml. Fails if the arena has failed. */
int terminal_print_document(const char *format, const struct arena *a, const struct json *document,
                            struct err *err) MUST_CHECK;
/* The same for {"items": ITEMS}. */
int terminal_print_items(const char *format, struct arena *a, struct json *items,
                         struct err *err) MUST_CHECK;

/* ---- tables ---- */

enum { TERMINAL_COLUMNS_MAX = 8 };

struct terminal_table {
    struct arena *arena;
    struct json *rows;
    struct json *items; /* for --output: each row's texts, by their headings in camel case */
};

/* Both take one string for each column, ended by NULL. The row's item is returned, so that
 * the caller can put numbers and lists in place of texts. */
void terminal_table_init(struct terminal_table *t, struct arena *a, ...) __attribute__((sentinel));
struct json *terminal_table_add(struct terminal_table *t, ...) __attribute__((sentinel));
int terminal_table_print(const struct terminal_table *t, struct err *err) MUST_CHECK;
/* The table, or its items unless `format` is NULL. */
int terminal_table_report(const struct terminal_table *t, const char *format,
                          struct err *err) MUST_CHECK;

/* ---- confirmation ---- */

/* Shows what will happen, and reads the user's consent unless `yes`. word: what must be typed;
 * NULL: y or yes. -E_PERM: declined, or there is no terminal to read from. */
int terminal_confirm(bool yes, const char *word, struct err *err, const char *fmt, ...)
    PRINTF_LIKE(4, 5) MUST_CHECK;
/* Reads a line from the terminal at standard input, without showing it. -E_PERM: interrupted. */
int terminal_read_secret(struct arena *a, const char *prompt, struct str *ret_secret,
                         struct err *err) MUST_CHECK;

/* ---- progress ---- */

/* On a terminal, the current state is one line that is redrawn. In a log, each new state is a line
 * of its own. Both begin with the elapsed time. */
struct progress {
    int64_t began_ms, drawn_ms;
    bool drawn;     /* the terminal shows a line that is not ended */
    char last[640]; /* the state, escaped */
};

void progress_init(struct progress *p);
void progress_update(struct progress *p, const char *fmt, ...) PRINTF_LIKE(2, 3);
/* The state of a transfer, at a rate that suits the output. total: 0 if unknown. */
void progress_bytes(struct progress *p, const char *what, uint64_t done, uint64_t total);
/* A line that stays on a terminal too. */
void progress_note(struct progress *p, const char *fmt, ...) PRINTF_LIKE(2, 3);
/* Before anything else is printed. */
void progress_clear(struct progress *p);

#endif
