/*
 * An HTML page that is read through a proxy: addresses in its tags (`href`, `src`, `action` and the like)
 * are shown to `seen`, which says what the reader's browser has to ask for. All else goes on byte for byte,
 * also what is no HTML, as it comes.
 */
#ifndef FRONT_PAGE_H
#define FRONT_PAGE_H

#include "lib/base/buf.h"

enum { PAGE_NAME = 12, PAGE_URL = 8192 }; /* longer names are none of ours; longer addresses stay */

struct page {
    /* Appends what stands in place of `url` to out. */
    void (*seen)(void *ctx, struct str url, struct buf *out);
    void *ctx;
    int state;
    char tag[PAGE_NAME], attribute[PAGE_NAME];
    size_t matched; /* of a comment's beginning or end, or of the end tag of a script */
    char quote;     /* around the value; 0: none */
    bool closing;   /* an end tag */
    struct buf url; /* being read */
};

void page_init(struct page *p, void (*seen)(void *ctx, struct str url, struct buf *out), void *ctx);
void page_done(struct page *p);
/* out fails when memory is short. */
void page_write(struct page *p, struct str bytes, struct buf *out);
void page_end(struct page *p, struct buf *out); /* what was still being read */

#endif
