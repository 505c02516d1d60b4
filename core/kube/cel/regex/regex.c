/* The matcher: threads over a program that advance character by character. */
#include "kube/cel/regex/regex_int.h"
#include "lib/codec/utf8.h"

struct span { /* of the one group that is asked for; of the match, only its start */
    uint32_t start, end;
};

struct thread {
    uint32_t pc;
    struct span span;
};

struct threads { /* a set that keeps the order of insertion, which is the order of preference */
    uint32_t *dense, *sparse;
    struct span *spans; /* by place in dense */
    uint32_t count;
};

struct machine {
    const struct regex *regex;
    struct str text;
    struct threads now, next;
    struct thread *stack;
    uint32_t group; /* 0: the whole match */
    uint64_t steps;
    size_t at;             /* of the current character */
    uint32_t before, here; /* characters around `at`; REGEX_NO_CHAR at the ends */
};

static bool is_word(uint32_t c)
{
    return (c >= '0' && c <= '9') || (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || c == '_';
}

static bool holds(const struct machine *m, enum regex_assertion assertion)
{
    switch (assertion) {
    case RE_BEGIN_TEXT:
        return m->at == 0;
    case RE_END_TEXT:
        return m->here == REGEX_NO_CHAR;
    case RE_BEGIN_LINE:
        return m->at == 0 || m->before == '\n';
    case RE_END_LINE:
        return m->here == REGEX_NO_CHAR || m->here == '\n';
    default:
        return (is_word(m->before) != is_word(m->here)) == (assertion == RE_WORD);
    }
}

static bool in_set(const struct threads *t, uint32_t pc)
{
    return t->sparse[pc] < t->count && t->dense[t->sparse[pc]] == pc;
}

/* Adds a thread and all it reaches without a character, the preferred first. */
static void add(struct machine *m, struct threads *t, uint32_t pc, struct span span)
{
    uint32_t depth = 0;
    m->stack[depth++] = (struct thread){pc, span};
    while (depth > 0) {
        pc = m->stack[--depth].pc;
        span = m->stack[depth].span;
        const struct regex_inst *inst = &m->regex->program[pc];
        if (in_set(t, pc))
            continue;
        m->steps++;
        t->sparse[pc] = t->count;
        t->dense[t->count] = pc;
        t->spans[t->count++] = span;
        if (inst->op == RE_OPEN && inst->group == m->group)
            span.start = (uint32_t)m->at;
        if (inst->op == RE_CLOSE && inst->group == m->group)
            span.end = (uint32_t)m->at;
        if (inst->op == RE_SPLIT) {
            m->stack[depth++] = (struct thread){inst->other, span};
            m->stack[depth++] = (struct thread){inst->next, span};
        } else if (inst->op == RE_OPEN || inst->op == RE_CLOSE ||
                   (inst->op == RE_ASSERT && holds(m, inst->assertion))) {
            m->stack[depth++] = (struct thread){inst->next, span};
        }
    }
}

static bool accepts(struct machine *m, const struct regex_inst *inst, uint32_t c)
{
    if (inst->op != RE_CLASS)
        return inst->op == RE_CHAR ? c == inst->c : inst->op == RE_ANY_BUT && c != inst->c;
    m->steps += inst->set->named_count;
    return regex_class_has(inst->set, c);
}

uint32_t regex_char_at(struct str s, size_t at, size_t *ret_length)
{
    size_t n = at < s.n ? utf8_length(s.p + at, s.n - at) : 0;
    *ret_length = n ? n : 1;
    if (at >= s.n)
        return REGEX_NO_CHAR;
    unsigned char lead = (unsigned char)s.p[at];
    if (n == 0)
        return 0xfffd;
    uint32_t c = n == 1 ? lead : lead & (0x7fu >> n);
    for (size_t i = 1; i < n; i++)
        c = c << 6 | ((unsigned char)s.p[at + i] & 0x3f);
    return c;
}

/* Advances all threads by the character here. Those behind a match are less preferred: dropped. */
static void turn(struct machine *m, size_t length, struct regex_match *match)
{
    uint32_t c = m->here, before = m->before;
    size_t at = m->at, after;
    m->next.count = 0;
    for (uint32_t i = 0; i < m->now.count; i++) {
        const struct regex_inst *inst = &m->regex->program[m->now.dense[i]];
        m->steps++;
        if (inst->op == RE_MATCH) {
            match->found = true;
            match->start = m->now.spans[i].start;
            match->end = m->group ? m->now.spans[i].end : at;
            break;
        }
        if (c == REGEX_NO_CHAR || !accepts(m, inst, c))
            continue;
        /* What follows is seen from behind the character. */
        m->at = at + length;
        m->before = c;
        m->here = regex_char_at(m->text, m->at, &after);
        add(m, &m->next, inst->next, m->now.spans[i]);
        m->at = at;
        m->before = before;
        m->here = c;
    }
}

static int search(struct machine *m, bool any, uint64_t max_steps, struct regex_match *match)
{
    size_t length;
    m->here = regex_char_at(m->text, m->at, &length);
    for (;;) {
        if (!match->found)
            add(m, &m->now, m->regex->start, (struct span){(uint32_t)m->at, (uint32_t)m->at});
        turn(m, length, match);
        if ((match->found && (any || m->next.count == 0)) || m->here == REGEX_NO_CHAR)
            break;
        if (m->steps > max_steps)
            return -E_LIMIT;
        struct threads swap = m->now;
        m->now = m->next;
        m->next = swap;
        m->at += length;
        m->before = m->here;
        m->here = regex_char_at(m->text, m->at, &length);
    }
    match->steps = m->steps;
    return 0;
}

static void set_up(struct threads *t, char *memory, uint32_t n)
{
    t->spans = (void *)memory;
    t->dense = (void *)(memory + n * sizeof *t->spans);
    t->sparse = t->dense + n;
    memset(t->sparse, 0, n * sizeof *t->sparse);
}

static int find(const struct regex *r, struct str text, size_t from, bool any, unsigned group, uint64_t max_steps,
                struct regex_match *ret)
{
    size_t one = r->count * (sizeof(struct span) + 2 * sizeof(uint32_t));
    CLEANUP_FREE char *memory = mem_alloc(2 * one + (2 * r->count + 2) * sizeof(struct thread));
    /* Setting up takes time too. */
    struct machine m = {
        .regex = r, .text = text, .at = from, .group = group, .before = REGEX_NO_CHAR, .steps = r->count / 8};
    struct regex_match match = {0};
    if (!memory)
        return -E_NOMEM;
    set_up(&m.now, memory, r->count);
    set_up(&m.next, memory + one, r->count);
    m.stack = (void *)(memory + 2 * one);
    if (from > 0) /* assertions look only for ASCII */
        m.before = (unsigned char)text.p[from - 1];
    int rc = search(&m, any, max_steps, &match);
    if (rc == 0)
        *ret = match;
    return rc;
}

int regex_find(const struct regex *r, struct str text, size_t from, bool any, uint64_t max_steps,
               struct regex_match *ret)
{
    return find(r, text, from, any, 0, max_steps, ret);
}

int regex_find_group(const struct regex *r, struct str text, unsigned group, uint64_t max_steps, struct str *ret)
{
    struct regex_match match;
    int rc = find(r, text, 0, false, group, max_steps, &match);
    if (rc == 0)
        *ret = str_make(text.p + match.start, match.end - match.start);
    return rc;
}
