/* Progress of long operations. See terminal.h. */
#include <stdlib.h>
#include <time.h>

#include "cmd/cli/terminal.h"
#include "lib/base/str_buffer.h"
#include "lib/port/workstation.h"

enum { TERMINAL_INTERVAL_MS = 200, LOG_INTERVAL_MS = 5000, TIME_COLUMNS = 12 };

static int64_t now_ms(void)
{
    struct timespec t;
    clock_gettime(CLOCK_MONOTONIC, &t);
    return (int64_t)t.tv_sec * 1000 + t.tv_nsec / 1000000;
}

/* 0: the output is a log. */
static unsigned columns(void)
{
    return cstr_eq(getenv("TERM"), "dumb") ? 0 : workstation_terminal_columns(2);
}

void progress_init(struct progress *p)
{
    *p = (struct progress){.began_ms = now_ms(), .drawn_ms = now_ms()};
}

void progress_clear(struct progress *p)
{
    if (p->drawn)
        fputs("\r\033[K", stderr);
    p->drawn = false;
}

/* Cuts between characters. */
static struct str cut(struct str text, size_t max_bytes)
{
    text.n = text.n < max_bytes ? text.n : max_bytes;
    text.n -= terminal_incomplete_bytes(text);
    return text;
}

static void draw(struct progress *p, struct str text, const char *end)
{
    fflush(stdout);
    progress_clear(p);
    p->drawn_ms = now_ms();
    const long long seconds = (p->drawn_ms - p->began_ms) / 1000;
    fprintf(stderr, "[%lld:%02lld] " STR_FMT "%s", seconds / 60, seconds % 60, STR_ARG(text), end);
}

static void format(char *to, size_t size, const char *fmt, va_list ap)
{
    char text[1024];
    CLEANUP_BUF struct buf escaped = {0};
    buf_init(&escaped, 8 * sizeof text);
    str_shorten_vformat(text, sizeof text, fmt, ap);
    terminal_escape(&escaped, str_of(text), false);
    STR_MUST_COPY(to, size, cut(buf_str(&escaped), size - 1));
}

void progress_update(struct progress *p, const char *fmt, ...)
{
    char text[sizeof p->last];
    const unsigned width = columns();
    va_list ap;
    va_start(ap, fmt);
    format(text, sizeof text, fmt, ap);
    va_end(ap);
    if (width > TIME_COLUMNS) { /* a line that wraps cannot be redrawn */
        draw(p, cut(str_of(text), width - TIME_COLUMNS), "");
        p->drawn = true;
    } else if (!cstr_eq(text, p->last)) {
        draw(p, str_of(text), "\n");
    }
    str_shorten(p->last, sizeof p->last, str_of(text));
}

void progress_bytes(struct progress *p, const char *what, uint64_t done, uint64_t total)
{
    char done_text[TERMINAL_SIZE_TEXT], total_text[TERMINAL_SIZE_TEXT];
    const int64_t since_ms = now_ms() - p->drawn_ms;
    if (since_ms < TERMINAL_INTERVAL_MS || (since_ms < LOG_INTERVAL_MS && !columns()))
        return;
    terminal_size(done, done_text);
    if (total)
        progress_update(p, "%s: %s of %s", what, done_text, terminal_size(total, total_text));
    else
        progress_update(p, "%s: %s", what, done_text);
}

void progress_note(struct progress *p, const char *fmt, ...)
{
    char text[sizeof p->last];
    va_list ap;
    va_start(ap, fmt);
    format(text, sizeof text, fmt, ap);
    va_end(ap);
    draw(p, str_of(text), "\n");
}
