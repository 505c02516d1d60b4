/* What is read of any disk that is connected. The input is a sparse disk: a list of pieces, each an
 * offset of four bytes, a length of two, and that many bytes. */
#include "lib/base/assert.h"
#include "lib/codec/utf8.h"
#include "machine/install/superblock.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { SECTORS = 1 << 17, HEADER = 6 };

static int read_at(void *ctx, uint64_t at, void *p, size_t n)
{
    const struct str *input = ctx;
    ASSERT(at < SECTORS * 512ULL && n <= SECTORS * 512ULL - at);
    memset(p, 0, n);
    for (size_t next = 0; next + HEADER <= input->n;) {
        uint32_t start;
        uint16_t length;
        memcpy(&start, input->p + next, sizeof start);
        memcpy(&length, input->p + next + sizeof start, sizeof length);
        next += HEADER;
        for (uint64_t to = start; length-- && next < input->n; to++, next++)
            if (to - at < n)
                ((char *)p)[to - at] = input->p[next];
    }
    return 0;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct str input = str_make(data, size);
    const struct gpt_disk disk = {
        .read = read_at, .ctx = &input, .sectors = SECTORS, .sector_bytes = 512};
    struct superblock s;
    ASSERT(superblock_read(&disk, &s) == 0);
    ASSERT(strnlen(s.label, sizeof s.label) < sizeof s.label && utf8_valid(str_of(s.label)));
    ASSERT(strspn(s.uuid, "0123456789abcdefABCDEF-") == strlen(s.uuid));
    ASSERT(s.type[0] || !s.uuid[0]);
    for (const char *c = s.label; *c; c++)
        ASSERT((unsigned char)*c >= ' ');
    return 0;
}
