/* See complete.h. Also `keelson completion`. */
#include "cmd/cli/complete.h"

#include "cmd/cli/commands.h"
#include "cmd/cli/dev.h"
#include "cmd/cli/names.h"
#include "cmd/cli/node.h"
#include "kube/volume/deleted_volumes.h"
#include "lib/ipc/role.h"

enum { REQUEST_TIMEOUT_MS = 3000 };

struct completion {
    struct args args;
    struct str flag;   /* what the word begins with: "--name=", and a list's earlier values */
    struct str typed;  /* the rest of the word */
    struct str prefix; /* of an object's name */
    const char *ns;
    struct session session;
};

/* Names come from the cluster, so a candidate has nothing that a shell or terminal acts on. */
static void offer(const struct completion *x, struct str word, const char *description)
{
    for (size_t i = 0; i < word.n; i++)
        if (word.p[i] <= ' ' || word.p[i] > 'z' || strchr("!\"#$&'()*;<>?[\\]^`", word.p[i]))
            return;
    if (word.n && str_starts(word, x->typed))
        printf(STR_FMT STR_FMT "%s%s\n", STR_ARG(x->flag), STR_ARG(word), description ? "\t" : "",
               description ? description : "");
}

static void offer_object(void *ctx, const struct json *object)
{
    struct completion *x = ctx;
    offer(x,
          str_of(arena_printf(x->session.arena, STR_FMT "%s", STR_ARG(x->prefix),
                              object_name(object))),
          NULL);
}

static void offer_deleted(void *ctx, const struct json *node)
{
    struct completion *x = ctx;
    for (const struct json *r = json_first(storage_deleted_volumes(x->session.arena, node)); r;
         r = r->next)
        if (cstr_eq(json_path_cstr(r, "namespace"), x->ns))
            offer(x, json_path_str(r, "claim"), NULL);
}

static bool open_cluster(struct completion *x)
{
    struct session *s = &x->session;
    if (!s->loop && session_open(s, &(struct err){0}) < 0)
        return false;
    s->request_timeout_ms = REQUEST_TIMEOUT_MS;
    x->ns = session_namespace(s, x->args.flags[FLAG_NAMESPACE]);
    return true;
}

static int offer_objects(struct completion *x, struct str placeholder, struct err *err)
{
    struct session *s = &x->session;
    int rc = 0;
    if (str_is(placeholder, "DELETED-CLAIM") && open_cluster(x))
        return session_each(s, "/api/v1/nodes", true, offer_deleted, x, err);
    for (const struct names_kind *k = names_kinds; k->placeholder && !session_is_transient(rc);
         k++) {
        if (!k->api || !names_match(k, placeholder))
            continue;
        if (!open_cluster(x))
            break;
        const char *scope = k->namespaced ? session_path(s, "/namespaces/", x->ns, "") : "";
        x->prefix = names_is_kind(k, x->typed.p)
                        ? str_make(x->typed.p, strcspn(x->typed.p, "/") + 1)
                        : str_of(k->prefix);
        if (scope)
            rc = session_each(s, arena_printf(s->arena, "%s%s/%s", k->api, scope, k->plural), true,
                              offer_object, x, err);
    }
    return rc;
}

static bool is_path(struct str placeholder)
{
    struct str rest = STR("FILE DIR DIR[:PATH] IMAGE ARCHIVE RELEASE DISK DEVICE"), name;
    while (str_split(&rest, ' ', &name))
        if (str_eq(name, placeholder))
            return true;
    return false;
}

static void offer_values(struct completion *x, struct str placeholder)
{
    struct err ignored = {0};
    struct json *merged;
    const char **names;
    session_init(&x->session, &x->args);
    struct arena *a = x->session.arena;
    if (is_path(placeholder)) {
        puts(":files");
    } else if (str_is(placeholder, "SHELL") || str_find_byte(placeholder, '|') >= 0) {
        struct str rest = str_is(placeholder, "SHELL") ? STR("bash|zsh|fish") : placeholder, word;
        while (str_split(&rest, '|', &word))
            offer(x, word, NULL);
    } else if (str_is(placeholder, "PROCESS")) {
        offer(x, STR("kernel"), NULL);
        for (enum role_id id = ROLE_NONE + 1; id < ROLE__COUNT; id++)
            offer(x, str_of(role_get(id)->name), NULL);
    } else if (str_is(placeholder, "CLUSTER")) {
        for (int i = 0, count = dev_find_names(a, &names, &ignored); i < count; i++)
            offer(x, str_of(names[i]), NULL);
    } else if (str_is(placeholder, "CONTEXT")) {
        if (kubeconfig_merge_files(a, merged = json_new(a, JSON_OBJECT),
                                   x->session.flags.kubeconfig, &ignored) > 0)
            for (const struct json *c = json_first(json_get(merged, "contexts")); c; c = c->next)
                offer(x, c->key, NULL);
    } else {
        offer_objects(x, placeholder, &ignored);
    }
    session_finish(&x->session, 0, NULL);
}

static void offer_commands(const struct completion *x, const struct cli_command *parent)
{
    for (const struct cli_command *c = cli_next(NULL); c; c = cli_next(c))
        offer(x, str_of(cli_word_below(parent, c)), c->summary);
}

static void offer_flags(const struct completion *x)
{
    const struct cli_flag *f;
    for (size_t i = 0; (f = cli_flag_at(x->args.command, i)); i++)
        if (f->help)
            offer(x, str_of(cli_flag_name(f->id)), f->help);
    offer(x, STR("--help"), "Show the command's help");
}

int complete_run(struct arena *arena, int argc, char **argv)
{
    const char *last = argv[--argc], *before = argc ? argv[argc - 1] : "";
    const char *equals = last[0] == '-' ? strchr(last, '=') : NULL;
    struct completion x = {.flag = STR(""), .typed = str_of(last)};
    struct args *a = &x.args;
    const bool of_help = argc && cstr_eq(argv[0], "help") && last[0] != '-';
    const char *next = args_find_command(a, arena, argc - of_help, argv + of_help);
    const struct cli_command *c = a->command;
    if (equals) {
        before = arena_strndup(arena, last, (size_t)(equals - last));
        x.flag = str_make(last, (size_t)(equals + 1 - last));
        x.typed = str_of(equals + 1);
    }
    if (arena->failed || (next && (!c || !c->examples)))
        return 0;
    if (!c || !c->examples) /* only the flags that select a cluster are likely to come first */
        a->command = cli_find(NULL, "options");
    a->quiet = true;
    args_parse(a);
    const struct cli_flag *f = args_flag_with_value(a->command, before);
    if (f) {
        const char *comma = strchr(f->value, ',') ? strrchr(x.typed.p, ',') : NULL;
        if (comma) {
            x.flag = str_make(last, (size_t)(comma + 1 - last));
            x.typed = str_of(comma + 1);
        }
        offer_values(&x, str_of(f->value));
    } else if (last[0] == '-') {
        offer_flags(&x);
    } else {
        const struct str placeholder = cli_argument_at(a->command, a->word_count).placeholder;
        const struct cli_command *below = c ? cli_next(c) : NULL;
        if (!next)
            offer_commands(&x, c);
        /* `backup` has both a subcommand and a FILE, and shells offer either words or files. */
        if (!of_help && (next || !below || !cli_word_below(c, below) ||
                         !str_starts(str_of(cli_word_below(c, below)), x.typed)))
            offer_values(&x, placeholder);
    }
    return 0;
}

/* clang-format off */
static const char *const scripts[][2] = {
    /* Bash breaks words at = and :, and replaces only the last part. */
    {"bash",
     "_keelson() {\n"
     "    local words line cut IFS=$' \\t\\n'\n"
     "    read -a words <<<\"${COMP_LINE:0:COMP_POINT}x\"\n"
     "    words[${#words[@]}-1]=${words[${#words[@]}-1]%x}\n"
     "    cut=${words[${#words[@]}-1]%\"$2\"}\n"
     "    words=(\"${words[@]/#\\~\\//$HOME/}\")\n"
     "    COMPREPLY=()\n"
     "    while IFS=$'\\t' read -r line _; do\n"
     "        if [[ $line == :files ]]; then\n"
     "            compopt -o default 2>/dev/null\n"
     "        else\n"
     "            COMPREPLY+=(\"${line#\"$cut\"}\")\n"
     "        fi\n"
     "    done < <(\"${words[0]}\" " COMPLETE_COMMAND " \"${words[@]:1}\" </dev/null 2>/dev/null)\n"
     "}\n"
     "complete -F _keelson keelson\n"},
    {"zsh",
     "#compdef keelson\n"
     "_keelson() {\n"
     "    local -a given found\n"
     "    given=(\"${(@Q)words[1,CURRENT-1]}\" \"${(Q)PREFIX}\")\n"
     "    given=(\"${(@)given/#\\~\\//$HOME/}\")\n"
     "    found=(${(f)\"$(\"$given[1]\" " COMPLETE_COMMAND " \"${(@)given[2,-1]}\" </dev/null 2>/dev/null)\"})\n"
     "    if [[ $found == :files ]]; then\n"
     "        compset -P '-*='\n"
     "        _files\n"
     "    else\n"
     "        found=(\"${(@)found//:/\\\\:}\")\n"
     "        found=(${found/$'\\t'/:})\n"
     "        _describe keelson found\n"
     "    fi\n"
     "}\n"
     "if [[ $funcstack[1] == _keelson ]]; then _keelson; else compdef _keelson keelson; fi\n"},
    {"fish",
     "function __keelson_complete\n"
     "    set -l words (commandline -opc | string replace -r '^~/' $HOME/)\n"
     "    set -l last (commandline -ct)\n"
     "    set -l found ($words[1] " COMPLETE_COMMAND " $words[2..-1] \"$last\" </dev/null 2>/dev/null)\n"
     "    if test \"$found\" = :files\n"
     "        set -l flag (string match -r -- '^-.*?=' \"$last\")\n"
     "        set found \"$flag\"(__fish_complete_path (string replace -r -- '^-.*?=' '' \"$last\"))\n"
     "    end\n"
     "    string join -- \\n $found\n"
     "end\n"
     "complete -c keelson -f -a '(__keelson_complete)'\n"},
};
/* clang-format on */

int completion_main(const struct args *a)
{
    for (size_t i = 0; i < sizeof scripts / sizeof scripts[0]; i++)
        if (cstr_eq(a->words[0], scripts[i][0])) {
            fputs(scripts[i][1], stdout);
            return terminal_exit_status(0, NULL);
        }
    return args_error(a, "'%s': expected bash, zsh or fish", a->words[0]);
}
