/* See script.h. */
#include "tests/fuzz/api/request/script.h"

static struct str take(struct str *rest, char separator)
{
    struct str part;
    return str_split(rest, separator, &part) ? part : STR("");
}

void script_parse(struct str text, struct script *ret_script)
{
    ret_script->count = 0;
    while (text.n && ret_script->count < SCRIPT_STEPS_MAX) {
        struct str line = take(&text, '\n');
        struct step *s = &ret_script->steps[ret_script->count++];
        s->added = str_starts(line, STR("+"));
        if (s->added)
            take(&line, '+');
        s->method = take(&line, ' ');
        s->target = take(&line, ' ');
        s->format = take(&line, ' ');
        s->user = take(&line, ' ');
        s->body = take(&line, '\n');
    }
}

void script_write(struct buf *out, const struct script *s)
{
    for (const struct step *t = s->steps; t < s->steps + s->count; t++)
        buf_printf(out, "%s" STR_FMT " " STR_FMT " " STR_FMT " " STR_FMT " " STR_FMT "\n",
                   t->added ? "+" : "", STR_ARG(t->method), STR_ARG(t->target), STR_ARG(t->format),
                   STR_ARG(t->user), STR_ARG(t->body));
}

struct str step_path(const struct step *s)
{
    struct str rest = s->target;
    return take(&rest, '?');
}

const struct schema_resource *step_resource(struct arena *a, const struct step *s)
{
    struct str rest = step_path(s);
    take(&rest, '/');
    const struct str group = str_is(take(&rest, '/'), "apis") ? take(&rest, '/') : STR("");
    const struct str version = take(&rest, '/');
    const struct schema_resource *found = NULL;
    while (rest.n && !found) { /* the first round may skip namespaces/NAME */
        const struct str plural = take(&rest, '/');
        take(&rest, '/');
        const struct str name[] = {plural, STR("/"), rest};
        found = schema_resource_find(group, version, arena_join(a, name, rest.n ? 3 : 1));
    }
    return found;
}

const struct schema_type *step_body_type(struct arena *a, const struct step *s)
{
    if (str_is(s->method, "DELETE"))
        return schema_type_find(STR("io.k8s.apimachinery.pkg.apis.meta.v1.DeleteOptions"));
    const struct schema_resource *r = step_resource(a, s);
    return r && !str_is(s->format, "jsonpatch") ? schema_resource_type(r) : NULL;
}
