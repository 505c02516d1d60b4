/* See args.h. */
#include "cmd/cli/args.h"

#include "cmd/cli/names.h"
#include "cmd/cli/terminal.h"
#include "lib/base/str_buffer.h"
#include "lib/base/suggestion.h"
#include "lib/codec/time.h"

int args_error(const struct args *a, const char *fmt, ...)
{
    char text[2048];
    va_list ap;
    if (a->quiet)
        return 0;
    va_start(ap, fmt);
    str_shorten_vformat(text, sizeof text, fmt, ap);
    va_end(ap);
    terminal_line(stderr, "keelson: %s (see keelson help%s%s)", text, a->command ? " " : "",
                  a->command ? a->command->name : "");
    return 2;
}

int args_refuse(const char *message)
{
    terminal_line(stderr, "keelson: %s", message);
    return 2;
}

int args_point_to_help(const struct cli_command *c, int rc, struct err *err)
{
    const struct err before = *err;
    return err_set(err, -rc, "%s (see keelson help %s)", before.text, c->name);
}

/* ---- flags ---- */

static bool is_flag(const char *word)
{
    return word[0] == '-' && word[1];
}

/* name: "--name", or a letter. */
static const struct cli_flag *find_flag(const struct cli_command *c, struct str name)
{
    const struct cli_flag *f;
    for (size_t i = 0; (f = cli_flag_at(c, i)); i++)
        if (name.n == 1 ? name.p[0] == cli_flag_letter(f->id) : str_is(name, cli_flag_name(f->id)))
            break;
    return f;
}

/* Takes one flag from the front of *rest, which is "--name[=VALUE]" or what follows a single dash.
 * ret_value: NULL if the word has none. */
static const struct cli_flag *split_flag(const struct cli_command *c, const char **rest,
                                         const char **ret_value)
{
    const char *p = *rest;
    const size_t n = p[0] == '-' && p[1] == '-' ? strcspn(p, "=") : 1;
    const struct cli_flag *f = find_flag(c, str_make(p, n));
    p += n;
    *ret_value = NULL;
    if (*p == '=' || (*p && f && f->value)) {
        *ret_value = p + (*p == '=');
        p = "";
    }
    *rest = p;
    return f;
}

const struct cli_flag *args_flag_with_value(const struct cli_command *c, const char *word)
{
    const struct cli_flag *f = NULL;
    const char *value = NULL;
    for (const char *rest = is_flag(word) ? word + (word[1] != '-') : ""; *rest;)
        if (!(f = split_flag(c, &rest, &value)))
            break;
    return f && f->value && !value ? f : NULL;
}

/* The argument that other programs take as this flag, as kind does with --name; or empty. */
static struct str argument_like(const struct cli_command *c, struct str flag)
{
    const struct str first = cli_argument_at(c, 0).placeholder;
    const bool same = flag.n > 2 && str_eq_nocase(str_make(flag.p + 2, flag.n - 2), first);
    return same || (str_is(flag, "--name") && str_is(first, "CLUSTER")) ? first : STR("");
}

static int reject_flag(const struct args *a, const char *word)
{
    const struct str name = str_make(word, strcspn(word, "="));
    struct suggestion s = {.typed = name};
    const struct cli_flag *f;
    for (size_t i = 0; (f = cli_flag_at(a->command, i)); i++)
        suggestion_offer(&s, cli_flag_name(f->id), cli_flag_name(f->id));
    if (a->command->report) {
        suggestion_offer(&s, "--json", "-o json");
        suggestion_offer(&s, "--yaml", "-o yaml");
        suggestion_offer(&s, "--format", "--output");
    }
    const struct str argument = argument_like(a->command, name);
    if (argument.n)
        return args_error(a, "unknown option '" STR_FMT "'; give " STR_FMT " as an argument",
                          STR_ARG(name), STR_ARG(argument));
    return args_error(a, "unknown option '" STR_FMT "'%s", STR_ARG(name), suggestion_text(&s));
}

static int set_flag(struct args *a, const struct cli_flag *f, const char *value)
{
    const char *name = cli_flag_name(f->id), **kept = &a->flags[f->id];
    if (!f->value) {
        *kept = cstr_eq(value, "false") ? NULL : "true";
        return value && *kept && !cstr_eq(value, "true")
                   ? args_error(a, "option %s takes no value but true or false", name)
                   : 0;
    }
    if (!value)
        return args_error(a, "option %s requires a value", name);
    value = names_without_kind(a->arena, str_of(f->value), value);
    struct args_use *use = a->uses;
    while (use->id)
        use++;
    *use = (struct args_use){f->id, value};
    if (*kept && strchr(f->value, ','))
        value = arena_printf(a->arena, "%s%s%s", *kept, **kept && *value ? "," : "", value);
    else if (*kept && cli_flag_is_once(f->id) && !cstr_eq(*kept, value))
        return args_error(a, "option %s is given twice, but takes only one %s", name, f->value);
    *kept = value ? value : "";
    return 0;
}

/* *at moves over a value that it takes. */
static int take_flags(struct args *a, int *at)
{
    const char *word = a->argv[*at], *value;
    int status = 0;
    for (const char *rest = word + (word[1] != '-'); *rest && !status;) {
        const struct cli_flag *f = split_flag(a->command, &rest, &value);
        if (!f)
            return reject_flag(a, word);
        if (f->value && !value && *at + 1 < a->argc)
            value = a->argv[++*at];
        status = set_flag(a, f, value);
    }
    return status;
}

/* ---- values ---- */

/* As Go's durations, after years, weeks and days. Negative: it is not one. */
static int64_t parse_duration_ms(enum flag id, const char *text)
{
    static const struct {
        char letter;
        short hours;
    } units[] = {{'y', 365 * 24}, {'w', 7 * 24}, {'d', 24}};
    int64_t ms = 0, ns;
    const char *rest = text;
    if (id == FLAG_REQUEST_TIMEOUT && str_to_i64(str_of(text), &ms) == 0) /* seconds, as kubectl */
        return ms >= 0 && ms <= INT32_MAX ? ms * 1000 : -1;
    for (size_t i = 0; i < sizeof units / sizeof units[0]; i++) {
        const int digits = (int)strspn(rest, "0123456789.");
        char hours[16];
        if (rest[digits] != units[i].letter)
            continue;
        if (!str_format(hours, sizeof hours, "%.*sh", digits, rest) ||
            duration_parse(str_of(hours), &ns, NULL) < 0 || ns > INT64_MAX / units[i].hours)
            return -1;
        ms += ns * units[i].hours / 1000000;
        rest += digits + 1;
    }
    if (rest != text && !*rest)
        return ms;
    if (duration_parse(str_of(rest), &ns, NULL) < 0 || ns < 0)
        return -1;
    return ms + ns / 1000000 + (ns % 1000000 != 0);
}

int64_t args_duration_ms(const struct args *a, enum flag id, int64_t default_ms)
{
    return a->flags[id] ? parse_duration_ms(id, a->flags[id]) : default_ms;
}

static int check_values(const struct args *a)
{
    const char *output = a->flags[FLAG_OUTPUT];
    const struct cli_flag *f;
    for (size_t i = 0; (f = cli_flag_at(a->command, i)); i++)
        if (cstr_eq(f->value, "DURATION") && args_duration_ms(a, f->id, 0) < 0)
            return args_error(a, "%s '%s': expected a duration such as 90s, 10m, 24h or 7d",
                              cli_flag_name(f->id), a->flags[f->id]);
    if (output && !cstr_eq(output, "json") && !cstr_eq(output, "yaml"))
        return args_error(a, "--output '%s': expected json or yaml", output);
    return 0;
}

static int check_required(const struct args *a)
{
    char text[128] = "";
    size_t count = 0;
    for (struct cli_argument w; !(w = cli_argument_at(a->command, count)).optional; count++)
        str_shorten_append(text, sizeof text, "%s %s " STR_FMT, count ? " and" : "",
                           strchr("AEIO", w.placeholder.p[0]) ? "an" : "a", STR_ARG(w.placeholder));
    return a->word_count < count ? args_error(a, "%s requires%s", a->command->name, text) : 0;
}

int args_parse(struct args *a)
{
    bool only_words = false;
    int status = 0;
    for (int i = 0; i < a->argc && !status; i++) {
        const char *word = a->argv[i];
        const struct str placeholder = cli_argument_at(a->command, a->word_count).placeholder;
        if (!only_words && cstr_eq(word, "--"))
            only_words = true;
        else if (!only_words && is_flag(word))
            status = take_flags(a, &i);
        else if (placeholder.n)
            a->words[a->word_count++] = names_without_kind(a->arena, placeholder, word);
        else
            status = args_error(a, "unexpected argument '%s'", word);
    }
    if (a->arena->failed)
        return terminal_exit_status(-E_NOMEM, &(struct err){0});
    return status || (status = check_values(a)) ? status : check_required(a);
}

bool args_copy_words(const struct args *a, size_t max, const char **ret_words)
{
    if (a->word_count > max)
        return !args_error(a, "unexpected argument '%s': it takes at most %zu", a->words[max], max);
    memcpy(ret_words, a->words, a->word_count * sizeof *a->words);
    return true;
}

bool args_refuse_empty(const struct args *a, const enum flag *ids)
{
    for (; *ids; ids++)
        if (cstr_eq(a->flags[*ids], ""))
            return !args_error(a, "%s is empty: give a value, or omit it", cli_flag_name(*ids));
    for (size_t i = 0; i < a->word_count; i++)
        if (!a->words[i][0])
            return !args_error(a, "an argument is empty");
    return true;
}

/* ---- the command ---- */

/* Before the command is known, a flag has a value if it has one in any command that it may be. */
static bool may_take_value(const struct cli_command *parent, const char *word)
{
    for (const struct cli_command *c = cli_next(NULL); c; c = cli_next(c))
        if ((!parent || c == parent || cli_word_below(parent, c)) && args_flag_with_value(c, word))
            return true;
    return false;
}

const char *args_find_command(struct args *a, struct arena *arena, int argc, char **argv)
{
    const size_t room = (size_t)argc + ARGS_WORDS_MIN + 1;
    *a = (struct args){.arena = arena,
                       .argc = argc,
                       .argv = arena_zalloc(arena, room * sizeof *a->argv),
                       .words = arena_zalloc(arena, room * sizeof *a->words),
                       .uses = arena_zalloc(arena, room * sizeof *a->uses)};
    if (arena->failed)
        return NULL;
    memcpy(a->argv, argv, (size_t)argc * sizeof *argv);
    for (int i = 0; i < a->argc && !cstr_eq(a->argv[i], "--");) {
        if (is_flag(a->argv[i])) {
            i += 1 + may_take_value(a->command, a->argv[i]);
            continue;
        }
        const struct cli_command *c = cli_find(a->command, a->argv[i]);
        if (!c)
            return a->argv[i];
        a->command = c;
        memmove(a->argv + i, a->argv + i + 1, (size_t)(a->argc-- - i) * sizeof *argv);
    }
    return NULL;
}
