/* See describe.h. A one-shot host program: the texts stay until it ends. */
#include "kube/schema/gen/describe.h"

#include <stdbool.h>
#include <stdlib.h>
#include <string.h>

enum { LINES = 8192, LINE_BYTES = 600 };

struct text {
    const char *type, *field, *text; /* type: "*List" for all that end so */
    bool used;
};

static struct text texts[LINES];
static int text_count;

static const char *add(const char *type, const char *field, const char *text)
{
    if (text_count == LINES)
        return "more lines than this program has room for";
    for (const char *p = text; *p; p++)
        if (*p < ' ' || *p > '~')
            return "only plain characters are allowed";
    for (int i = 0; i < text_count; i++)
        if (strcmp(texts[i].type, type) == 0 && strcmp(texts[i].field, field) == 0)
            return "this is described already";
    texts[text_count++] = (struct text){type, field, text, false};
    return NULL;
}

const char *describe_read(const char *path, int *ret_line)
{
    char line[LINE_BYTES];
    const char *type = NULL, *wrong = NULL;
    FILE *in = fopen(path, "r");
    if (!in)
        return "cannot be opened";
    for (*ret_line = 1; !wrong && fgets(line, sizeof line, in); ++*ret_line) {
        char *tab, *copy;
        if (!strchr(line, '\n'))
            return "line too long";
        line[strcspn(line, "\n")] = '\0';
        if (!line[0] || line[0] == '#')
            continue;
        copy = strdup(line);
        tab = copy ? strchr(copy, '\t') : NULL;
        if (tab)
            *tab++ = '\0';
        if (!copy || (copy[0] == '.' && (!tab || !type)))
            return "a field without a type or a text";
        if (copy[0] == '.') {
            wrong = add(type, copy + 1, tab);
        } else {
            type = copy;
            wrong = tab ? add(type, "", tab) : NULL;
        }
    }
    fclose(in);
    return wrong;
}

/* How much of the type's name the part is for; -1: it is for others. */
static int fits(const struct text *t, const char *type)
{
    size_t n = strlen(t->type), all = strlen(type);
    if (t->type[0] != '*')
        return strcmp(t->type, type) == 0 ? 1000 : -1;
    return n - 1 <= all && strcmp(type + all - (n - 1), t->type + 1) == 0 ? (int)n : -1;
}

const char *describe_find(const char *type, const char *field)
{
    struct text *best = NULL;
    for (int i = 0; i < text_count; i++)
        if (strcmp(texts[i].field, field) == 0 && fits(&texts[i], type) >= 0 &&
            (!best || fits(&texts[i], type) > fits(best, type)))
            best = &texts[i];
    if (best)
        best->used = true;
    return best ? best->text : "";
}

const char *describe_unused(void)
{
    static char name[LINE_BYTES];
    for (int i = 0; i < text_count; i++)
        if (!texts[i].used) {
            snprintf(name, sizeof name, "%s.%s", texts[i].type, texts[i].field);
            return name;
        }
    return NULL;
}
