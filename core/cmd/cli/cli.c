/* Finds a command by its words, and prints help. See cli.h. */
#include "cmd/cli/cli.h"

#include <stdio.h>

#include "cmd/cli/args.h"
#include "cmd/cli/commands.h"
#include "lib/base/assert.h"
#include "lib/base/str.h"

enum { COMMANDS_MAX = 128 };

struct command_list {
    const struct cli_command *all[COMMANDS_MAX];
    size_t count;
};

static const struct cli_command help = {"help", "", NULL, "[WORD...]",
                                        "Prints help for all commands, or for one."};

static void add(struct command_list *list, const struct cli_command *c)
{
    ASSERT(list->count < COMMANDS_MAX);
    list->all[list->count++] = c;
}

/* No words match all commands. */
static bool matches(const struct cli_command *c, int argc, char **argv)
{
    return argc < 1 || (cstr_eq(c->word, argv[0]) &&
                        (argc < 2 || !c->second[0] || cstr_eq(c->second, argv[1])));
}

static void print_help(const struct cli_command *c)
{
    struct str rest = str_of(c->help), line;
    printf("keelson %s%s%s%s%s\n", c->word, c->second[0] ? " " : "", c->second,
           c->arguments[0] ? " " : "", c->arguments);
    while (str_split(&rest, '\n', &line))
        printf("    " STR_FMT "\n", STR_ARG(line));
}

static int help_main(const struct command_list *list, int argc, char **argv)
{
    size_t found = 0;
    if (argc < 1)
        printf("keelson: a Kubernetes node as an appliance\n\n%s", cli_cluster_flags_help);
    for (size_t i = 0; i < list->count; i++)
        if (matches(list->all[i], argc, argv)) {
            if (found++ || argc < 1)
                puts("");
            print_help(list->all[i]);
        }
    return found ? 0 : args_error("unknown command '%s'", argv[argc > 1]);
}

static int require_second(const struct command_list *list, const char *word)
{
    fprintf(stderr, "keelson: %s requires a subcommand:", word);
    for (size_t i = 0; i < list->count; i++)
        if (cstr_eq(list->all[i]->word, word))
            fprintf(stderr, " %s", list->all[i]->second);
    fprintf(stderr, " (see keelson help %s)\n", word);
    return 2;
}

static int require_command(const struct command_list *list)
{
    fputs("keelson: a command is required:", stderr);
    for (size_t i = 0; i < list->count; i++)
        if (i == 0 || !cstr_eq(list->all[i]->word, list->all[i - 1]->word))
            fprintf(stderr, " %s", list->all[i]->word);
    fputs(" (see keelson help)\n", stderr);
    return 2;
}

static int dispatch(const struct command_list *list, int argc, char **argv)
{
    bool has_subcommands = false;
    if (argc < 1)
        return require_command(list);
    for (int i = 0; i < argc; i++)
        if (cstr_eq(argv[i], "--help") || cstr_eq(argv[i], "-h"))
            return help_main(list, i < 2 ? i : 2, argv);
    if (cstr_eq(argv[0], help.word))
        return help_main(list, argc - 1, argv + 1);
    for (size_t i = 0; i < list->count; i++) {
        const struct cli_command *c = list->all[i];
        const int words = c->second[0] ? 2 : 1;
        if (argc >= words && matches(c, argc, argv))
            return c->main(argc - words, argv + words);
        has_subcommands |= cstr_eq(c->word, argv[0]);
    }
    return has_subcommands ? require_second(list, argv[0])
                           : args_error("unknown command '%s'", argv[0]);
}

/* As with kubectl, `--context NAME health` is `health --context NAME`. Only the flags that select a
 * cluster can come first, and all of them but one take a value. */
static void move_leading_flags(int argc, char **argv)
{
    int flags = 0;
    while (flags < argc && argv[flags][0] == '-' && !cstr_eq(argv[flags], "--help") &&
           !cstr_eq(argv[flags], "-h"))
        flags +=
            strchr(argv[flags], '=') || cstr_eq(argv[flags], "--insecure-skip-tls-verify") ? 1 : 2;
    for (int i = 0; flags < argc && i < flags; i++) {
        char *first = argv[0];
        memmove(argv, argv + 1, (size_t)(argc - 1) * sizeof *argv);
        argv[argc - 1] = first;
    }
}

int cli_main(const struct cli_command *more, int argc, char **argv)
{
    struct command_list list = {0};
    for (const struct cli_command *c = cli_commands; c->word; c++)
        add(&list, c);
    for (; more->word; more++)
        add(&list, more);
    add(&list, &help);
    move_leading_flags(argc, argv);
    return dispatch(&list, argc, argv);
}
