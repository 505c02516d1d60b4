/* See authorization_header.h. */
#include "controlplane/api/authorization_header.h"

#include "lib/port/crypto.h"

const char *authorization_header_of(struct arena *a, const struct json *settings)
{
    if (json_path_str(settings, "token").n)
        return arena_printf(a, "Bearer %s", json_path_cstr(settings, "token"));
    if (!json_path_str(settings, "username").n)
        return NULL;
    const struct str pair = str_of(arena_printf(a, "%s:%s", json_path_cstr(settings, "username"),
                                                json_path_cstr(settings, "password")));
    char *encoded = arena_alloc(a, base64_encoded_size(pair.n));
    if (!encoded)
        return NULL;
    base64_encode(encoded, pair.p, pair.n);
    return arena_printf(a, "Basic %s", encoded);
}
