/*
 * A signature as a registry serves it: its descriptor on the first line, then its layer. The seeds
 * are signed by this key for sha256:aa. Checked: nothing makes them hold for another image.
 */
#include "kube/registry/cosign.h"
#include "lib/base/assert.h"
#include "lib/base/limits.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static const char key[] = "-----BEGIN PUBLIC KEY-----\n"
                          "MFkwEwYHKoZIzj0CAQYIKoZIzj0DAQcDQgAEzOiAm3dxaO9ufTcooHLw78LLGJAH\n"
                          "W3jUoDEGKYU+ZqGXXq3Z4bFWxroIdQf13VU2gSOkSnNzLQ9aj8OuC4DmdQ==\n"
                          "-----END PUBLIC KEY-----\n";

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct arena a CLEANUP_ARENA = {0};
    struct str layer = str_make(data, size), line;
    struct json *descriptor;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    struct json *keys = json_new(&a, JSON_ARRAY);
    json_append(&a, keys, json_new_cstr(&a, key));
    if (!str_split(&layer, '\n', &line) || !layer.n ||
        json_parse(&a, line, NULL, &descriptor, NULL) < 0 || !cosign_layer_known(descriptor))
        return 0;
    (void)cosign_signs(keys, descriptor, layer, "sha256:aa");
    ASSERT(!cosign_signs(keys, descriptor, layer, "sha256:ab"));
    return 0;
}
