/* See str_list.h. */
#include "lib/base/str_list.h"

#include "lib/base/mem.h"

char **str_list_new(void)
{
    return mem_zalloc(sizeof(char *));
}

void str_list_free(char **list)
{
    for (size_t i = 0; list && list[i]; i++)
        mem_free(list[i]);
    mem_free(list);
}

size_t str_list_count(char *const *list)
{
    size_t count = 0;
    while (list[count])
        count++;
    return count;
}

int str_list_add(char ***list, struct str text)
{
    size_t count = 0;
    for (; (*list)[count]; count++)
        if (str_is(text, (*list)[count]))
            return 0;
    char *copy = mem_strndup(text.p, text.n);
    char **grown = copy ? mem_realloc(*list, (count + 2) * sizeof *grown) : NULL;
    if (!grown) {
        mem_free(copy);
        return -E_NOMEM;
    }
    grown[count] = copy;
    grown[count + 1] = NULL;
    *list = grown;
    return 0;
}
