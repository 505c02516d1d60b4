/* Any file as a node's list of revocations: one that is refused leaves the previous list in force.
 */
#include "lib/base/assert.h"
#include "lib/net/revocation_list.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const uint8_t key[SHA256_BYTES] = {0};
    struct revocation_list list = {0};
    ASSERT(revocation_list_load(&list, STR("100 - a user\n")) == 0);
    if (revocation_list_load(&list, str_make(data, size)) < 0)
        ASSERT(revocation_list_has(&list, "a user", key, 99) &&
               !revocation_list_has(&list, "a user", key, 100));
    revocation_list_done(&list);
    return 0;
}
