/* Sends a text of any length over the feed, in either direction. */
#include "node/ingress/ingress_int.h"

enum { PART_BYTES = 32 * 1024 };

int feed_text_send(struct role_link *link, enum feed_message type, struct str name, struct str text)
{
    unsigned char buffer[PART_BYTES + 512];
    for (;;) {
        const size_t n = text.n < PART_BYTES ? text.n : PART_BYTES;
        struct imsg_out m;
        imsg_begin(&m, buffer, sizeof buffer, n < text.n ? FEED_PART : type, 0);
        imsg_put(&m, TAG_VALUE, name);
        imsg_put(&m, TAG_TEXT, str_make(text.p, n));
        int rc = role_link_send(link, &m);
        if (rc < 0 || n == text.n)
            return rc;
        text = str_make(text.p + n, text.n - n);
    }
}
