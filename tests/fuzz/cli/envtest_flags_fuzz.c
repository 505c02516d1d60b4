/* The command line of envtest's kube-apiserver, with a word on each line. A refusal has a message.
 */
#include "cmd/envtest/features.h"
#include "cmd/envtest/settings.h"
#include "lib/base/assert.h"

enum { WORDS_MAX = 64, ARENA_BYTES = 64 << 20 };

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    CLEANUP_ARENA struct arena a;
    char *words[WORDS_MAX + 1] = {0};
    int count = 0;
    struct json *flags;
    struct api_envtest api = {0};
    struct err err = {0};
    arena_init(&a, ARENA_BYTES);
    for (struct str rest = str_make(data, size), word;
         count < WORDS_MAX && str_split(&rest, '\n', &word);)
        ASSERT((words[count++] = arena_strndup(&a, word.p, word.n)));
    int rc = flags_parse(&a, envtest_server_flags, count, words, &flags, &err);
    rc = rc ? rc : envtest_features_read(&a, flags, &api, &err);
    ASSERT(rc == 0 || err.text[0]);
    return 0;
}
