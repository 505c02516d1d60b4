/* Fuzzes the reading of an annotation: its name on the first line, then its value. */
#include <stdlib.h>

#include "controlplane/controllers/ingress/snippet.h"
#include "kube/machine_api/route_variables.h"
#include "lib/base/limits.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct arena a CLEANUP_ARENA = {0};
    struct str value = str_make(data, size), name, literal;
    struct directive d;
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    if (!str_split(&value, '\n', &name) || !value.p)
        return 0;
    struct json *all = json_new(&a, JSON_OBJECT);
    const struct json *annotation = json_set_key(&a, all, name, json_new_str(&a, value));
    struct json_index index CLEANUP_JSON_INDEX = json_index_of(all);
    if (annotation)
        restriction_of(&a, &index, annotation);
    for (struct str rest = value; snippet_next(&rest, &d);)
        if (snippet_unescape(&a, d.words[1]).n > d.words[1].n || d.arguments.n > value.n)
            abort();
    while (str_split(&value, '$', &literal) && value.p)
        route_variable_take(&value);
    return 0;
}
