/* Certificates, as clients and configured authorities present them: read whole, or refused. */
#include "lib/base/assert.h"
#include "lib/codec/pem.h"
#include "lib/port/crypto.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static struct cert_info info;
    struct err err = {0};
    struct cert_outline outline;
    struct buf pem CLEANUP_BUF;
    buf_init(&pem, 2 * size + 256);
    pem_write(&pem, "CERTIFICATE", str_make(data, size));
    bool outlined = cert_outline(buf_str(&pem), &outline) == 0;
    if (cert_parse(str_make(data, size), &info, &err) < 0)
        return 0;
    if (outlined && memcmp(outline.fingerprint, info.fingerprint, SHA256_BYTES) == 0)
        ASSERT(outline.not_before_s == info.not_before_s && outline.not_after_s == info.not_after_s);
    ASSERT(info.org_count <= CERT_MAX_ORGS);
    ASSERT(memchr(info.common_name, 0, sizeof info.common_name));
    for (size_t i = 0; i < info.org_count; i++)
        ASSERT(memchr(info.orgs[i], 0, sizeof info.orgs[i]));
    return 0;
}
