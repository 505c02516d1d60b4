/* Keelson's side of compare.py, which describes the protocol. */
#include <stdio.h>

#include "kube/cel/regex/regex_int.h"
#include "lib/base/assert.h"

static struct str decode(struct arena *a, struct str hex)
{
    char *bytes = arena_alloc(a, hex.n / 2 + 1);
    ASSERT(bytes && hex_decode(bytes, hex.n / 2, hex) == 0);
    return str_make(bytes, hex.n / 2);
}

static void print_hex(const char *prefix, struct str s)
{
    printf("%s", prefix);
    for (size_t i = 0; i < s.n; i++)
        printf("%02x", (unsigned char)s.p[i]);
}

static void print_matches(const struct regex *r, struct str text)
{
    struct regex_match m;
    ASSERT(regex_find(r, text, 0, true, UINT64_MAX, &m) == 0);
    printf(m.found ? "true" : "false");
    for (size_t from = 0, previous = SIZE_MAX, length; from <= text.n; previous = m.end) {
        ASSERT(regex_find(r, text, from, false, UINT64_MAX, &m) == 0);
        if (!m.found)
            break;
        if (m.end != previous)
            printf(" %zu-%zu", m.start, m.end);
        regex_char_at(text, m.end, &length);
        from = m.end + (m.start == m.end ? length : 0);
    }
}

static void respond(struct arena *a, struct str pattern, struct str text)
{
    struct regex *r;
    struct err err;
    struct str group;
    if (regex_compile(a, pattern, &r, &err) < 0) {
        print_hex("error ", str_of(err.text));
        return;
    }
    if (regex_nonportable(r)) {
        print_hex("tolerated ", str_of(regex_nonportable(r)));
        return;
    }
    print_matches(r, text);
    ASSERT(regex_compile_groups(a, pattern, &r, NULL) == 0);
    for (unsigned i = 1; i <= 3 && str_find_byte(pattern, '(') >= 0; i++) {
        ASSERT(regex_find_group(r, text, i, UINT64_MAX, &group) == 0);
        if (group.n)
            print_hex(arena_printf(a, " $%u=", i), group);
    }
}

int main(void)
{
    static char line[1 << 25];
    while (fgets(line, sizeof line, stdin)) {
        CLEANUP_ARENA struct arena a = {.cap_bytes = 2 * sizeof line};
        struct str text = str_make(line, strlen(line) - 1), pattern;
        str_split(&text, ' ', &pattern);
        respond(&a, decode(&a, pattern), decode(&a, text));
        printf("\n");
        fflush(stdout);
    }
    return 0;
}
