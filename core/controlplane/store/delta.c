/*
 * See delta.h. Similar objects differ mostly in values of equal length, such as UIDs and times. So
 * the encoder first looks for a match at the distance of the previous one, and only then in an
 * index of the base's words.
 */
#include "controlplane/store/delta.h"

#include <string.h>

#include "lib/base/assert.h"

enum {
    WORD = 8,
    INDEX_BITS = 11,
    MOVED_MATCH_MIN = 16, /* a shorter one elsewhere is not worth losing the distance */
};

struct step {
    uint16_t literal, size, from;
};
_Static_assert(sizeof(struct step) == DELTA_STEP_BYTES, "steps have no padding");

struct match {
    size_t at, from, size; /* at: in the text; from: in the base */
};

struct encoder {
    struct str base, text;
    size_t done; /* bytes of the text that steps cover */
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
    const struct step step = {(uint16_t)(m.at - e->done), (uint16_t)m.size, (uint16_t)m.from};
    if (sizeof step + step.literal > e->room - e->size)
        return false;
    memcpy(e->delta + e->size, &step, sizeof step);
    memcpy(e->delta + e->size + sizeof step, e->text.p + e->done, step.literal);
    e->size += sizeof step + step.literal;
    e->done = m.at + m.size;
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
    size_t behind = 0; /* the end of the previous match in the base */
    for (size_t at = 0; at + WORD <= text.n && at - e.done <= room;) {
        struct match m = match_at(&e, at, behind + (at - e.done));
        if (!m.size &&
            (m = match_at(&e, at, e.index[slot_of(text.p + at)])).size < MOVED_MATCH_MIN) {
            at++;
            continue;
        }
        if (!add_step(&e, m))
            return 0;
        behind = m.from + m.size;
        at = e.done;
    }
    return e.done == text.n || add_step(&e, (struct match){.at = text.n}) ? e.size : 0;
}

void delta_next(struct str base, struct str *delta, struct str ret_pieces[2])
{
    struct step step;
    ASSERT(delta->n >= sizeof step);
    memcpy(&step, delta->p, sizeof step);
    const size_t size = sizeof step + step.literal;
    ASSERT(size <= delta->n && (size_t)step.from + step.size <= base.n);
    ret_pieces[0] = str_make(delta->p + sizeof step, step.literal);
    ret_pieces[1] = str_make(base.p + step.from, step.size);
    *delta = str_make(delta->p + size, delta->n - size);
}

void delta_decode(struct str base, struct str delta, char *text, size_t size)
{
    size_t at = 0;
    while (delta.n) {
        struct str pieces[2];
        delta_next(base, &delta, pieces);
        ASSERT(pieces[0].n + pieces[1].n <= size - at);
        memcpy(text + at, pieces[0].p, pieces[0].n);
        memcpy(text + at + pieces[0].n, pieces[1].p, pieces[1].n);
        at += pieces[0].n + pieces[1].n;
    }
    ASSERT(at == size);
}
