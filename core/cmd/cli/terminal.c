/* Escaping, tables and confirmation. See terminal.h. */
#include "cmd/cli/terminal.h"

#include <errno.h>
#include <termios.h>
#include <unistd.h>

#include "lib/base/assert.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/utf8.h"
#include "lib/codec/yaml/yaml.h"

enum { LINE_MAX_BYTES = 4096, ESCAPED_MAX_BYTES = 1024 * 1024, COLUMN_GAP = 3 };
enum { DOCUMENT_MAX_BYTES = 1024 * 1024 * 1024 };

/* C1 controls, line separators, and what changes the direction of text. */
static bool is_control(uint32_t c)
{
    return (c >= 0x80 && c <= 0x9f) || c == 0x61c || c == 0x200e || c == 0x200f ||
           (c >= 0x2028 && c <= 0x202e) || (c >= 0x2066 && c <= 0x2069);
}

void terminal_escape(struct buf *out, struct str text, bool multiline)
{
    for (size_t at = 0, length; at < text.n; at += length ? length : 1) {
        length = utf8_length(text.p + at, text.n - at);
        const uint32_t c = length ? utf8_decode(text.p + at, length) : (unsigned char)text.p[at];
        if (c == '\n' || c == '\t')
            buf_puts(out, c == '\n' ? (multiline ? "\n" : "\\n") : (multiline ? "\t" : "\\t"));
        else if (!length || c < ' ' || c == 0x7f)
            buf_printf(out, "\\x%02x", c);
        else if (is_control(c))
            buf_printf(out, "\\u%04x", c);
        else
            buf_append(out, text.p + at, length);
    }
}

size_t terminal_incomplete_bytes(struct str text)
{
    for (size_t n = 1; n <= 3 && n <= text.n; n++) {
        const unsigned char c = (unsigned char)text.p[text.n - n];
        if ((c & 0xc0) != 0x80)
            return n < (c >= 0xf0 ? 4u : c >= 0xe0 ? 3u : c >= 0xc0 ? 2u : 1u) ? n : 0;
    }
    return 0;
}

static void print_line(FILE *to, const char *fmt, va_list ap)
{
    char text[LINE_MAX_BYTES];
    CLEANUP_BUF struct buf line = {0};
    buf_init(&line, ESCAPED_MAX_BYTES);
    str_shorten_vformat(text, sizeof text, fmt, ap);
    terminal_escape(&line, str_of(text), false);
    if (to != stdout)
        fflush(stdout);
    fprintf(to, "%s\n", line.failed ? "(out of memory)" : buf_cstr(&line));
}

void terminal_line(FILE *to, const char *fmt, ...)
{
    va_list ap;
    va_start(ap, fmt);
    print_line(to, fmt, ap);
    va_end(ap);
}

int terminal_exit_status(int rc, const struct err *err)
{
    const bool lost = fflush(stdout) != 0 || ferror(stdout);
    if (rc < 0)
        terminal_line(stderr, "keelson: %s", err->text[0] ? err->text : err_text(rc));
    else if (lost)
        terminal_line(stderr, "keelson: cannot write standard output: %s", strerror(errno));
    return rc < 0 || lost;
}

const char *terminal_size(uint64_t bytes, char ret_text[TERMINAL_SIZE_TEXT])
{
    const char *prefix = "KMGTPE";
    double size = (double)bytes / 1024;
    while (size >= 1023.95) { /* from there, it would be rounded to 1024.0 */
        size /= 1024;
        prefix++;
    }
    if (bytes < 1024)
        STR_MUST_FORMAT(ret_text, TERMINAL_SIZE_TEXT, "%u B", (unsigned)bytes);
    else
        STR_MUST_FORMAT(ret_text, TERMINAL_SIZE_TEXT, "%.1f %ciB", size, *prefix);
    return ret_text;
}

int terminal_print_document(const char *format, const struct arena *a, const struct json *document,
                            struct err *err)
{
    CLEANUP_BUF struct buf text = {0};
    buf_init(&text, DOCUMENT_MAX_BYTES);
    if (cstr_eq(format, "yaml"))
        yaml_write(&text, document);
    else
        json_write_pretty(&text, document);
    if (a->failed || text.failed)
        return err_set(err, E_NOMEM, "out of memory");
    /* Both writers put such characters only between double quotes. */
    for (struct str rest = str_trim(buf_str(&text)); rest.n;) {
        const size_t length = utf8_length(rest.p, rest.n) ?: 1;
        const uint32_t c = length > 1 ? utf8_decode(rest.p, length) : (unsigned char)rest.p[0];
        if (c == 0x7f || is_control(c))
            printf("\\u%04x", c);
        else
            fwrite(rest.p, 1, length, stdout);
        rest = str_make(rest.p + length, rest.n - length);
    }
    putchar('\n');
    return 0;
}

int terminal_print_items(const char *format, struct arena *a, struct json *items, struct err *err)
{
    struct json *document = json_new(a, JSON_OBJECT);
    json_set(a, document, "items", items);
    return terminal_print_document(format, a, document, err);
}

/* ---- tables ---- */

/* "REQUESTED BY" is requestedBy. */
static struct str key_of(struct arena *a, const struct json *heading)
{
    char *key = arena_zalloc(a, json_str(heading).n + 1);
    size_t n = 0;
    for (const char *p = json_cstr(heading); key && *p; p++)
        key[n++] = *p == ' ' ? *++p : (char)(*p | ('a' - 'A'));
    return str_make(key ? key : "", n);
}

static struct json *add_row(struct terminal_table *t, va_list ap)
{
    const struct json *heading = json_first(json_first(t->rows));
    struct json *item =
        heading ? json_append(t->arena, t->items, json_new(t->arena, JSON_OBJECT)) : NULL;
    struct json *row = json_append(t->arena, t->rows, json_new(t->arena, JSON_ARRAY));
    for (const char *text; (text = va_arg(ap, const char *));) {
        CLEANUP_BUF struct buf cell = {0};
        buf_init(&cell, ESCAPED_MAX_BYTES);
        terminal_escape(&cell, str_of(text[0] ? text : "-"), false);
        json_append(t->arena, row, json_new_str(t->arena, buf_str(&cell)));
        if (heading) {
            json_set_key(t->arena, item, key_of(t->arena, heading), json_new_cstr(t->arena, text));
            heading = heading->next;
        }
    }
    ASSERT(json_count(row) <= TERMINAL_COLUMNS_MAX);
    return item;
}

void terminal_table_init(struct terminal_table *t, struct arena *a, ...)
{
    va_list ap;
    *t = (struct terminal_table){
        .arena = a, .rows = json_new(a, JSON_ARRAY), .items = json_new(a, JSON_ARRAY)};
    va_start(ap, a);
    add_row(t, ap);
    va_end(ap);
}

struct json *terminal_table_add(struct terminal_table *t, ...)
{
    va_list ap;
    va_start(ap, t);
    struct json *item = add_row(t, ap);
    va_end(ap);
    return item;
}

static size_t width_of(const struct json *cell)
{
    size_t width = 0;
    for (const char *p = json_cstr(cell); *p; p++)
        width += (*p & 0xc0) != 0x80;
    return width;
}

int terminal_table_print(const struct terminal_table *t, struct err *err)
{
    size_t widths[TERMINAL_COLUMNS_MAX] = {0};
    if (t->arena->failed)
        return err_set(err, E_NOMEM, "out of memory");
    for (const struct json *row = json_first(t->rows); row; row = row->next) {
        size_t *width = widths;
        for (const struct json *cell = json_first(row); cell; cell = cell->next, width++)
            *width = width_of(cell) > *width ? width_of(cell) : *width;
    }
    for (const struct json *row = json_first(t->rows); row; row = row->next) {
        const size_t *width = widths;
        for (const struct json *cell = json_first(row); cell; cell = cell->next, width++)
            printf("%s%*s", json_cstr(cell),
                   cell->next ? (int)(*width - width_of(cell) + COLUMN_GAP) : 0, "");
        putchar('\n');
    }
    return 0;
}

int terminal_table_report(const struct terminal_table *t, const char *format, struct err *err)
{
    return format ? terminal_print_items(format, t->arena, t->items, err)
                  : terminal_table_print(t, err);
}

/* ---- confirmation ---- */

int terminal_confirm(bool yes, const char *word, struct err *err, const char *fmt, ...)
{
    char typed[512];
    va_list ap;
    if (yes)
        return 0;
    va_start(ap, fmt);
    print_line(stderr, fmt, ap);
    va_end(ap);
    if (!isatty(0))
        return err_set(err, E_PERM, "standard input is not a terminal: add --yes to confirm");
    if (word) {
        CLEANUP_BUF struct buf escaped = {0};
        buf_init(&escaped, ESCAPED_MAX_BYTES);
        terminal_escape(&escaped, str_of(word), false);
        fprintf(stderr, "Type %s to continue: ", buf_cstr(&escaped));
    } else {
        fputs("Continue? [y/N] ", stderr);
    }
    const struct str reply = str_trim(str_of(fgets(typed, sizeof typed, stdin) ? typed : ""));
    if (word ? reply.n && str_is(reply, word)
             : str_eq_nocase(reply, STR("y")) || str_eq_nocase(reply, STR("yes")))
        return 0;
    return err_set(err, E_PERM, "not confirmed; nothing was changed");
}

int terminal_read_secret(struct arena *a, const char *prompt, struct str *ret_secret,
                         struct err *err)
{
    struct termios before, hidden;
    char *line = arena_alloc(a, LINE_MAX_BYTES);
    if (!line)
        return err_set(err, E_NOMEM, "out of memory");
    if (tcgetattr(0, &before) < 0)
        return err_set_errno(err, "standard input");
    /* Ctrl-C ends the line instead of the process, which would leave the echo off. */
    hidden = before;
    hidden.c_lflag = (hidden.c_lflag & ~(tcflag_t)(ECHO | ISIG)) | ICANON;
    hidden.c_cc[VEOL] = before.c_cc[VINTR];
    if (tcsetattr(0, TCSAFLUSH, &hidden) < 0)
        return err_set_errno(err, "standard input");
    fprintf(stderr, "%s: ", prompt);
    const ssize_t n = read(0, line, LINE_MAX_BYTES);
    tcsetattr(0, TCSANOW, &before);
    fputc('\n', stderr);
    if (n < 2 || line[n - 1] != '\n')
        return err_set(err, E_PERM, "nothing was entered");
    *ret_secret = str_make(line, (size_t)n - 1);
    return 0;
}
