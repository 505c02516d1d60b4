/* See selections.h. The parser bounds the depth of the recursion. */
#include "kube/cel/selections.h"

#include "kube/cel/cel_int.h"

typedef void visit_fn(void *ctx, const struct cel_expr *operand, struct str *field);

static void walk(struct cel_expr *e, visit_fn *visit, void *ctx)
{
    if (e->kind == EXPR_LITERAL || e->kind == EXPR_IDENT)
        return;
    if (e->kind == EXPR_FOLD) {
        const struct cel_fold *f = e->fold;
        struct cel_expr *parts[] = {f->range, f->init, f->condition, f->step, f->result};
        for (size_t i = 0; i < sizeof parts / sizeof parts[0]; i++)
            walk(parts[i], visit, ctx);
        return;
    }
    if (e->kind == EXPR_SELECT)
        visit(ctx, e->args[0], &e->name);
    else if (e->kind == EXPR_CALL && e->special == CALL_OPT_SELECT)
        visit(ctx, e->args[0], &e->args[1]->literal.string);
    for (uint32_t i = 0; i < e->count; i++)
        walk(e->args[i], visit, ctx);
}

struct search {
    const char *variable, *field;
    bool found;
};

static void compare(void *ctx, const struct cel_expr *operand, struct str *field)
{
    struct search *s = ctx;
    s->found |= operand->kind == EXPR_IDENT && str_is(operand->name, s->variable) &&
                str_is(*field, s->field);
}

bool cel_program_selects(const struct cel_program *p, const char *variable, const char *field)
{
    struct search s = {variable, field, false};
    walk(p->root, compare, &s);
    return s.found;
}

static void unescape(void *arena, const struct cel_expr *operand, struct str *field)
{
    const struct str plain = cel_unescape(arena, *field);
    (void)operand;
    if (plain.p)
        *field = plain;
}

void cel_program_unescape_selections(struct arena *a, struct cel_program *p)
{
    walk(p->root, unescape, a);
}
