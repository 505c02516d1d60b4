/* See help.h. Also `keelson help`, `options` and `version`. */
#include "cmd/cli/help.h"

#include "cmd/cli/commands.h"
#include "cmd/cli/terminal.h"
#include "lib/base/str_buffer.h"
#include "lib/base/suggestion.h"
#include "lib/base/version.h"

enum { WIDTH = 80, COMMAND_COLUMN = 20, FLAG_COLUMN = 30 };

/* column: where the line stands. The text begins at `indent`, on a new line if that is passed. */
static void print_wrapped(FILE *to, int column, int indent, struct str text)
{
    bool first = true;
    for (struct str word; str_split(&text, ' ', &word); first = false) {
        if (first ? indent && column + 2 > indent : column + 1 + (int)word.n > WIDTH) {
            fputc('\n', to);
            column = 0;
        }
        column += fprintf(to, "%*s" STR_FMT, first || !column ? (indent ? indent - column : 0) : 1,
                          "", STR_ARG(word));
    }
    fputc('\n', to);
}

static void print_lines(FILE *to, const char *heading, const char *prefix, const char *lines)
{
    if (lines)
        fprintf(to, "\n%s:\n", heading);
    for (struct str rest = str_of(lines), line; str_split(&rest, '\n', &line);)
        fprintf(to, "  %s" STR_FMT "\n", prefix, STR_ARG(line));
}

static void print_commands(FILE *to, const struct cli_command *parent)
{
    const char *heading = "Commands";
    bool brief = false;
    for (const struct cli_command *c = cli_next(NULL); c; c = cli_next(c)) {
        const char *word = cli_word_below(parent, c);
        if (!parent && !c->name[0]) {
            heading = c->summary;
            brief = c->brief;
        }
        if (!word)
            continue;
        if (brief && heading)
            fprintf(to, "\n%s:%*s%s", heading, COMMAND_COLUMN - 1 - (int)strlen(heading), "", word);
        else if (brief)
            fprintf(to, ", %s", word);
        else if (heading)
            fprintf(to, "\n%s:\n", heading);
        heading = NULL;
        if (!brief)
            print_wrapped(to, fprintf(to, "  %s", word), COMMAND_COLUMN, str_of(c->summary));
    }
    if (brief)
        fputc('\n', to);
}

static void print_flags(FILE *to, const struct cli_command *c)
{
    struct cli_command own = *c;
    const struct cli_flag *f;
    const char *heading = "\nFlags:\n";
    own.cluster = false;
    for (size_t i = 0; (f = cli_flag_at(&own, i)); i++) {
        const char letter = cli_flag_letter(f->id);
        if (!f->help)
            continue;
        fputs(heading, to);
        heading = "";
        int column = letter ? fprintf(to, "  -%c, ", letter) : fprintf(to, "      ");
        column += fprintf(to, "%s%s%s", cli_flag_name(f->id), f->value ? " " : "",
                          f->value ? f->value : "");
        print_wrapped(to, column, FLAG_COLUMN, str_of(f->help));
    }
    if (c->cluster)
        fputs("\nFor the flags that select a cluster, see keelson options.\n", to);
}

void help_print(FILE *to, const struct cli_command *c)
{
    if (!c) {
        fputs("Keelson is a Kubernetes node as an appliance. This program manages its clusters.\n"
              "\nUsage: keelson COMMAND [ARGUMENT...] [FLAG...]\n",
              to);
        print_commands(to, NULL);
        fputs("\nFor a command's flags and examples, run keelson COMMAND --help.\n", to);
        return;
    }
    print_wrapped(to, fprintf(to, "keelson %s - ", c->name), 0, str_of(c->summary));
    for (struct str rest = str_of(c->details), paragraph; str_split(&rest, '\n', &paragraph);) {
        fputc('\n', to);
        print_wrapped(to, 0, 0, paragraph);
    }
    const char *arguments = c->examples ? c->arguments : "COMMAND";
    fprintf(to, "\nUsage:\n  keelson %s%s%s%s%s%s\n", c->name, arguments ? " " : "",
            arguments ? arguments : "", c->required ? " " : "", c->required ? c->required : "",
            c->flags || c->shared || c->report ? " [FLAG...]" : "");
    if (c->dash)
        fprintf(to, "\n%s\n", c->dash);
    print_commands(to, c);
    print_lines(to, "Examples", "", c->examples);
    print_flags(to, c);
    print_lines(to, "Manual", "docs/", c->manual);
}

/* ---- unknown commands ---- */

static bool is_among(const char *words, const char *word)
{
    for (struct str rest = str_of(words), one; str_split(&rest, ' ', &one);)
        if (str_is(one, word))
            return true;
    return false;
}

/* What the users of kubectl, kind and gh mean by a word. NULL: nothing is known. */
static const char *find_habit(const struct args *a, const char *word, const char *next)
{
    static const struct {
        const char *parent, *words, *next; /* next: NULL for any */
        const char *advice;
    } habits[] = {
        {"", "create", "cluster", "did you mean 'dev up' or 'config new'?"},
        {"", "delete", "cluster", "did you mean 'dev down'?"},
        {"", "get", "clusters", "did you mean 'dev list'?"},
        {"", "get export", "kubeconfig", "did you mean 'dev kubeconfig'?"},
        {"", "export", "logs", "did you mean 'support-bundle'?"},
        {"", "node nodes pod pods", NULL, "for Kubernetes objects, use kubectl get"},
        {"", "status", NULL, "did you mean 'health' or 'upgrade status'?"},
        {"", "restart", NULL, "did you mean 'reboot'?"},
        {"", "poweroff", NULL, "did you mean 'shutdown'?"},
        {"", "console dashboard login", NULL, "did you mean 'ui'?"},
        {"", "-v -V", NULL, "did you mean 'version'?"},
        {"config", "view get-contexts current-context use-context set-context", NULL,
         "for a kubeconfig, use kubectl config"},
        {"dev", "create new", NULL, "did you mean 'up'?"},
        {"dev", "delete remove rm destroy", NULL, "did you mean 'down'?"},
        {"dev", "load", NULL, "use keelson image load"},
    };
    for (size_t i = 0; i < sizeof habits / sizeof habits[0]; i++)
        if (cstr_eq(habits[i].parent, a->command ? a->command->name : "") &&
            is_among(habits[i].words, word) && (!habits[i].next || cstr_eq(habits[i].next, next)))
            return habits[i].advice;
    return NULL;
}

const char *help_subcommands(const struct cli_command *parent, char ret_text[HELP_WORDS_BYTES])
{
    ret_text[0] = 0;
    for (const struct cli_command *c = cli_next(NULL); c; c = cli_next(c))
        if (cli_word_below(parent, c))
            str_shorten_append(ret_text, HELP_WORDS_BYTES, "%s%s", ret_text[0] ? ", " : "",
                               cli_word_below(parent, c));
    return ret_text;
}

int help_reject_command(const struct args *a, const char *word)
{
    struct suggestion s = {.typed = str_of(word + strspn(word, "-"))};
    const char *next = NULL;
    char words[HELP_WORDS_BYTES];
    for (int i = 0; i + 1 < a->argc; i++)
        next = a->argv[i] == word ? a->argv[i + 1] : next;
    const char *advice = find_habit(a, word, next);
    if (advice)
        return args_error(a, "unknown command '%s'; %s", word, advice);
    if (!a->command &&
        is_among("get describe apply create delete edit exec drain cordon uncordon top", word))
        return args_error(a, "unknown command '%s'; for Kubernetes objects, use kubectl %s", word,
                          word);
    for (const struct cli_command *c = cli_next(NULL); c; c = cli_next(c)) {
        const char *below = cli_word_below(a->command, c);
        const struct cli_command *nested = below && !a->command ? cli_find(c, word) : NULL;
        if (below)
            suggestion_offer(&s, below, below);
        if (nested)
            suggestion_offer(&s, word, nested->name);
    }
    if (a->command && !s.text[0])
        return args_error(a, "unknown command '%s'; %s has: %s", word, a->command->name,
                          help_subcommands(a->command, words));
    return args_error(a, "unknown command '%s'%s", word, suggestion_text(&s));
}

/* ---- commands ---- */

int help_main(const struct args *a)
{
    struct args topic = {0};
    for (const char **word = a->words; *word; word++) {
        const struct cli_command *c = cli_find(topic.command, *word);
        if (!c && (!topic.command || !topic.command->examples))
            return help_reject_command(&topic, *word);
        topic.command = c ? c : topic.command;
    }
    help_print(stdout, topic.command);
    for (const struct cli_command *c = cli_next(NULL); c && a->flags[FLAG_ALL]; c = cli_next(c))
        if (topic.command ? cli_word_below(topic.command, c) != NULL : c->name[0]) {
            putchar('\n');
            help_print(stdout, c);
        }
    return terminal_exit_status(0, NULL);
}

int options_main(const struct args *a)
{
    help_print(stdout, a->command);
    return terminal_exit_status(0, NULL);
}

int version_main(const struct args *a)
{
    struct json *document = json_new(a->arena, JSON_OBJECT);
    struct err err = {0};
    int rc = 0;
    json_set_cstr(a->arena, document, "version", keelson_version);
    if (a->flags[FLAG_OUTPUT])
        rc = terminal_print_document(a->flags[FLAG_OUTPUT], a->arena, document, &err);
    else
        printf("keelson %s\n", keelson_version);
    return terminal_exit_status(rc, &err);
}
