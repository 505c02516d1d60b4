/* See args.h. */
#include "cmd/cli/args.h"

#include <stdarg.h>
#include <stdio.h>

#include "lib/codec/time.h"

int args_error(const char *fmt, ...)
{
    va_list ap;
    va_start(ap, fmt);
    fputs("keelson: ", stderr);
    vfprintf(stderr, fmt, ap);
    fputs(" (see keelson help)\n", stderr);
    va_end(ap);
    return 2;
}

static const struct args_option *find_option(const struct args_option *list, struct str name)
{
    for (; list && list->name; list++)
        if (str_is(name, list->name))
            return list;
    return NULL;
}

static const struct args_switch *find_switch(const struct args_switch *list, struct str name)
{
    for (; list && list->name; list++)
        if (str_is(name, list->name))
            return list;
    return NULL;
}

static int take_switch(const struct args_switch *s, const char *value)
{
    if (value && !cstr_eq(value, "true") && !cstr_eq(value, "false"))
        return args_error("option %s takes no value but true or false", s->name);
    *s->ret_set = !cstr_eq(value, "false");
    return 0;
}

/* *at moves over what it took. Nonzero after a message. */
static int take_option(int argc, char **argv, int *at, const struct args *args)
{
    const char *arg = argv[*at], *equals = strchr(arg, '=');
    const struct str name = equals ? str_make(arg, (size_t)(equals - arg)) : str_of(arg);
    const struct args_switch *s = find_switch(args->switches, name);
    const struct args_option *o = find_option(args->options, name);
    if (s || (s = find_switch(args->shared_switches, name)))
        return take_switch(s, equals ? equals + 1 : NULL);
    if (!o && !(o = find_option(args->shared_options, name)))
        return args_error("unknown option '" STR_FMT "'", STR_ARG(name));
    if (*o->ret_value)
        return args_error("option %s is given twice", o->name);
    if (!equals && *at + 1 >= argc)
        return args_error("option %s requires a value", o->name);
    *o->ret_value = equals ? equals + 1 : argv[++*at];
    return 0;
}

bool args_parse_all(int argc, char **argv, const struct args *args)
{
    size_t words = 0;
    bool only_words = false;
    int status = 0;
    for (int i = 0; i < argc && !status; i++) {
        if (!only_words && cstr_eq(argv[i], "--"))
            only_words = true;
        else if (!only_words && argv[i][0] == '-' && argv[i][1])
            status = take_option(argc, argv, &i, args);
        else if (words < args->max_words)
            args->ret_words[words++] = argv[i];
        else
            status = args_error("unexpected argument '%s'", argv[i]);
    }
    return !status;
}

bool args_refuse_empty(const struct args *args)
{
    for (const struct args_option *o = args->options; o && o->name; o++)
        if (*o->ret_value && !**o->ret_value)
            return !args_error("%s is empty: give a value, or omit it", o->name);
    for (size_t i = 0; i < args->max_words; i++)
        if (args->ret_words[i] && !args->ret_words[i][0])
            return !args_error("an argument is empty");
    return true;
}

bool args_parse(int argc, char **argv, const struct args_option *options, const char **ret_word)
{
    const struct args args = {.options = options, .ret_words = ret_word, .max_words = !!ret_word};
    return args_parse_all(argc, argv, &args);
}

bool args_duration(const char *name, const char *text, int64_t *ret_ms)
{
    int64_t ns;
    if (!text)
        return true;
    if (duration_parse(str_of(text), &ns, NULL) < 0 || ns < 0) {
        args_error("%s '%s': expected a duration such as 90s, 10m or 24h", name, text);
        return false;
    }
    *ret_ms = ns / 1000000 + (ns % 1000000 != 0);
    return true;
}
