/* See duration_format.h. */
#include "kube/cel/duration_format.h"

#include <ctype.h>

#include "lib/codec/time.h"

#define SECOND UINT64_C(1000000000)

static uint64_t unit_ns(struct str word)
{
    static const struct {
        const char *prefix, *symbol, *other_symbol;
        uint64_t ns;
    } units[] = {
        {"nano", "ns", "", 1},
        {"micro", "us", "µs", 1000},
        {"milli", "ms", "", 1000000},
        {"sec", "s", "", SECOND},
        {"min", "m", "", 60 * SECOND},
        {"hour", "h", "hr", 3600 * SECOND},
        {"day", "d", "", 86400 * SECOND},
        {"week", "w", "wk", 604800 * SECOND},
    };
    for (size_t i = 0; word.n && i < sizeof units / sizeof *units; i++) {
        const struct str prefix = str_of(units[i].prefix);
        if (str_eq_nocase(word, str_of(units[i].symbol)) ||
            str_eq_nocase(word, str_of(units[i].other_symbol)) ||
            (word.n >= prefix.n && str_eq_nocase(str_make(word.p, prefix.n), prefix)))
            return units[i].ns;
    }
    return 0;
}

static int is_letter(int c)
{
    return isalpha(c) || str_find_byte(STR("µ"), (char)c) >= 0;
}

static int is_no_digit(int c)
{
    return !isdigit(c);
}

static struct str take(struct str *rest, int (*belongs)(int c))
{
    struct str taken = {rest->p, 0};
    for (; rest->n && belongs((unsigned char)*rest->p); rest->p++, rest->n--)
        taken.n++;
    return taken;
}

bool duration_format_parse(struct str text, int64_t *ret_ns)
{
    uint64_t sum = 0;
    bool found = false;
    if (duration_parse(text, ret_ns, NULL) == 0)
        return true;
    while (text.n) {
        int64_t count = 0;
        take(&text, is_no_digit);
        const struct str digits = take(&text, isdigit);
        take(&text, isspace);
        const struct str unit = take(&text, is_letter);
        if (unit.n && str_to_i64(digits, &count) < 0)
            return false;
        sum += (uint64_t)count * unit_ns(unit);
        found |= unit_ns(unit) != 0;
    }
    if (found)
        *ret_ns = (int64_t)sum;
    return found;
}
