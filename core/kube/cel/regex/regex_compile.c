/*
 * Compiles the tree of a regular expression, from its end: each function takes the instruction that
 * follows a node, and returns the node's first one. The shape of a loop decides which match is
 * preferred when its body can be empty, so loops have the shapes of Go's.
 */
#include "kube/cel/regex/regex_int.h"
#include "kube/cel/regex/regex_lex.h"
#include "lib/base/assert.h"
#include "lib/codec/utf8.h"

enum { TREE_BYTES = 32 << 20 };

struct emitter {
    struct regex *regex;
    size_t capacity;
    bool groups;
};

static uint32_t emit_node(struct emitter *e, const struct regex_node *n, uint32_t next);

static uint32_t emit(struct emitter *e, struct regex_inst inst, uint32_t next)
{
    ASSERT(e->regex->count < e->capacity);
    inst.next = next;
    e->regex->program[e->regex->count] = inst;
    return e->regex->count++;
}

static struct regex_inst split(uint32_t body, uint32_t skip, bool lazy)
{
    return (struct regex_inst){
        .op = RE_SPLIT, .next = lazy ? skip : body, .other = lazy ? body : skip};
}

static uint32_t emit_split(struct emitter *e, uint32_t body, uint32_t skip, bool lazy)
{
    const struct regex_inst inst = split(body, skip, lazy);
    return emit(e, inst, inst.next);
}

/* Whether n is already x*, x+ or x? as given: repeating it so again changes nothing. */
static bool is_repeat(const struct regex_node *n, int min, int max, bool lazy)
{
    while (n->kind == NODE_REPEAT && n->repeat.min == 1 && n->repeat.max == 1)
        n = n->last;
    return n->kind == NODE_REPEAT && n->repeat.min == min && n->repeat.max == max &&
           n->repeat.lazy == lazy;
}

/* x* if it is optional, else x+. */
static uint32_t emit_loop(struct emitter *e, const struct regex_node *part, bool optional,
                          bool lazy, uint32_t next)
{
    if (is_repeat(part, !optional, -1, lazy))
        return emit_node(e, part, next);
    const uint32_t again = emit_split(e, 0, 0, lazy), body = emit_node(e, part, again);
    e->regex->program[again] = split(body, next, lazy);
    return !optional ? body : part->nullable ? emit_split(e, body, next, lazy) : again;
}

/* x{2,} is xx+, and x{2,4} is xx(xx?)?. */
static uint32_t emit_repeat(struct emitter *e, const struct regex_node *part, struct regex_repeat r,
                            uint32_t next)
{
    uint32_t first = r.max < 0 ? emit_loop(e, part, !r.min, r.lazy, next) : next;
    for (int i = r.min; i < r.max; i++)
        first = emit_split(e, emit_node(e, part, first), next, r.lazy);
    for (int i = r.max < 0; i < r.min; i++)
        first = emit_node(e, part, first);
    return first;
}

static uint32_t emit_node(struct emitter *e, const struct regex_node *n, uint32_t next)
{
    uint32_t first = next;
    switch (n->kind) {
    case NODE_INST:
        return emit(e, n->inst, next);
    case NODE_REPEAT:
        return emit_repeat(e, n->last, n->repeat, next);
    case NODE_CAPTURE:
        if (!e->groups)
            return emit_node(e, n->last, next);
        first = emit(e, (struct regex_inst){.op = RE_CLOSE, .group = n->group}, next);
        first = emit_node(e, n->last, first);
        return emit(e, (struct regex_inst){.op = RE_OPEN, .group = n->group}, first);
    case NODE_CHAIN:
        for (const struct regex_node *part = n->last; part; part = part->previous)
            first = emit_node(e, part, first);
        break;
    case NODE_CHOICE:
        first = emit_node(e, n->last, next);
        for (const struct regex_node *part = n->last->previous; part; part = part->previous)
            first = emit_split(e, emit_node(e, part, next), first, false);
        break;
    }
    return first;
}

static int compile(struct arena *a, struct str pattern, bool groups, struct regex **ret,
                   struct err *err)
{
    CLEANUP_ARENA struct arena scratch = {.cap_bytes = TREE_BYTES};
    struct regex_lexer x = {.arena = a, .text = pattern};
    if (!utf8_valid(pattern))
        return err_set(err, E_SYNTAX, "error parsing regexp: invalid UTF-8");
    const struct regex_node *root = regex_parse(&x, &scratch);
    if (!root)
        return err_set(err, -x.rc, "%s", x.rc == -E_NOMEM ? "out of memory" : x.first_error.text);
    struct emitter e = {.capacity = root->size + 1, .groups = groups};
    struct regex *r = e.regex = arena_zalloc(a, sizeof *r + e.capacity * sizeof *r->program);
    if (!r || (x.first_error.code && !(r->nonportable = arena_strdup(a, x.first_error.text))))
        return err_set(err, E_NOMEM, "out of memory");
    r->start = emit_node(&e, root, emit(&e, (struct regex_inst){.op = RE_MATCH}, 0));
    *ret = r;
    return 0;
}

int regex_compile(struct arena *a, struct str pattern, struct regex **ret, struct err *err)
{
    return compile(a, pattern, false, ret, err);
}

int regex_compile_groups(struct arena *a, struct str pattern, struct regex **ret, struct err *err)
{
    return compile(a, pattern, true, ret, err);
}

const char *regex_nonportable(const struct regex *r)
{
    return r->nonportable;
}

bool regex_has_unicode_class(struct str pattern)
{
    for (size_t i = 0; i + 2 < pattern.n; i += pattern.p[i] == '\\' ? 2 : 1)
        if (pattern.p[i] == '\\' && (pattern.p[i + 1] == 'p' || pattern.p[i + 1] == 'P') &&
            str_find_byte(STR("{CLMNPSZclmnpsz"), pattern.p[i + 2]) >= 0)
            return true;
    return false;
}
