/* See lease_file.h. */
#include "drivers/net/lwip/lease_file.h"

#include "lib/base/str_buffer.h"
#include "lib/port/file.h"

enum { MAC_DIGITS = 12, NAME_BYTES = 32, FILE_BYTES = 24 + DHCP_MAX_MESSAGE };

static const char *name_of(const struct lease_file *f, char name[NAME_BYTES])
{
    hex_encode(name, f->mac, sizeof f->mac);
    STR_MUST_FORMAT(name + MAC_DIGITS, NAME_BYTES - MAC_DIGITS, "-%u", f->vlan);
    return name;
}

bool lease_file_mac(const char *name, uint8_t ret_mac[6])
{
    return strlen(name) > MAC_DIGITS && name[MAC_DIGITS] == '-' &&
           hex_decode(ret_mac, 6, str_make(name, MAC_DIGITS)) == 0;
}

bool lease_file_read(int dir_fd, struct lease_file *f, struct dhcp_lease *ret_lease)
{
    char name[NAME_BYTES], bytes[FILE_BYTES];
    struct str line;
    int64_t expires_s;
    size_t n;
    if (file_read(dir_fd, name_of(f, name), bytes, sizeof bytes, &n, NULL) < 0)
        return false;
    struct str ack = str_make(bytes, n);
    if (!str_split(&ack, '\n', &line) || str_to_i64(line, &expires_s) < 0 || expires_s < 0 ||
        dhcp_parse_ack(ack, ret_lease) < 0)
        return false;
    memcpy(f->ack, ack.p, ack.n);
    f->ack_bytes = ack.n;
    f->expires_s = expires_s;
    return true;
}

int lease_file_write(int dir_fd, const struct lease_file *f, struct err *err)
{
    char name[NAME_BYTES], bytes[FILE_BYTES];
    struct dhcp_lease lease;
    STR_MUST_FORMAT(bytes, sizeof bytes, "%lld\n", (long long)f->expires_s);
    const size_t n = strlen(bytes);
    memcpy(bytes + n, f->ack, f->ack_bytes);
    int rc =
        file_write_atomic(dir_fd, name_of(f, name), str_make(bytes, n + f->ack_bytes), 0600, err);
    if (rc < 0 || dhcp_parse_ack(str_make(f->ack, f->ack_bytes), &lease) < 0 ||
        !lease.config_url[0])
        return rc;
    return file_write_atomic(dir_fd, DHCP_CONFIG_URL_FILE, str_of(lease.config_url), 0600, err);
}
