/*
 * A text as its differences from a similar one, the base. A delta exists only in memory, and only
 * delta_encode makes one.
 *
 * It is a sequence of steps. Each has a head and literal bytes, and stands for those bytes and then
 * a range of the base. A head has one of two forms:
 *   u8 literal size, u16 range size                      the literal replaces as many bytes of the
 *                                                        base, which follow the previous range
 *   u8 255, u16 range size, u16 literal size, u16 offset
 */
#ifndef STORE_DELTA_H
#define STORE_DELTA_H

#include "lib/base/str.h"

enum { DELTA_TEXT_MAX = UINT16_MAX, DELTA_STEP_BYTES = 7 /* of the longer head */ };

/* Both texts have 1 to DELTA_TEXT_MAX bytes. Returns the size of the delta, or 0 if it finds none
 * that fits the room. Takes linear time. DELTA_STEP_BYTES are enough for a text that equals its
 * base.
 */
size_t delta_encode(struct str base, struct str text, char *delta, size_t room);

struct delta_reader {
    struct str base, delta;
    size_t behind; /* the end of the previous range; at first 0 */
};

/* Takes the first step off a delta that is not empty. The text goes on with the two pieces. */
void delta_next(struct delta_reader *r, struct str ret_pieces[2]);

/* Writes the text, whose size the caller has kept. */
void delta_decode(struct str base, struct str delta, char *text, size_t size);

#endif
