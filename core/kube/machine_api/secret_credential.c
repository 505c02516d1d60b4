/* See secret_credential.h. */
#include "kube/machine_api/secret_credential.h"

#include "lib/codec/credential_text.h"

int secret_credential_read(struct arena *a, const struct json *secret, const char *key,
                           struct str *ret_value, struct err *err)
{
    const struct str encoded = json_str(json_get(json_get(secret, "data"), key));
    char *bytes = arena_zalloc(a, encoded.n + 4);
    size_t n = 0;
    if (!bytes)
        return err_set(err, E_NOMEM, "out of memory");
    const bool decoded = base64_decode(bytes, &n, encoded) == 0;
    if (!decoded || credential_is_utf16(str_make(bytes, n)))
        return err_set(err, E_INVALID, "the key %s of the Secret kube-system/%s %s", key,
                       json_path_cstr(secret, "metadata.name"),
                       decoded ? CREDENTIAL_UTF16 : "is not base64");
    *ret_value = str_trim(credential_unmarked(str_make(bytes, n)));
    return 0;
}
