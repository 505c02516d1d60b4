/* See passphrase.h. */
#include "controlplane/keys/passphrase.h"

#include "lib/port/crypto.h"

void passphrase_generate(char *ret_text, size_t groups)
{
    static const char letters[] = "abcdefghijkmnpqrstuvwxyz23456789";
    const size_t size = groups * PASSPHRASE_GROUP_BYTES;
    crypto_random(ret_text, size);
    for (size_t i = 0; i < size; i++)
        ret_text[i] = letters[(unsigned char)ret_text[i] % (sizeof letters - 1)];
    for (size_t end = PASSPHRASE_GROUP_BYTES; end < size; end += PASSPHRASE_GROUP_BYTES)
        ret_text[end - 1] = '-';
    ret_text[size - 1] = 0;
}
