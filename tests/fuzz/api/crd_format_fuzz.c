/* The name of a format, a newline and a string: the check ends with a verdict. */
#include "controlplane/api/crd/format.h"
#include "lib/base/assert.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    CLEANUP_ARENA struct arena a = {.cap_bytes = 32 << 20};
    struct str text = str_make(data, size), name;
    const struct crd_format *cache = NULL;
    const struct crd_format *format =
        str_split(&text, '\n', &name) ? crd_format_compile(&a, &cache, name) : NULL;
    if (format && text.p)
        crd_format_fits(&a, format, text);
    ASSERT(!a.failed);
    return 0;
}
