/* See cases.h. */
#include "cases.h"

#include <stdio.h>

static void write_causes(struct buf *out, const struct json *causes)
{
    for (const struct json *c = json_first(causes); c; c = c->next) {
        const char *reason = json_path_cstr(c, "reason");
        assert_int_equal(strncmp(reason, "FieldValue", 10), 0);
        buf_printf(out, "%s%s %s: %s", c == json_first(causes) ? "" : "\n", reason + 10,
                   json_path_cstr(c, "field"), json_path_cstr(c, "message"));
    }
}

/* The lines of a that b does not have. */
static void print_missing(const char *sign, struct str a, struct str b)
{
    struct str line, other;
    while (a.n && str_split(&a, '\n', &line)) {
        struct str rest = b;
        bool found = false;
        while (!found && str_split(&rest, '\n', &other))
            found = str_eq(line, other);
        if (!found)
            print_error("%s " STR_FMT "\n", sign, STR_ARG(line));
    }
}

static void check_case(const struct answer *a, const struct invalid_case *c)
{
    struct buf text;
    buf_init(&text, 1 << 16);
    write_causes(&text, json_path(a->json, "details.causes"));
    bool same = strcmp(buf_cstr(&text), c->causes) == 0 &&
                a->status == (c->causes[0] ? 422 : a->status == 201 ? 201 : 200);
    if (!same) {
        print_error("%s\nis answered with %d\n", c->object, a->status);
        print_missing("not expected:", buf_str(&text), str_of(c->causes));
        print_missing("missing:", str_of(c->causes), buf_str(&text));
    }
    buf_done(&text);
    if (!same)
        fail_msg("%s", "not the answer expected");
}

void check_created(struct fixture *f, const char *collection, const struct invalid_case *cases)
{
    char target[400];
    snprintf(target, sizeof target, "%s?dryRun=All", collection);
    for (; cases->object; cases++)
        check_case(ask(f, "POST", target, cases->object), cases);
}

void check_patched(struct fixture *f, const char *path, const struct invalid_case *cases)
{
    char target[400];
    snprintf(target, sizeof target, "%s?dryRun=All", path);
    for (; cases->object; cases++)
        check_case(ask_with(f, NULL, "PATCH", target, "application/merge-patch+json", NULL,
                            cases->object),
                   cases);
}

void check_warned(struct fixture *f, const char *collection, const struct invalid_case *cases)
{
    char target[400];
    snprintf(target, sizeof target, "%s?dryRun=All", collection);
    for (; cases->object; cases++) {
        struct answer *a = ask(f, "POST", target, cases->object);
        struct str rest = str_of(a->warning), line;
        struct buf text;
        buf_init(&text, 1 << 16);
        expect(a, 201);
        while (a->warning[0] && str_split(&rest, '\n', &line)) {
            buf_puts(&text, text.len ? "\n" : "");
            for (size_t i = strlen("299 - \""); i + 1 < line.n; i++)
                if (line.p[i] != '\\')
                    buf_putc(&text, line.p[i]);
        }
        assert_string_equal(buf_cstr(&text), cases->causes);
        buf_done(&text);
    }
}
