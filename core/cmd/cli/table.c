/* Lookups in the table of commands. See table.h. */
#include "cmd/cli/table.h"

static const struct {
    const char *name;
    char letter;
    bool once;
} flag_names[FLAG_COUNT] = {
#define X(id, name, letter, once) [FLAG_##id] = {"--" name, letter, once},
    FLAG_TABLE(X)
#undef X
};

const struct cli_command *cli_next(const struct cli_command *c)
{
    static const struct cli_command *const parts[] = {cli_setup_commands, cli_operation_commands,
                                                      cli_data_commands, cli_host_commands, NULL};
    bool passed = !c;
    if (c && c[1].name)
        return c + 1;
    for (size_t i = 0; parts[i]; i++)
        for (const struct cli_command *row = parts[i]; row->name; row++) {
            if (passed)
                return row;
            passed = row == c;
        }
    return NULL;
}

const char *cli_word_below(const struct cli_command *parent, const struct cli_command *c)
{
    const char *space = strchr(c->name, ' ');
    if (!parent)
        return space || !c->name[0] ? NULL : c->name;
    return space && str_is(str_make(c->name, (size_t)(space - c->name)), parent->name) ? space + 1
                                                                                       : NULL;
}

static const char *without_alias(const char *word)
{
    static const char aliases[][2][8] = {
        {"ls", "list"}, {"rm", "remove"}, {"delete", "remove"}, {"cp", "copy"}};
    for (size_t i = 0; i < sizeof aliases / sizeof aliases[0]; i++)
        if (cstr_eq(word, aliases[i][0]))
            return aliases[i][1];
    return word;
}

const struct cli_command *cli_find(const struct cli_command *parent, const char *word)
{
    const struct cli_command *c = cli_next(NULL);
    while (c && !cstr_eq(without_alias(cli_word_below(parent, c)), without_alias(word)))
        c = cli_next(c);
    return c;
}

const struct cli_flag *cli_flag_at(const struct cli_command *c, size_t index)
{
    static const struct cli_flag output[] = {
        {FLAG_OUTPUT, "json|yaml", "Print the result in this format"}, {0}};
    const struct cli_flag *const lists[] = {c->flags, c->shared, c->report ? output : NULL,
                                            c->cluster ? cli_cluster_flags : NULL};
    for (size_t i = 0; i < sizeof lists / sizeof lists[0]; i++)
        for (const struct cli_flag *f = lists[i]; f && f->id; f++)
            if (index-- == 0)
                return f;
    return NULL;
}

const char *cli_flag_name(enum flag id)
{
    return flag_names[id].name;
}

char cli_flag_letter(enum flag id)
{
    return flag_names[id].letter;
}

bool cli_flag_is_once(enum flag id)
{
    return flag_names[id].once;
}

struct cli_argument cli_argument_at(const struct cli_command *c, size_t index)
{
    struct str rest = str_of(c->arguments), word;
    for (size_t i = 0; str_split(&rest, ' ', &word); i++)
        if (i == index || str_find(word, STR("...")) >= 0) {
            const char *name = word.p + (word.p[0] == '[');
            return (struct cli_argument){str_make(name, strcspn(name, " ].")),
                                         name != word.p || i != index};
        }
    return (struct cli_argument){STR(""), true};
}
