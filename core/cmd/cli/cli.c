/* Finds a command by its words, and runs it. See cli.h. */
#include "cmd/cli/cli.h"

#include "cmd/cli/complete.h"
#include "cmd/cli/help.h"
#include "cmd/cli/terminal.h"
#include "lib/base/limits.h"

static bool wants_help(const struct args *a)
{
    for (int i = 0; i < a->argc; i++)
        if (cstr_eq(a->argv[i], "--help") || cstr_eq(a->argv[i], "-h"))
            return true;
    return false;
}

static int require_command(const struct args *a)
{
    char words[HELP_WORDS_BYTES];
    if (a->command)
        return args_error(a, "%s requires a subcommand: %s", a->command->name,
                          help_subcommands(a->command, words));
    if (a->argc == 1)
        return help_reject_command(a, a->argv[0]);
    help_print(stderr, NULL);
    return 2;
}

int cli_main(cli_command_fn *const externals[CLI_EXTERNALS], int argc, char **argv)
{
    CLEANUP_ARENA struct arena arena;
    struct args a;
    arena_init(&arena, LIMIT_REQUEST_ARENA);
    if (argc > 1 && cstr_eq(argv[0], COMPLETE_COMMAND))
        return complete_run(&arena, argc - 1, argv + 1);
    const char *next = args_find_command(&a, &arena, argc, argv);
    const struct cli_command *c = a.command;
    if (arena.failed)
        return terminal_exit_status(-E_NOMEM, &(struct err){0});
    if (c && !c->examples && cstr_eq(next, "help")) { /* as in `keelson volume help list` */
        help_print(stdout, (a.argc > 1 ? cli_find(c, a.argv[a.argc - 1]) : NULL) ?: c);
        return terminal_exit_status(0, NULL);
    }
    if (next && (!c || !c->examples))
        return help_reject_command(&a, next);
    if (wants_help(&a)) {
        help_print(stdout, c);
        return terminal_exit_status(0, NULL);
    }
    if (!c || !c->examples)
        return require_command(&a);
    cli_command_fn *const run = c->external ? externals[c->external] : c->main;
    if (!run) /* main.c starts the OCI runtime, which has its own parser */
        return args_error(&a, "%s must be the first argument", c->name);
    const int status = args_parse(&a);
    return status ? status : run(&a);
}
