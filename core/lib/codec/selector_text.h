/* Label selectors as upstream shows them to users: in tables, and in the status of a Scale. */
#ifndef CODEC_SELECTOR_TEXT_H
#define CODEC_SELECTOR_TEXT_H

#include "lib/codec/selector.h"

/* Writes the terms sorted by key. The first label_count of them are from matchLabels or a plain
 * map, and appear as "a=b"; the others keep their operator, as in "a in (b)". */
void selector_text_write(struct buf *out, const struct selector *s, uint32_t label_count);

#endif
