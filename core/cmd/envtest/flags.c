/* See flags.h. */
#include "cmd/envtest/flags.h"

bool flags_parse_bool(struct str text, bool *ret_value)
{
    const bool yes =
        str_eq_nocase(text, STR("true")) || str_eq_nocase(text, STR("t")) || str_is(text, "1");
    const bool no =
        str_eq_nocase(text, STR("false")) || str_eq_nocase(text, STR("f")) || str_is(text, "0");
    if (yes || no)
        *ret_value = yes;
    return yes || no;
}

static const struct flag *find(const struct flag *table, struct str name)
{
    while (table->name && !str_is(name, table->name))
        table++;
    return table->name ? table : NULL;
}

static int set(struct arena *a, struct json *flags, const struct flag *f, struct str value,
               struct err *err)
{
    struct str item;
    bool on = false;
    if (f->type == FLAG_BOOL && !flags_parse_bool(value, &on))
        return err_set(err, E_INVALID, "--%s=" STR_FMT ": expected true or false", f->name,
                       STR_ARG(value));
    if (f->type == FLAG_BOOL)
        value = str_of(on ? "true" : "false");
    if (f->only && !str_is(value, f->only))
        return err_set(err, E_INVALID, "--%s=" STR_FMT " is not supported by Keelson, only --%s=%s",
                       f->name, STR_ARG(value), f->name, f->only);
    if (f->type == FLAG_BOOL)
        json_set_bool(a, flags, f->name, on);
    else if (f->type == FLAG_TEXT)
        json_set_str(a, flags, f->name, value);
    while (f->type == FLAG_LIST && str_split(&value, ',', &item))
        if (str_trim(item).n)
            json_append(a, json_array_at(a, flags, f->name), json_new_str(a, str_trim(item)));
    return 0;
}

int flags_parse(struct arena *a, const struct flag *table, int argc, char **argv,
                struct json **ret_flags, struct err *err)
{
    struct json *flags = json_new(a, JSON_OBJECT);
    for (int i = 0; i < argc; i++) {
        if (!argv[i][0]) /* envtest's old templates leave empty arguments */
            continue;
        if (argv[i][0] != '-')
            return err_set(err, E_INVALID, "unexpected argument '%s'", argv[i]);
        struct str value = str_of(argv[i] + (argv[i][1] == '-' ? 2 : 1)), name;
        str_split(&value, '=', &name);
        const struct flag *f = find(table, name);
        if (!f)
            return err_set(err, E_INVALID,
                           "--" STR_FMT
                           " is not supported by Keelson; --help lists the flags that are",
                           STR_ARG(name));
        if (!value.p && f->type != FLAG_BOOL && i + 1 == argc)
            return err_set(err, E_INVALID, "--%s needs a value", f->name);
        if (!value.p)
            value = str_of(f->type == FLAG_BOOL ? "true" : argv[++i]);
        const int rc = set(a, flags, f, value, err);
        if (rc < 0)
            return rc;
    }
    if (a->failed)
        return err_set(err, E_NOMEM, "out of memory");
    *ret_flags = flags;
    return 0;
}

void flags_write_help(const struct flag *table, struct buf *out)
{
    for (const struct flag *f = table; f->name; f++)
        buf_printf(out, "  --%-42s %s%s\n", f->name, f->only ? "only " : "",
                   f->only ? f->only : f->help);
}
