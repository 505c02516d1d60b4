/* See authorization_header.h. */
#include "controlplane/api/authorization_header.h"

#include "lib/codec/credential_text.h"
#include "lib/port/crypto.h"

static const char *credential(const struct json *settings, const char *key)
{
    return credential_unmarked(str_of(json_path_cstr(settings, key))).p;
}

const char *authorization_header_of(struct arena *a, const struct json *settings)
{
    const char *token = credential(settings, "token"), *user = credential(settings, "username");
    if (token[0])
        return arena_printf(a, "Bearer %s", token);
    if (!user[0])
        return NULL;
    const struct str pair =
        str_of(arena_printf(a, "%s:%s", user, credential(settings, "password")));
    char *encoded = arena_alloc(a, base64_encoded_size(pair.n));
    if (!encoded)
        return NULL;
    base64_encode(encoded, pair.p, pair.n);
    return arena_printf(a, "Basic %s", encoded);
}
