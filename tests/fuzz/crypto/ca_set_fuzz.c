/* A set of CAs, as the store or a backup holds it: refused, or written back to an equal set. */
#include "controlplane/keys/ca_set.h"
#include "lib/base/assert.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    CLEANUP_CA_SET struct ca_set set = {0}, again = {0};
    CLEANUP_BUF struct buf text, same;
    buf_init(&text, CA_SET_MAX_BYTES);
    buf_init(&same, CA_SET_MAX_BYTES);
    if (ca_set_parse(str_make(data, size), &set, NULL) < 0)
        return 0;
    ASSERT(set.trusted_from <= set.signing && set.signing < set.count);
    ca_set_write(&set, &text);
    if (text.failed || ca_set_parse(buf_str(&text), &again, NULL) < 0)
        return 0;
    ca_set_write(&again, &same);
    ASSERT(str_eq(buf_str(&text), buf_str(&same)));
    return 0;
}
