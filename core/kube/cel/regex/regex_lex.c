/* See regex_lex.h. Errors are worded as Go's regexp/syntax. */
#include "kube/cel/regex/regex_lex.h"

#include <ctype.h>

#include "kube/cel/regex/regex_int.h"
#include "kube/cel/regex/unicode.h"

#define INVALID_RANGE "invalid character class range"

void regex_lex_tolerate(struct regex_lexer *x, const char *what, size_t from, size_t to)
{
    if (!x->first_error.code)
        err_set(&x->first_error, E_SYNTAX, "error parsing regexp: %s: `%.*s`", what,
                (int)(to - from), x->text.p + from);
}

void regex_lex_fail(struct regex_lexer *x, const char *what, size_t from, size_t to)
{
    regex_lex_tolerate(x, what, from, to);
    if (x->rc == 0)
        x->rc = -E_SYNTAX;
}

static struct str rest(const struct regex_lexer *x)
{
    return str_make(x->text.p + x->at, x->text.n - x->at);
}

int regex_lex_peek(const struct regex_lexer *x, size_t ahead)
{
    return x->at + ahead < x->text.n ? (unsigned char)x->text.p[x->at + ahead] : -1;
}

bool regex_lex_accept(struct regex_lexer *x, const char *text)
{
    if (regex_lex_peek(x, 0) != text[0] || !str_starts(rest(x), str_of(text)))
        return false;
    x->at += strlen(text);
    return true;
}

int regex_lex_char(struct regex_lexer *x)
{
    size_t length;
    if (x->at == x->text.n)
        return -1;
    const uint32_t c = regex_char_at(x->text, x->at, &length);
    x->at += length;
    return (int)c;
}

bool regex_lex_until(struct regex_lexer *x, char end, struct str *ret)
{
    const ptrdiff_t length = str_find_byte(rest(x), end);
    if (length >= 0)
        *ret = str_make(rest(x).p, (size_t)length);
    x->at = length < 0 ? x->text.n : x->at + (size_t)length + 1;
    return length >= 0;
}

static int hex_digit(struct regex_lexer *x)
{
    const int c = regex_lex_char(x);
    return c > 'f' || !isxdigit(c) ? -1 : isdigit(c) ? c - '0' : tolower(c) - 'a' + 10;
}

/* After \x: two digits, or any number in braces. */
static int hex_escape(struct regex_lexer *x)
{
    int value = 0;
    if (!regex_lex_accept(x, "{")) {
        const int high = hex_digit(x), low = hex_digit(x);
        return high < 0 || low < 0 ? -1 : high * 16 + low;
    }
    do {
        const int digit = hex_digit(x);
        value = value * 16 + digit;
        if (digit < 0 || value > UNICODE_MAX)
            return -1;
    } while (!regex_lex_accept(x, "}"));
    return value;
}

static bool is_octal(int c)
{
    return c >= '0' && c <= '7';
}

/* After a backslash; -1 if it is invalid. */
static int escape(struct regex_lexer *x)
{
    static const char letters[] = "aftnrv", controls[] = "\a\f\t\n\r\v";
    const int c = regex_lex_char(x);
    if (c >= 0x80)
        return -1;
    if (!isalnum(c))
        return c;
    if (c == '0' || (is_octal(c) && is_octal(regex_lex_peek(x, 0)))) {
        int value = c - '0';
        for (int i = 1; i < 3 && is_octal(regex_lex_peek(x, 0)); i++)
            value = value * 8 + regex_lex_char(x) - '0';
        return value;
    }
    const char *letter = strchr(letters, c);
    return letter ? controls[letter - letters] : c == 'x' ? hex_escape(x) : -1;
}

uint32_t regex_lex_literal(struct regex_lexer *x)
{
    const size_t start = x->at;
    if (!regex_lex_accept(x, "\\"))
        return (uint32_t)regex_lex_char(x);
    if (x->at == x->text.n)
        regex_lex_fail(x, "trailing backslash at end of expression", start, start);
    const int c = escape(x);
    if (c < 0)
        regex_lex_fail(x, "invalid escape sequence", start, x->at);
    return (uint32_t)c;
}

/* \pL, \p{Greek} or \p{^Greek}, or these with \P. */
static bool unicode_class(struct regex_lexer *x, struct regex_named_class *ret)
{
    const size_t start = x->at;
    bool negated = regex_lex_accept(x, "\\P"), complete;
    struct str name = {0};
    if (!negated && !regex_lex_accept(x, "\\p"))
        return false;
    if (regex_lex_accept(x, "{")) {
        negated ^= regex_lex_accept(x, "^");
        complete = regex_lex_until(x, '}', &name);
    } else {
        name = str_make(rest(x).p, 1);
        complete = regex_lex_char(x) >= 0;
    }
    if (!complete || !regex_unicode_class(name, ret))
        regex_lex_fail(x, INVALID_RANGE, start, x->at);
    ret->negated = negated;
    return true;
}

static bool escaped_class(struct regex_lexer *x, struct regex_named_class *ret)
{
    const int letter = regex_lex_peek(x, 1);
    if (regex_lex_peek(x, 0) != '\\' || !regex_perl_class(letter, ret))
        return unicode_class(x, ret);
    ret->negated = isupper(letter);
    x->at += 2;
    return true;
}

static bool posix_class(struct regex_lexer *x, struct regex_named_class *ret)
{
    const size_t start = x->at;
    if (!regex_lex_accept(x, "[:"))
        return false;
    const bool negated = regex_lex_accept(x, "^");
    struct str name = {rest(x).p, 0};
    for (; islower(regex_lex_peek(x, 0)); x->at++)
        name.n++;
    if (regex_posix_class(name, ret) && regex_lex_accept(x, ":]")) {
        ret->negated = negated;
        return true;
    }
    const ptrdiff_t end = x->skip_posix_search ? -1 : str_find(rest(x), STR(":]"));
    if (end >= 0)
        regex_lex_tolerate(x, INVALID_RANGE, start, x->at + (size_t)end + 2);
    x->skip_posix_search = true;
    x->at = start;
    return false;
}

static void add_member(struct regex_lexer *x, struct regex_class *set)
{
    const size_t start = x->at;
    struct regex_named_class named = {0};
    struct regex_range range;
    if (posix_class(x, &named) || escaped_class(x, &named)) {
        x->rc = x->rc ? x->rc : regex_class_add_named(x->arena, set, named);
        return;
    }
    range.low = range.high = regex_lex_literal(x);
    if (regex_lex_peek(x, 1) >= 0 && regex_lex_peek(x, 1) != ']' && regex_lex_accept(x, "-"))
        range.high = regex_lex_literal(x);
    if (range.high < range.low)
        regex_lex_fail(x, INVALID_RANGE, start, x->at);
    x->rc = x->rc ? x->rc : regex_class_add_range(x->arena, set, range);
}

static const struct regex_class *finished(struct regex_lexer *x, struct regex_class set)
{
    struct regex_class *copy = arena_alloc(x->arena, sizeof *copy);
    regex_class_finish(&set);
    if (copy)
        *copy = set;
    else
        x->rc = -E_NOMEM;
    return copy;
}

const struct regex_class *regex_lex_class(struct regex_lexer *x, bool fold)
{
    const size_t start = x->at;
    struct regex_class set = {.fold = fold};
    struct regex_named_class named = {0};
    if (escaped_class(x, &named)) {
        x->rc = x->rc ? x->rc : regex_class_add_named(x->arena, &set, named);
        return finished(x, set);
    }
    if (!regex_lex_accept(x, "["))
        return NULL;
    set.negated = regex_lex_accept(x, "^");
    do {
        if (x->at == x->text.n)
            regex_lex_fail(x, "missing closing ]", start, x->at);
        else
            add_member(x, &set);
    } while (x->rc == 0 && !regex_lex_accept(x, "]"));
    return finished(x, set);
}

const struct regex_class *regex_lex_cases(struct regex_lexer *x, uint32_t c)
{
    struct regex_class set = {0};
    uint32_t other = c;
    if (x->rc < 0 || unicode_next_case(c) == c)
        return NULL;
    do
        x->rc = regex_class_add_range(x->arena, &set, (struct regex_range){other, other});
    while (x->rc == 0 && (other = unicode_next_case(other)) != c);
    return finished(x, set);
}
