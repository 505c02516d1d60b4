/*
 * A text as its differences from a similar one, the base. A delta exists only in memory, and only
 * delta_encode makes one.
 *
 * It is a sequence of steps. Each has three 16-bit numbers and then its literal bytes: how many of
 * those there are, and the size and the offset of the range of the base that follows them.
 */
#ifndef STORE_DELTA_H
#define STORE_DELTA_H

#include "lib/base/str.h"

enum { DELTA_TEXT_MAX = UINT16_MAX, DELTA_STEP_BYTES = 6 };

/* Both texts have 1 to DELTA_TEXT_MAX bytes. Returns the size of the delta, or 0 if it finds none
 * that fits the room. Takes linear time. DELTA_STEP_BYTES are enough for a text that equals its
 * base.
 */
size_t delta_encode(struct str base, struct str text, char *delta, size_t room);

/* Takes the first step off a delta that is not empty. The text goes on with the two pieces. */
void delta_next(struct str base, struct str *delta, struct str ret_pieces[2]);

/* Writes the text, whose size the caller has kept. */
void delta_decode(struct str base, struct str delta, char *text, size_t size);

#endif
