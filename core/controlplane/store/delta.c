/*
 * See delta.h. Similar objects differ mostly in values of equal length, such as UIDs and times. So
 * the encoder first looks for a match at the distance of the previous one, and only then in an
 * index of the base's words.
 */
#include "controlplane/store/delta.h"

#include <string.h>

#include "controlplane/store/disk/format.h"
#include "lib/base/assert.h"

enum {
    WORD = 8,
    INDEX_BITS = 11,
    MOVED_MATCH_MIN = 16, /* a shorter one elsewhere is not worth losing the distance */
};

enum { SHORT_HEAD_BYTES = 3, LONG_HEAD = UINT8_MAX };

struct match {
    size_t at, from, size; /* at: in the text; from: in the base */
};

struct encoder {
    struct str base, text;
    size_t done;   /* bytes of the text that steps cover */
    size_t behind; /* the end of the previous match in the base */
    char *delta;
    size_t size, room;
    uint16_t index[1 << INDEX_BITS]; /* offsets in the base */
};

static uint64_t word_at(const char *p)
{
    uint64_t word;
    memcpy(&word, p, WORD);
    return word;
}

static size_t slot_of(const char *p)
{
    return (size_t)(word_at(p) * 0x9e3779b97f4a7c15u >> (64 - INDEX_BITS));
}

static size_t common_size(const char *a, const char *b, size_t max)
{
    size_t n = 0;
    while (n + WORD <= max && word_at(a + n) == word_at(b + n))
        n += WORD;
    while (n < max && a[n] == b[n])
        n++;
    return n;
}

/* The match around a word that is equal in both; its size is 0 if the word differs. */
static inline struct match match_at(const struct encoder *e, size_t at, size_t from)
{
    if (from + WORD > e->base.n || word_at(e->text.p + at) != word_at(e->base.p + from))
        return (struct match){0};
    for (; at > e->done && from > 0 && e->text.p[at - 1] == e->base.p[from - 1]; from--)
        at--;
    const size_t max = e->text.n - at < e->base.n - from ? e->text.n - at : e->base.n - from;
    return (struct match){at, from, common_size(e->text.p + at, e->base.p + from, max)};
}

static bool add_step(struct encoder *e, struct match m)
{
    const size_t literal = m.at - e->done;
    const bool is_short = literal < LONG_HEAD && m.from == e->behind + literal;
    const size_t head_size = is_short ? SHORT_HEAD_BYTES : DELTA_STEP_BYTES;
    if (head_size + literal > e->room - e->size)
        return false;
    char *head = e->delta + e->size;
    head[0] = (char)(is_short ? literal : LONG_HEAD);
    put_u16(head + 1, (uint16_t)m.size);
    if (!is_short) {
        put_u16(head + 3, (uint16_t)literal);
        put_u16(head + 5, (uint16_t)m.from);
    }
    memcpy(head + head_size, e->text.p + e->done, literal);
    e->size += head_size + literal;
    e->done = m.at + m.size;
    e->behind = m.from + m.size;
    return true;
}

size_t delta_encode(struct str base, struct str text, char *delta, size_t room)
{
    ASSERT(base.n && base.n <= DELTA_TEXT_MAX && text.n && text.n <= DELTA_TEXT_MAX);
    struct encoder e = {.base = base, .text = text, .delta = delta, .room = room};
    if (str_eq(base, text))
        return add_step(&e, (struct match){.size = text.n}) ? e.size : 0;
    for (size_t from = 0; from + WORD <= base.n; from += WORD)
        e.index[slot_of(base.p + from)] = (uint16_t)from;
    for (size_t at = 0; at + WORD <= text.n && at - e.done <= room;) {
        struct match m = match_at(&e, at, e.behind + (at - e.done));
        if (!m.size &&
            (m = match_at(&e, at, e.index[slot_of(text.p + at)])).size < MOVED_MATCH_MIN) {
            at++;
            continue;
        }
        if (!add_step(&e, m))
            return 0;
        at = e.done;
    }
    return e.done == text.n || add_step(&e, (struct match){.at = text.n}) ? e.size : 0;
}

void delta_next(struct delta_reader *r, struct str ret_pieces[2])
{
    const char *head = r->delta.p;
    ASSERT(r->delta.n >= SHORT_HEAD_BYTES);
    const bool is_short = (uint8_t)head[0] != LONG_HEAD;
    const size_t head_size = is_short ? SHORT_HEAD_BYTES : DELTA_STEP_BYTES;
    ASSERT(r->delta.n >= head_size);
    const size_t size = get_u16(head + 1);
    const size_t literal = is_short ? (uint8_t)head[0] : get_u16(head + 3);
    const size_t from = is_short ? r->behind + literal : get_u16(head + 5);
    ASSERT(head_size + literal <= r->delta.n && from + size <= r->base.n);
    ret_pieces[0] = str_make(head + head_size, literal);
    ret_pieces[1] = str_make(r->base.p + from, size);
    r->delta = str_make(head + head_size + literal, r->delta.n - head_size - literal);
    r->behind = from + size;
}

void delta_decode(struct str base, struct str delta, char *text, size_t size)
{
    size_t at = 0;
    for (struct delta_reader r = {.base = base, .delta = delta}; r.delta.n;) {
        struct str pieces[2];
        delta_next(&r, pieces);
        ASSERT(pieces[0].n + pieces[1].n <= size - at);
        memcpy(text + at, pieces[0].p, pieces[0].n);
        memcpy(text + at + pieces[0].n, pieces[1].p, pieces[1].n);
        at += pieces[0].n + pieces[1].n;
    }
    ASSERT(at == size);
}
