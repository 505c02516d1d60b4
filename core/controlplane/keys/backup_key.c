/* See backup_key.h. The key is the digest of the file: random bytes in a PEM block, by which
 * lib/port/secret_file.h recognizes a file to protect. */
#include "controlplane/keys/backup_key.h"

#include "lib/base/str_buffer.h"
#include "lib/port/file.h"
#include "lib/port/secret_file.h"

#define LABEL "BACKUP PRIVATE KEY-----\n"

enum { FILE_MAX_BYTES = 512 };

static int create(int dir_fd, char text[FILE_MAX_BYTES], size_t *ret_n, struct err *err)
{
    uint8_t random[SHA256_BYTES];
    char encoded[2 * sizeof random];
    crypto_random(random, sizeof random);
    base64_encode(encoded, random, sizeof random);
    STR_MUST_FORMAT(text, FILE_MAX_BYTES, "-----BEGIN " LABEL "%s\n-----END " LABEL, encoded);
    mem_wipe(random, sizeof random);
    mem_wipe(encoded, sizeof encoded);
    *ret_n = strlen(text);
    return secret_file_write(dir_fd, BACKUP_KEY_FILE, str_of(text), err);
}

bool backup_key_parse(struct str content, uint8_t ret_key[SHA256_BYTES])
{
    if (!secret_file_holds_key(content))
        return false;
    sha256_of(content, ret_key);
    return true;
}

int backup_key_open(int dir_fd, uint8_t ret_key[SHA256_BYTES], struct err *err)
{
    char text[FILE_MAX_BYTES];
    size_t n = 0;
    int rc = file_exists(dir_fd, BACKUP_KEY_FILE)
                 ? secret_file_read(dir_fd, BACKUP_KEY_FILE, text, sizeof text, &n, err)
                 : create(dir_fd, text, &n, err);
    if (rc == 0 && !backup_key_parse(str_make(text, n), ret_key))
        rc = err_set(err, E_CORRUPT, "it is damaged");
    mem_wipe(text, sizeof text);
    return rc < 0 ? err_wrap(err, rc, "keys/" BACKUP_KEY_FILE) : 0;
}
