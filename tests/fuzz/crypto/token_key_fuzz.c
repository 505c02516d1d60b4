/* Service account keys that a user supplies. Each one that is accepted can be published and used.
 */
#include "lib/base/assert.h"
#include "lib/port/token_key.h"

enum { MAX_BYTES = 1 << 24 };

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct token_key *key;
    for (struct str rest = str_make(data, size); token_key_next(&rest, &key) == 0;
         token_key_free(key)) {
        CLEANUP_ARENA struct arena a;
        arena_init(&a, MAX_BYTES);
        ASSERT(rest.n < size && token_key_id(key)[0] && token_key_algorithm(key)[0]);
        ASSERT(json_path_str(token_key_jwk(key, &a), "kty").n);
        ASSERT(!token_key_verify(key, STR("message"), rest));
    }
    return 0;
}
