/* Parses a regular expression into a tree, without recursion, and enforces the limits on its size.
 * Errors are worded as Go's regexp/syntax. */
#include <ctype.h>

#include "kube/cel/regex/regex_int.h"
#include "kube/cel/regex/regex_lex.h"

#define FLAG_LETTERS "imsU"
enum { FOLD = 1, MULTI_LINE = 2, DOT_ALL = 4, UNGREEDY = 8 };

struct group { /* that is open; the whole expression is the outermost one */
    struct group *outer;
    struct regex_node *alternatives, *items; /* the last of each */
    unsigned number, outer_flags;
};

struct parser {
    struct regex_lexer *lexer;
    struct arena *scratch;
    struct group *group;
    unsigned flags, group_count;
    size_t repeat_start, repeat_end; /* of the last repetition operator */
    size_t empty_end;                /* of the last (?flags) or \Q\E */
    struct regex_node spare;         /* stands in for a node after an error */
};

static void fail_whole(struct parser *p, const char *what)
{
    regex_lex_fail(p->lexer, what, 0, p->lexer->text.n);
}

static void fail_too_large(struct parser *p)
{
    fail_whole(p, "expression too large");
    p->lexer->rc = -E_LIMIT;
}

static void *allocate(struct parser *p, size_t size_bytes)
{
    if (p->scratch->used_bytes > p->scratch->cap_bytes / 2)
        fail_too_large(p);
    void *block = p->lexer->rc < 0 ? NULL : arena_alloc(p->scratch, size_bytes);
    if (!block && p->lexer->rc == 0)
        p->lexer->rc = -E_NOMEM;
    return block;
}

static struct regex_node *node_new(struct parser *p, struct regex_node value)
{
    if (value.size > REGEX_PROGRAM)
        fail_too_large(p);
    if (value.height >= REGEX_NESTING)
        fail_whole(p, "expression nests too deeply");
    struct regex_node *n = allocate(p, sizeof *n);
    if (!n)
        return &p->spare;
    *n = value;
    return n;
}

static void push(struct parser *p, struct regex_node **list, struct regex_node *n)
{
    if (p->lexer->rc < 0)
        return;
    n->previous = *list;
    *list = n;
}

static void push_inst(struct parser *p, struct regex_inst inst)
{
    const struct regex_node n = {
        .kind = NODE_INST, .inst = inst, .size = 1, .copies = 1, .nullable = inst.op == RE_ASSERT};
    push(p, &p->group->items, node_new(p, n));
}

static void push_class(struct parser *p, const struct regex_class *set)
{
    push_inst(p, (struct regex_inst){.op = RE_CLASS, .set = set});
}

static void push_char(struct parser *p, uint32_t c)
{
    const struct regex_class *cases = p->flags & FOLD ? regex_lex_cases(p->lexer, c) : NULL;
    if (cases)
        push_class(p, cases);
    else
        push_inst(p, (struct regex_inst){.op = RE_CHAR, .c = c});
}

/* A chain or choice of a list. Parts of the same kind are spliced in, and add no height. Nor does a
 * list of single characters, which is one string or class to Go. */
static struct regex_node *join(struct parser *p, enum regex_node_kind kind, struct regex_node *list)
{
    struct regex_node n = {
        .kind = kind, .size = !list, .copies = 1, .nullable = kind == NODE_CHAIN};
    struct regex_node **link = &n.last;
    if (list && !list->previous)
        return list;
    for (struct regex_node *part = list; part; part = part->previous) {
        const bool splice = part->kind == kind && part->last;
        const unsigned height = part->height + (!splice && part->kind != NODE_INST);
        n.height = height > n.height ? height : n.height;
        n.copies = part->copies > n.copies ? part->copies : n.copies;
        n.size += part->size + (kind == NODE_CHOICE);
        n.nullable =
            kind == NODE_CHAIN ? n.nullable && part->nullable : n.nullable || part->nullable;
        *link = splice ? part->last : part;
        n.first = splice ? part->first : part;
        link = &n.first->previous;
    }
    return node_new(p, n);
}

static struct regex_node parent_of(struct regex_node *part, enum regex_node_kind kind)
{
    return (struct regex_node){.kind = kind,
                               .last = part,
                               .size = part->size + 2,
                               .height = part->height + 1,
                               .copies = part->copies,
                               .nullable = part->nullable};
}

static void end_alternative(struct parser *p)
{
    push(p, &p->group->alternatives, join(p, NODE_CHAIN, p->group->items));
    p->group->items = NULL;
}

static void open_group(struct parser *p, bool captures)
{
    struct group *g = allocate(p, sizeof *g);
    if (!g)
        return;
    *g = (struct group){
        .outer = p->group, .number = captures ? ++p->group_count : 0, .outer_flags = p->flags};
    p->group = g;
}

static void close_group(struct parser *p)
{
    const struct group *g = p->group;
    if (!g->outer) {
        fail_whole(p, "unexpected )");
        return;
    }
    end_alternative(p);
    struct regex_node *n = join(p, NODE_CHOICE, g->alternatives);
    if (g->number) {
        n = node_new(p, parent_of(n, NODE_CAPTURE));
        n->group = g->number;
    }
    p->flags = g->outer_flags;
    p->group = g->outer;
    push(p, &p->group->items, n);
}

/* After "(?P<" or "(?<". */
static void parse_name(struct parser *p, size_t start)
{
    struct str name = {0};
    bool valid = regex_lex_until(p->lexer, '>', &name) && name.n;
    for (size_t i = 0; valid && i < name.n; i++)
        valid = name.p[i] == '_' || isalnum((unsigned char)name.p[i]);
    if (!valid)
        regex_lex_fail(p->lexer, "invalid named capture", start, p->lexer->at);
    open_group(p, true);
}

static unsigned read_flags(struct regex_lexer *x)
{
    unsigned flags = 0;
    for (ptrdiff_t i; (i = str_find_byte(STR(FLAG_LETTERS), (char)regex_lex_peek(x, 0))) >= 0;
         x->at++)
        flags |= 1u << i;
    return flags;
}

/* After "(?". */
static void parse_flags(struct parser *p, size_t start)
{
    static const char invalid[] = "invalid or unsupported Perl syntax";
    struct regex_lexer *x = p->lexer;
    const unsigned set = read_flags(x);
    const bool minus = regex_lex_accept(x, "-");
    const unsigned cleared = read_flags(x);
    const int end = regex_lex_char(x);
    if (end == ':') {
        if (minus && !cleared)
            regex_lex_tolerate(x, invalid, start, x->at);
        open_group(p, false);
    } else if (end == ')' && (!minus || cleared)) {
        p->empty_end = x->at;
    } else {
        regex_lex_fail(x, invalid, start, x->at);
    }
    p->flags = (p->flags | set) & ~cleared;
}

/* -1 without digits or with a leading zero. */
static int read_count(struct regex_lexer *x)
{
    int count = 0;
    const int first = regex_lex_peek(x, 0);
    if (!isdigit(first) || (first == '0' && isdigit(regex_lex_peek(x, 1))))
        return -1;
    for (int c; isdigit(c = regex_lex_peek(x, 0)); x->at++)
        count = count > REGEX_REPEAT ? count : count * 10 + c - '0';
    return count;
}

/* *, +, ?, {n}, {n,} or {n,m}. */
static bool read_repeat(struct regex_lexer *x, struct regex_repeat *r)
{
    const size_t start = x->at;
    const int c = regex_lex_char(x);
    if (c == '*' || c == '+' || c == '?') {
        *r = (struct regex_repeat){.min = c == '+', .max = c == '?' ? 1 : -1};
        return true;
    }
    if (c == '{' && (r->min = read_count(x)) >= 0) {
        r->max = regex_lex_accept(x, ",") ? read_count(x) : r->min;
        if (regex_lex_accept(x, "}"))
            return true;
    }
    x->at = start;
    return false;
}

static void repeat_last_item(struct parser *p, struct regex_repeat r, size_t start)
{
    struct regex_node n = parent_of(p->group->items, NODE_REPEAT);
    const unsigned copies = (unsigned)(r.max >= 0 ? r.max : r.min ? r.min : 1);
    n.repeat = r;
    n.nullable |= !r.min;
    n.size = copies * (n.last->size + (r.min != r.max)) + 1;
    n.copies = copies ? n.copies * copies : 1;
    if (n.copies > REGEX_REPEAT)
        regex_lex_tolerate(p->lexer, "invalid repeat count", start, p->lexer->at);
    p->group->items = n.last->previous;
    push(p, &p->group->items, node_new(p, n));
}

static bool parse_repeat(struct parser *p)
{
    static const char missing[] = "missing argument to repetition operator";
    struct regex_lexer *x = p->lexer;
    const size_t start = x->at;
    struct regex_repeat r = {0};
    if (!read_repeat(x, &r))
        return false;
    const bool invalid =
        r.min > REGEX_REPEAT || r.max > REGEX_REPEAT || (r.max >= 0 && r.max < r.min);
    if (invalid)
        (p->group->items ? regex_lex_fail : regex_lex_tolerate)(x, "invalid repeat count", start,
                                                                x->at);
    r.lazy = regex_lex_accept(x, "?") != !!(p->flags & UNGREEDY);
    if (start == p->repeat_end) {
        regex_lex_fail(x, "invalid nested repetition operator", p->repeat_start, x->at);
    } else if (p->group->items) {
        repeat_last_item(p, r, start);
    } else if (start == p->empty_end) {
        regex_lex_tolerate(x, missing, start, x->at);
    } else if (x->text.p[start] == '{') {
        regex_lex_tolerate(x, missing, start, x->at);
        x->at = start;
        return false;
    } else {
        regex_lex_fail(x, missing, start, x->at);
    }
    p->repeat_start = start;
    p->repeat_end = x->at;
    return true;
}

static bool parse_assertion(struct parser *p)
{
    static const struct {
        const char *text;
        enum regex_assertion plain, multi_line;
    } assertions[] = {
        {"^", RE_BEGIN_TEXT, RE_BEGIN_LINE},
        {"$", RE_END_TEXT, RE_END_LINE},
        {"\\A", RE_BEGIN_TEXT, RE_BEGIN_TEXT},
        {"\\z", RE_END_TEXT, RE_END_TEXT},
        {"\\b", RE_WORD, RE_WORD},
        {"\\B", RE_NO_WORD, RE_NO_WORD},
    };
    for (size_t i = 0; i < sizeof assertions / sizeof *assertions; i++)
        if (regex_lex_accept(p->lexer, assertions[i].text)) {
            const enum regex_assertion which =
                p->flags & MULTI_LINE ? assertions[i].multi_line : assertions[i].plain;
            push_inst(p, (struct regex_inst){.op = RE_ASSERT, .assertion = which});
            return true;
        }
    return false;
}

static void parse_token(struct parser *p)
{
    struct regex_lexer *x = p->lexer;
    const size_t start = x->at, left = x->text.n - start;
    const struct regex_class *set;
    if ((left > 4 && regex_lex_accept(x, "(?P<")) || (left > 3 && regex_lex_accept(x, "(?<"))) {
        parse_name(p, start);
    } else if (regex_lex_accept(x, "(?")) {
        parse_flags(p, start);
    } else if (regex_lex_accept(x, "(")) {
        open_group(p, true);
    } else if (regex_lex_accept(x, ")")) {
        close_group(p);
    } else if (regex_lex_accept(x, "|")) {
        end_alternative(p);
    } else if (regex_lex_accept(x, ".")) {
        push_inst(p, (struct regex_inst){.op = RE_ANY_BUT,
                                         .c = p->flags & DOT_ALL ? REGEX_NO_CHAR : '\n'});
    } else if (regex_lex_accept(x, "\\Q")) {
        while (x->rc == 0 && x->at < x->text.n && !regex_lex_accept(x, "\\E"))
            push_char(p, (uint32_t)regex_lex_char(x));
        p->empty_end = x->at;
    } else if ((set = regex_lex_class(x, p->flags & FOLD))) {
        push_class(p, set);
    } else if (!parse_repeat(p) && !parse_assertion(p)) {
        push_char(p, regex_lex_literal(x));
    }
}

const struct regex_node *regex_parse(struct regex_lexer *x, struct arena *scratch)
{
    struct group whole = {0};
    struct parser p = {.lexer = x,
                       .scratch = scratch,
                       .group = &whole,
                       .repeat_end = SIZE_MAX,
                       .empty_end = SIZE_MAX};
    while (x->rc == 0 && x->at < x->text.n)
        parse_token(&p);
    if (p.group != &whole)
        fail_whole(&p, "missing closing )");
    if (x->rc < 0)
        return NULL;
    end_alternative(&p);
    const struct regex_node *root = join(&p, NODE_CHOICE, whole.alternatives);
    return x->rc < 0 ? NULL : root;
}
