/* See disk_id.h. */
#include "controlplane/join/disk_id.h"

#include "lib/base/log.h"
#include "lib/port/crypto.h"
#include "lib/port/file.h"

bool disk_id_load(int dir_fd, char ret_id[DISK_ID_DIGITS + 1])
{
    static const char file[] = "disk-id";
    char text[2 * DISK_ID_DIGITS];
    uint8_t id[DISK_ID_DIGITS / 2];
    struct err err = {0};
    size_t n;
    bool stored = file_read(dir_fd, file, text, sizeof text, &n, NULL) == 0 &&
                  n == DISK_ID_DIGITS && hex_decode(id, sizeof id, str_make(text, n)) == 0;
    if (!stored)
        crypto_random(id, sizeof id);
    hex_encode(ret_id, id, sizeof id);
    if (stored || file_write_atomic(dir_fd, file, str_of(ret_id), 0600, &err) == 0)
        return stored;
    log_warn("cannot store the disk's ID, so local volumes would not follow a rename: %s",
             err.text);
    ret_id[0] = 0;
    return false;
}
