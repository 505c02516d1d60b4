/* The same bytes as a chain of CNI plugins, as one more of them, and as what they answer. */
#include "lib/base/assert.h"
#include "lib/codec/cni.h"

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n);

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n)
{
    const struct str text = str_make(p, n);
    struct buf out CLEANUP_BUF = {0};
    struct cni_chain *c;
    struct err err = {0};
    buf_init(&out, CNI_DOCUMENT_BYTES);
    ASSERT(cni_failure(text, &err) < 0);
    if (cni_chain_parse(text, &c, &err) < 0)
        return 0;
    if (cni_chain_append(c, text, &err) == 0)
        ASSERT(cni_chain_count(c) > 0);
    if (cni_chain_bind(c, "A=b", text, &err) == 0 && cni_result_take(c, text, &err) == 0)
        cni_result_addresses(c, &out);
    for (int i = 0; i < cni_chain_count(c); i++) {
        ASSERT(cni_chain_type(c, i)[0] && !strchr(cni_chain_type(c, i), '/'));
        cni_request(c, i, i % 2 ? CNI_GC : CNI_ADD, STR("a\nb\n"), &out);
    }
    cni_chain_write(c, &out);
    cni_chain_free(c);
    return 0;
}
