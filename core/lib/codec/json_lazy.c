/*
 * Finds the containers of a text, 64 bytes at a time: each kind of character becomes a bit mask,
 * and only the brackets outside strings are visited. json_read.c reads the members.
 */
#include "lib/codec/json_lazy.h"

#include "lib/codec/json_int.h"

enum { BLOCK = 64, BYTES_PER_SPAN = 24 /* a first guess */, RESERVED_TEXT_MAX = 8192 };

#define NO_SPAN UINT32_MAX

struct block {
    uint64_t quotes, backslashes, opening, closing;
};

struct scan {
    struct json_source *source;
    uint32_t count, room;
    uint32_t open; /* the innermost open span; until it closes, its `behind` is the next outer */
    uint32_t depth;
    uint64_t in_string; /* all ones if the last block ended inside a string */
    uint64_t escaped;   /* 1 if it ended with a backslash that escapes */
};

static inline void classify(const char *p, unsigned at, struct block *b)
{
    const json_lane v = json_lane_load(p + at), folded = v | 0x20; /* '[' becomes '{' */
    b->quotes |= (uint64_t)json_lane_bits(v == '"') << at;
    b->backslashes |= (uint64_t)json_lane_bits(v == '\\') << at;
    b->opening |= (uint64_t)json_lane_bits(folded == '{') << at;
    b->closing |= (uint64_t)json_lane_bits(folded == '}') << at;
}

/* The characters that follow a backslash which is not escaped itself. */
static uint64_t escaped_of(struct scan *s, uint64_t backslashes)
{
    uint64_t escaped = s->escaped;
    s->escaped = 0;
    for (backslashes &= ~escaped; backslashes;) {
        const uint64_t first = backslashes & -backslashes;
        escaped |= first << 1;
        s->escaped = first >> (BLOCK - 1);
        backslashes &= ~(first | first << 1);
    }
    return escaped;
}

/* The characters that have an odd number of quotes before them. */
static uint64_t strings_of(struct scan *s, uint64_t quotes)
{
    uint64_t inside = quotes;
    inside ^= inside << 1;
    inside ^= inside << 2;
    inside ^= inside << 4;
    inside ^= inside << 8;
    inside ^= inside << 16;
    inside ^= inside << 32;
    inside ^= s->in_string;
    s->in_string = -(inside >> (BLOCK - 1));
    return inside;
}

/* For the spans of one more block, and the one that ends the table. */
static bool make_room(struct scan *s)
{
    if (s->room - s->count > BLOCK)
        return true;
    const uint32_t room = s->room ? 2 * s->room : s->source->size / BYTES_PER_SPAN + BLOCK + 1;
    struct json_span *more = arena_alloc(s->source->arena, room * sizeof *more);
    if (!more)
        return false;
    if (s->count)
        memcpy(more, s->source->spans, s->count * sizeof *more);
    s->source->spans = more;
    s->room = room;
    return true;
}

/* Of the next block. Brackets inside strings are left out. */
static inline __attribute__((always_inline)) struct block find_brackets(struct scan *s,
                                                                        const char *p)
{
    struct block b = {0};
    classify(p, 0, &b);
    classify(p, 16, &b);
    classify(p, 32, &b);
    classify(p, 48, &b);
    const uint64_t outside = ~strings_of(s, b.quotes & ~escaped_of(s, b.backslashes));
    b.opening &= outside;
    b.closing &= outside;
    return b;
}

size_t json_container_size(struct str text)
{
    struct scan s = {0};
    char last[BLOCK] = {0};
    size_t depth = 0;
    for (size_t offset = 0; offset < text.n; offset += BLOCK) {
        const char *p = text.p + offset;
        const struct block b =
            find_brackets(&s, text.n - offset < BLOCK ? memcpy(last, p, text.n - offset) : p);
        for (uint64_t left = b.opening | b.closing; left; left &= left - 1) {
            const unsigned bit = (unsigned)__builtin_ctzll(left);
            if (b.opening >> bit & 1)
                depth++;
            else if (depth-- <= 1)
                return offset + bit + 1;
        }
    }
    return 0;
}

static int scan_block(struct scan *s, uint32_t offset)
{
    const struct block b = find_brackets(s, s->source->text + offset);
    const uint64_t opening = b.opening, closing = b.closing;
    const uint64_t empty = opening & closing >> 1;
    struct json_span *spans = s->source->spans;
    for (uint64_t left = (opening | closing) & ~(empty | empty << 1); left; left &= left - 1) {
        const unsigned bit = (unsigned)__builtin_ctzll(left);
        if (opening >> bit & 1) {
            spans[s->count] = (struct json_span){.from = offset + bit, .behind = s->open};
            s->open = s->count++;
            if (++s->depth >= s->source->depth)
                s->source->depth = s->depth + 1; /* it may hold an empty one */
            continue;
        }
        if (s->open == NO_SPAN)
            return -E_SYNTAX;
        struct json_span *span = &spans[s->open];
        s->open = span->behind;
        s->depth--;
        span->to = offset + bit + 1;
        span->behind = s->count;
    }
    return 0;
}

static int find_spans(struct json_source *source)
{
    struct scan s = {.source = source, .open = NO_SPAN};
    for (uint32_t offset = 0; offset < source->size; offset += BLOCK) {
        const int rc = make_room(&s) ? scan_block(&s, offset) : -E_NOMEM;
        if (rc < 0)
            return rc;
    }
    if (s.open != NO_SPAN || s.in_string)
        return -E_SYNTAX;
    source->spans[s.count] = (struct json_span){.from = NO_SPAN};
    return 0;
}

int json_parse_lazily(struct arena *a, struct str text, struct json **ret_root)
{
    const bool container = text.n > 2 && (text.p[0] == '{' || text.p[0] == '[');
    if (!container || text.n > UINT32_MAX / 4)
        return json_parse(a, text, &json_options_trusted, ret_root, NULL);
    struct json_source *source = arena_alloc(a, sizeof *source);
    struct json *root = json_new(a, text.p[0] == '{' ? JSON_OBJECT : JSON_ARRAY);
    char *copy = arena_alloc(a, text.n + BLOCK);
    if (!source || !root || !copy)
        return -E_NOMEM;
    memcpy(copy, text.p, text.n);
    memset(copy + text.n, ' ', BLOCK);
    *source = (struct json_source){.arena = a, .text = copy, .size = (uint32_t)text.n};
    const int rc = find_spans(source);
    if (rc < 0)
        return rc;
    /* The rare text with space around it, or too deep for the functions that recurse. */
    if (source->spans[0].from != 0 || source->spans[0].to != text.n ||
        source->depth > json_options_trusted.max_depth)
        return json_parse(a, text, &json_options_trusted, ret_root, NULL);
    root->list.source = source;
    root->list.unread = 1;
    if (!json_read_members(root)) /* the general reader tells which error it is */
        return json_parse(a, text, &json_options_trusted, ret_root, NULL);
    *ret_root = root;
    return 0;
}

static void read_all(const struct json *j)
{
    for (const struct json *m = json_first(j); m; m = m->next)
        read_all(m);
}

/* The densest text is "[1,1,1]". What is not used is never touched, and with one size
 * for all texts the allocator hands out the same block each time. */
bool json_lazy_reserve(struct arena *a, const struct json *root, size_t text_bytes)
{
    if (text_bytes > RESERVED_TEXT_MAX)
        read_all(root);
    else
        arena_reserve(a, (RESERVED_TEXT_MAX / 2 + 1) * sizeof *root);
    return !a->failed;
}

struct str json_unread_text(const struct json *j)
{
    const bool list = json_is(j, JSON_OBJECT) || json_is(j, JSON_ARRAY);
    return list && json_is_unread(j) ? json_span_text(j) : str_make(NULL, 0);
}
