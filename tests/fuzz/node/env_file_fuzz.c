/* Files of variables, as a container writes them: a value lies within the text and has no NUL. */
#include <stdlib.h>

#include "node/containers/env_file.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct str text = str_make(data, size), value;
    if (env_file_find(text, STR("KEY"), &value, NULL) == 0 &&
        (value.p < text.p || value.p + value.n > text.p + text.n || memchr(value.p, 0, value.n)))
        abort();
    return 0;
}
