/* Files of variables, as a container writes them: a value lies within the text and has no NUL. */
#include <stdlib.h>

#include "node/kubelet/containers/env_file.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct str text = str_make(data, size);
    CLEANUP_ARENA struct arena a;
    struct map values = {0};
    struct map_iter it;
    void *found;
    arena_init(&a, 1 << 26);
    (void)!env_file_parse(&a, text, &values, NULL);
    for (map_iter_init(&values, &it); map_iter_next(&values, &it, NULL, &found);) {
        const struct str value = *(const struct str *)found;
        if (value.p < text.p || value.p + value.n > text.p + text.n || memchr(value.p, 0, value.n))
            abort();
    }
    map_done(&values, NULL);
    return 0;
}
