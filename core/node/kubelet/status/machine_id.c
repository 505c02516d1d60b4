/* See machine_id.h. */
#include "node/kubelet/status/machine_id.h"

#include "lib/base/str_buffer.h"
#include "lib/port/crypto.h"
#include "lib/port/file.h"

enum { ID_BYTES = MACHINE_ID_TEXT / 2, TEXT_BYTES = 512 };

static bool read_id(const char *path, uint8_t id[ID_BYTES])
{
    static const uint8_t unset[ID_BYTES];
    char text[TEXT_BYTES];
    size_t n;
    return file_read(FILE_HERE, path, text, sizeof text, &n, NULL) == 0 &&
           hex_decode(id, ID_BYTES, str_trim(str_make(text, n))) == 0 &&
           memcmp(id, unset, ID_BYTES) != 0;
}

void machine_id_read(const char *node_name, char ret_id[MACHINE_ID_TEXT])
{
    char text[TEXT_BYTES];
    uint8_t id[SHA256_BYTES];
    if (!read_id("/etc/machine-id", id) && !read_id("/var/lib/dbus/machine-id", id)) {
        STR_MUST_FORMAT(text, sizeof text, "/%s", node_name);
        sha256_of(str_of(text), id);
    }
    hex_encode(ret_id, id, ID_BYTES);
}
