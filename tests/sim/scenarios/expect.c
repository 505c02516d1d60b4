/* See expect.h. */
#include "tests/sim/scenarios/expect.h"

#include <regex.h>
#include <stdarg.h>

#include "lib/base/assert.h"
#include "lib/base/str_buffer.h"

enum { MIN_POLL_MS = 50, MAX_POLL_MS = 1000, MAX_REASON_BYTES = 2048 };

void expect_now(const char *file, int line, const char *reason)
{
    if (reason)
        sim_fail("%s:%d: %s", file, line, reason);
}

bool expect_later(const struct expectation *e, const char *reason)
{
    const int64_t waited_ns = sim.now_ns - e->since_ns;
    const double waited_s = (double)waited_ns / SECOND;
    if (waited_s > e->max_s || (!reason && waited_s < e->min_s))
        sim_fail("%s:%d: expected after %d to %d s, but after %.1f s: %s", e->file, e->line,
                 e->min_s, e->max_s, waited_s, reason ?: "it holds");
    if (!reason) {
        sim_trace("%s:%d: holds after %.1f s (%d to %d)", e->file, e->line, waited_s, e->min_s,
                  e->max_s);
        return false;
    }
    const int64_t pause_ns = MIN_POLL_MS * MS + waited_ns / 16;
    task_sleep(pause_ns < MAX_POLL_MS * MS ? pause_ns : MAX_POLL_MS * MS);
    return true;
}

const char *unless(bool holds, const char *format, ...)
{
    char text[MAX_REASON_BYTES];
    va_list args;
    if (holds)
        return NULL;
    va_start(args, format);
    str_shorten_vformat(text, sizeof text, format, args);
    va_end(args);
    return sim_text("%s", text);
}

const char *has_taken(int64_t since_ns, int min_s, int max_s)
{
    const double seconds = (double)(sim.now_ns - since_ns) / SECOND;
    return unless(seconds >= min_s && seconds <= max_s, "it has taken %.1f s instead of %d to %d",
                  seconds, min_s, max_s);
}

const char *equals(const char *found, const char *expected)
{
    return unless(cstr_eq(found, expected), "found \"%s\" instead of \"%s\"", found, expected);
}

const char *equals_number(int64_t found, int64_t expected)
{
    return unless(found == expected, "found %lld instead of %lld", (long long)found,
                  (long long)expected);
}

const char *matches(const char *text, const char *pattern)
{
    regex_t compiled;
    const int rc = regcomp(&compiled, pattern, REG_EXTENDED | REG_NOSUB);
    ASSERT(rc == 0);
    const bool found = regexec(&compiled, text ?: "", 0, NULL, 0) == 0;
    regfree(&compiled);
    return unless(found, "no match of \"%s\" in \"%s\"", pattern, text ?: "");
}

const char *lacks(const char *text, const char *part)
{
    const char *at = strstr(text, part);
    return unless(!at, "found \"%.200s\"", at);
}
