/*
 * Encodes and decodes C structs by a table of their members. Members follow each other without
 * tags, so both ends must run the same binary: never use this for anything that is stored, or that
 * a shim or another node reads. Decoding is safe on any bytes.
 *
 * Counts and lengths are 32 bits, and all numbers are little endian.
 */
#ifndef IPC_PACKED_H
#define IPC_PACKED_H

#include <stddef.h>

#include "lib/base/arena.h"
#include "lib/base/buf.h"
#include "lib/base/limits.h"

enum packed_kind {
    PACKED_NOTHING, /* the count of an ARRAY, which that sets, or only a check */
    PACKED_NUMBER,  /* an integer or an enum, or a fixed array of integers */
    PACKED_BOOL,    /* or a fixed array of them */
    PACKED_TEXT,    /* const char *; a NUL inside is refused */
    PACKED_TEXTS,   /* a NULL-terminated list of them; NULL arrives as an empty list */
    PACKED_BYTES,   /* struct str; it points into the decoded bytes */
    PACKED_FD,      /* int; the descriptor travels beside the bytes */
    PACKED_STRUCT,  /* or a fixed array of them */
    PACKED_POINTER, /* to one struct, or to `count` */
    PACKED_ARRAY,   /* a pointer to structs, and a size_t; unless shared, a zeroed one follows */
};

struct packed_member {
    const char *name;
    enum packed_kind kind;
    size_t offset, size;
    const struct packed_layout *(*layout)(void); /* STRUCT, POINTER, ARRAY */
    size_t count_offset;                         /* ARRAY */

    /* Rules, which the macros below take as their last arguments. */
    bool optional; /* TEXT may be NULL and arrives as ""; POINTER may be NULL; FD may be -1 */
    uint64_t max;  /* of a NUMBER as unsigned, or of an ARRAY's count; 0: any */
    size_t count;  /* POINTER; 0: one */
    /* ARRAY; 0: not shared. The offset of an earlier uint32_t member. Within the enclosing array,
     * those with the same ID and type are sent and stored once. */
    size_t id_offset;
    /* Gets the struct, decoded up to this member, and may normalize it. False refuses it. */
    bool (*check)(void *value);
    bool (*check_element)(const void *element); /* ARRAY; once for one that is shared */
};

struct packed_layout {
    const char *name;
    size_t size;
    const struct packed_member *members;
    size_t count;
};

struct packed_fds {
    int at[LIMIT_IMSG_FDS];
    unsigned count;
};

/* Appends to `out`, which records a failure, and to `fds`, which stay the caller's. */
void packed_put(const struct packed_layout *layout, const void *value, struct buf *out,
                struct packed_fds *fds);

/* `bytes` must be exactly one value. Its descriptors are the first *ret_fds_used of `fds`.
 * -E_SYNTAX, -E_NOMEM: *ret_value is undefined.
 * -E_LIMIT: there are too few descriptors. *ret_value is complete, with -1 for those. */
int packed_get(const struct packed_layout *layout, struct str bytes, const struct packed_fds *fds,
               struct arena *a, void *ret_value, unsigned *ret_fds_used) MUST_CHECK;

/*
 * PACKED_LAYOUT(pair, MEMBER(name), MEMBER(size, .max = 9)) defines pair_layout() for struct pair.
 * It is a function so that its members can refer to the struct as `packed_self`. A member's kind
 * follows from its C type, and any other type fails to compile.
 */
/* clang-format off */
#define PACKED_LAYOUT(type, ...)                                                                   \
    static const struct packed_layout *type##_layout(void)                                         \
    {                                                                                              \
        typedef struct type packed_self;                                                           \
        static const struct packed_member members[] = {__VA_ARGS__};                               \
        static const struct packed_layout layout = {                                               \
            #type, sizeof(packed_self), members, sizeof members / sizeof(struct packed_member)};   \
        return &layout;                                                                            \
    }

#define PACKED_AT(member, ...)                                                                     \
    {.name = #member, .offset = offsetof(packed_self, member),                                     \
     .size = sizeof(((packed_self *)0)->member), __VA_ARGS__}
#define PACKED_KIND(member, ...) .kind = _Generic(&((packed_self *)0)->member, __VA_ARGS__)

#define MEMBER(member, ...)                                                                        \
    PACKED_AT(member, PACKED_KIND(member,                                                          \
        uint8_t *: PACKED_NUMBER, uint16_t *: PACKED_NUMBER, uint32_t *: PACKED_NUMBER,            \
        uint64_t *: PACKED_NUMBER, int *: PACKED_NUMBER, int64_t *: PACKED_NUMBER,                 \
        char (*)[]: PACKED_NUMBER, uint8_t (*)[]: PACKED_NUMBER, uint32_t (*)[]: PACKED_NUMBER,    \
        int64_t (*)[]: PACKED_NUMBER, bool *: PACKED_BOOL, bool (*)[]: PACKED_BOOL,                \
        const char **: PACKED_TEXT, const char *const **: PACKED_TEXTS,                            \
        struct str *: PACKED_BYTES), __VA_ARGS__)
#define MEMBER_FD(member, ...) PACKED_AT(member, PACKED_KIND(member, int *: PACKED_FD), __VA_ARGS__)
#define MEMBER_STRUCT(type, member, ...)                                                           \
    PACKED_AT(member, PACKED_KIND(member, struct type *: PACKED_STRUCT,                            \
        struct type (*)[]: PACKED_STRUCT, const struct type **: PACKED_POINTER),                   \
        .layout = type##_layout, __VA_ARGS__)
#define MEMBER_ARRAY(type, member, count, ...)                                                     \
    PACKED_AT(member, PACKED_KIND(member, const struct type **: PACKED_ARRAY),                     \
        .layout = type##_layout, .count_offset = offsetof(packed_self, count), __VA_ARGS__),       \
    PACKED_AT(count, PACKED_KIND(count, size_t *: PACKED_NOTHING))
#define MEMBER_CHECK(function) {.name = #function, .check = (function)}
#define SHARED_BY(id) .id_offset = offsetof(packed_self, id)
/* clang-format on */

#endif
