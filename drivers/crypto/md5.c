/* lib/port/md5.h on BearSSL. */
#include "lib/port/md5.h"

#include <bearssl.h>

_Static_assert(sizeof(br_md5_context) <= sizeof(struct md5), "struct md5 is too small");

void md5_init(struct md5 *h)
{
    br_md5_init((void *)h->state);
}

void md5_update(struct md5 *h, const void *p, size_t n)
{
    br_md5_update((void *)h->state, p, n);
}

void md5_final(struct md5 *h, uint8_t ret_digest[MD5_BYTES])
{
    br_md5_out((void *)h->state, ret_digest);
}
