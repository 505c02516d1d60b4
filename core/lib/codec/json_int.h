/* What the JSON tree, reader and writer share. */
#ifndef CODEC_JSON_INT_H
#define CODEC_JSON_INT_H

#include "lib/codec/json.h"

/* A container of the text. Spans are in the order of their opening brackets. An empty container
 * need not have one. */
struct json_span {
    uint32_t from, to; /* its opening bracket, and behind its closing one */
    uint32_t behind;   /* the first span that is not inside it */
};

struct json_source {
    struct arena *arena;
    const char *text;
    struct json_span *spans; /* followed by one that starts nowhere */
    uint32_t size;           /* of the text */
    uint32_t depth;          /* no container is nested deeper */
};

/* Of an array or object. */
static inline bool json_is_unread(const struct json *list)
{
    return __builtin_expect(list->list.unread != 0, 0);
}

/* Of an unread container. */
static inline struct str json_span_text(const struct json *unread)
{
    const struct json_source *source = unread->list.source;
    const struct json_span *span = &source->spans[unread->list.unread - 1];
    return str_make(source->text + span->from, span->to - span->from);
}

/* Reads the members of an unread container. False: it stays unread, and its arena has failed. */
bool json_read_members(const struct json *unread);

/* arena_alloc for at least one byte, without a call where the chunk has room. */
static inline void *json_alloc(struct arena *a, size_t size_bytes)
{
    if (__builtin_expect(arena_room(a) < size_bytes, 0))
        return arena_alloc(a, size_bytes);
    return arena_take(a, size_bytes);
}

/* Sixteen bytes that are compared at once. They are signed: those beyond ASCII are below ' '. */
typedef signed char json_lane __attribute__((vector_size(16)));

static inline json_lane json_lane_load(const char *p)
{
    json_lane v;
    memcpy(&v, p, sizeof v);
    return v;
}

/* One bit for each byte of a comparison's result, the lowest for the first. */
#if defined(__SSE2__)
static inline unsigned json_lane_bits(json_lane v)
{
    typedef char plain __attribute__((vector_size(16)));
    return (unsigned)__builtin_ia32_pmovmskb128((plain)v);
}
#else
static inline unsigned json_lane_bits(json_lane v)
{
    typedef uint64_t halves __attribute__((vector_size(16)));
    /* Each byte keeps the bit of its place, and the product sums them in its top byte. */
    const halves bits = (halves)v & 0x8040201008040201;
    const uint64_t ones = 0x0101010101010101;
    return (unsigned)(bits[0] * ones >> 56 | bits[1] * ones >> 56 << 8);
}
#endif

#endif
