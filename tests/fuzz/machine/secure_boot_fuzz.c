/* A signature list of the firmware, followed by a kernel image. */
#include "lib/base/assert.h"
#include "machine/install/secure_boot.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    ptrdiff_t at = str_find(str_make(data, size), STR("MZ"));
    struct str list = str_make(data, at < 0 ? 0 : (size_t)at);
    struct str file = str_make(data + list.n, size - list.n);
    struct err err = {0};
    ASSERT(secure_boot_check(file, list, STR(""), &err) == 0 || err.code);
    ASSERT(secure_boot_check(file, list, list, NULL) < 0);
    return 0;
}
