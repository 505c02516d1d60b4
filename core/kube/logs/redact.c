/* See redact.h. */
#include "kube/logs/redact.h"

#include <ctype.h>

enum { TOKEN_ID_BYTES = 6, TOKEN_SECRET_BYTES = 16, CREDENTIAL_MIN_BYTES = 12 };

struct span { /* of a secret, relative to where the search began */
    size_t from, to;
};

static bool is_word_byte(char c)
{
    return isalnum((unsigned char)c);
}

static bool is_token_byte(char c)
{
    return islower((unsigned char)c) || isdigit((unsigned char)c);
}

static bool is_base64_byte(char c)
{
    return is_word_byte(c) || (c && strchr("+/=._~-", c));
}

static bool is_value_byte(char c)
{
    return (unsigned char)c > ' ' && !strchr("\"'\\&,", c);
}

static bool is_authority_byte(char c)
{
    return (unsigned char)c > ' ' && c != '/' && c != '"';
}

static bool is_line_byte(char c)
{
    return c != '\n';
}

static size_t run_end(struct str s, size_t from, bool (*belongs)(char))
{
    while (from < s.n && belongs(s.p[from]))
        from++;
    return from;
}

static bool starts_nocase(struct str s, struct str prefix)
{
    return s.n >= prefix.n && str_eq_nocase(str_make(s.p, prefix.n), prefix);
}

/* s begins at the start of a word. */
static struct span secret_word(struct str s)
{
    size_t end = run_end(s, 0, is_token_byte);
    if (end == TOKEN_ID_BYTES && end < s.n && s.p[end] == '.' &&
        run_end(s, end + 1, is_token_byte) == end + 1 + TOKEN_SECRET_BYTES)
        return (struct span){end + 1, end + 1 + TOKEN_SECRET_BYTES};
    size_t from = 0;
    if (starts_nocase(s, STR("bearer ")) || str_starts(s, STR("Basic ")))
        from = (size_t)str_find_byte(s, ' ') + 1;
    else if (!str_starts(s, STR("eyJ")))
        return (struct span){0};
    end = run_end(s, from, is_base64_byte);
    return end - from >= CREDENTIAL_MIN_BYTES ? (struct span){from, end} : (struct span){0};
}

/* s begins with "://". */
static struct span url_user(struct str s)
{
    const size_t from = strlen("://");
    size_t end = run_end(s, from, is_authority_byte);
    while (end > from && s.p[end - 1] != '@')
        end--;
    return end > from ? (struct span){from, end - 1} : (struct span){0};
}

/* s begins with "=". */
static struct span secret_value(struct str before, struct str s)
{
    static const char *const names[] = {"password", "passwd", "passphrase", "secret",
                                        "token",    "key",    "login-code"};
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        struct str name = str_of(names[i]);
        if (before.n < name.n ||
            !str_eq_nocase(str_make(before.p + before.n - name.n, name.n), name))
            continue;
        if (s.n < 2 || (s.p[1] != '"' && s.p[1] != '\''))
            return (struct span){1, run_end(s, 1, is_value_byte)};
        size_t end = 2;
        while (end < s.n && s.p[end] != s.p[1] && is_line_byte(s.p[end]))
            end++;
        return (struct span){2, end};
    }
    return (struct span){0};
}

static struct span secret_at(struct str text, size_t at)
{
    static const struct str private_key = {"PRIVATE KEY-----", 16};
    struct str s = str_make(text.p + at, text.n - at);
    if (str_starts(s, private_key))
        return (struct span){private_key.n, run_end(s, private_key.n, is_line_byte)};
    if (str_starts(s, STR("://")))
        return url_user(s);
    if (s.p[0] == '=')
        return secret_value(str_make(text.p, at), s);
    if (is_word_byte(s.p[0]) && (at == 0 || !is_word_byte(text.p[at - 1])))
        return secret_word(s);
    return (struct span){0};
}

void redact_append(struct buf *out, struct str text)
{
    size_t copied = 0;
    for (size_t at = 0; at < text.n;) {
        struct span secret = secret_at(text, at);
        if (secret.to <= secret.from) {
            at++;
            continue;
        }
        buf_append(out, text.p + copied, at + secret.from - copied);
        buf_puts(out, REDACTED);
        copied = at += secret.to;
    }
    if (copied < text.n)
        buf_append(out, text.p + copied, text.n - copied);
}
