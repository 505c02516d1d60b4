/* See identity.h. */
#include "drivers/host/identity.h"

#include <dirent.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "lib/port/crypto.h"
#include "lib/port/file.h"

static const char identity_file[] = "identity";

enum { LINE_BYTES = 128, MAC_TEXT = 18, NAME_HASH_BYTES = 4 };

static DIR *open_dir(int at_fd, const char *path)
{
    int fd = openat(at_fd, path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    DIR *dir = fd >= 0 ? fdopendir(fd) : NULL;
    if (fd >= 0 && !dir)
        close(fd);
    return dir;
}

/* The processes that write there start only once an identity is stored. */
static bool has_node_data(int state_fd)
{
    static const char *const places[] = {"keys", "store", "node"};
    bool found = false;
    for (size_t i = 0; i < sizeof places / sizeof places[0] && !found; i++) {
        DIR *dir = open_dir(state_fd, places[i]);
        for (const struct dirent *e; dir && !found && (e = readdir(dir));)
            found = e->d_name[0] != '.';
        if (dir)
            closedir(dir);
    }
    return found;
}

/* Gives "" if the attribute cannot be read. */
static void read_attribute(int sys_fd, const char *path, char *value, size_t size)
{
    char text[LINE_BYTES];
    size_t n;
    if (file_read(sys_fd, path, text, sizeof text, &n, NULL) < 0)
        n = 0;
    str_shorten(value, size, str_trim(str_make(text, n)));
}

/* Among the NICs that are hardware. Gives "" if there is none. */
static void lowest_mac(int sys_fd, char ret_mac[MAC_TEXT])
{
    DIR *dir = open_dir(sys_fd, "class/net");
    ret_mac[0] = 0;
    for (const struct dirent *e; dir && (e = readdir(dir));) {
        char path[NAME_MAX + 32], mac[MAC_TEXT];
        STR_MUST_FORMAT(path, sizeof path, "class/net/%s/device", e->d_name);
        if (!file_exists(sys_fd, path))
            continue;
        STR_MUST_FORMAT(path, sizeof path, "class/net/%s/address", e->d_name);
        read_attribute(sys_fd, path, mac, sizeof mac);
        bool valid = mac[0] && !cstr_eq(mac, "00:00:00:00:00:00");
        if (valid && (!ret_mac[0] || strcmp(mac, ret_mac) < 0))
            memcpy(ret_mac, mac, MAC_TEXT);
    }
    if (dir)
        closedir(dir);
}

/* Many boards ship with one DMI UUID for the whole series, so it never counts without a MAC. */
static void name_from_hardware(int sys_fd, char ret_name[HOST_NAME_BYTES])
{
    char uuid[LINE_BYTES], mac[MAC_TEXT], text[sizeof uuid + sizeof mac];
    char digits[2 * NAME_HASH_BYTES + 1] = "";
    uint8_t digest[SHA256_BYTES];
    read_attribute(sys_fd, "class/dmi/id/product_uuid", uuid, sizeof uuid);
    lowest_mac(sys_fd, mac);
    STR_MUST_FORMAT(text, sizeof text, "%s/%s", uuid, mac);
    if (mac[0])
        sha256_of(str_of(text), digest);
    else
        crypto_random(digest, NAME_HASH_BYTES);
    hex_encode(digits, digest, NAME_HASH_BYTES);
    STR_MUST_FORMAT(ret_name, HOST_NAME_BYTES, "keelson-%s", digits);
}

/* Routers hand out placeholders, and remember the name that an earlier installation sent. */
static bool names_one_machine(const char *dhcp_name)
{
    return dhcp_name && dhcp_name[0] && !cstr_eq(dhcp_name, HOST_LEGACY_NAME) &&
           !cstr_eq(dhcp_name, "localhost") && !cstr_eq(dhcp_name, "unknown");
}

static int read_identity(int state_fd, struct host_identity *ret_identity, struct err *err)
{
    struct host_identity id = {0};
    char line[LINE_BYTES], end = 0;
    size_t n;
    int rc = file_read(state_fd, identity_file, line, sizeof line, &n, err);
    /* `host` is created after the identity, so this is not the data of an earlier release. */
    if (rc == -E_NOT_FOUND && file_exists(state_fd, "host") && has_node_data(state_fd))
        return err_set(err, E_CORRUPT, "the file 'identity' of the state partition is missing");
    if (rc < 0)
        return rc;
    if (sscanf(line, "%32[0-9a-f] %63[a-z0-9.-]%c", id.machine_id, id.name, &end) != 3 ||
        strlen(id.machine_id) != HOST_MACHINE_ID_DIGITS || end != '\n')
        return err_set(err, E_CORRUPT, "the file 'identity' of the state partition is damaged");
    *ret_identity = id;
    return 0;
}

static int write_identity(int state_fd, const struct host_identity *id, struct err *err)
{
    char line[LINE_BYTES];
    STR_MUST_FORMAT(line, sizeof line, "%s %s\n", id->machine_id, id->name);
    return file_write_atomic(state_fd, identity_file, str_of(line), 0644, err);
}

static void choose_machine_id(struct host_identity *id, bool legacy)
{
    char text[HOST_NAME_BYTES + 1];
    uint8_t digest[SHA256_BYTES];
    STR_MUST_FORMAT(text, sizeof text, "/%s", id->name);
    if (legacy)
        sha256_of(str_of(text), digest);
    else
        crypto_random(digest, HOST_MACHINE_ID_DIGITS / 2);
    hex_encode(id->machine_id, digest, HOST_MACHINE_ID_DIGITS / 2);
}

static void choose_name(const struct host_identity_sources *s, bool legacy,
                        struct host_identity *id)
{
    if (s->configured_name[0]) {
        STR_MUST_COPY(id->name, sizeof id->name, str_of(s->configured_name));
    } else if (legacy) {
        STR_MUST_COPY(id->name, sizeof id->name, STR(HOST_LEGACY_NAME));
    } else if (names_one_machine(s->dhcp_name)) {
        STR_MUST_COPY(id->name, sizeof id->name, str_of(s->dhcp_name));
    } else {
        name_from_hardware(s->sys_fd, id->name);
        id->provisional = !s->dhcp_name;
    }
}

int host_identity_resolve(const struct host_identity_sources *sources,
                          struct host_identity *ret_identity, struct err *err)
{
    struct host_identity id = {0};
    struct err why = {0};
    const char *configured = sources->configured_name;
    int rc = read_identity(sources->state_fd, &id, &why);
    if (rc < 0 && rc != -E_NOT_FOUND && !configured[0])
        return err_set(err, -rc, "%s: put the node's name into keelson.yaml (name:)", why.text);
    if (rc < 0 && rc != -E_NOT_FOUND)
        log_warn("%s: the machine ID changes", why.text);
    if (rc == 0 && (!configured[0] || cstr_eq(configured, id.name))) {
        *ret_identity = id;
        return 0;
    }
    bool existing = rc == 0 || has_node_data(sources->state_fd);
    choose_name(sources, existing, &id);
    if (!id.provisional) {
        if (rc < 0)
            choose_machine_id(&id, existing);
        rc = write_identity(sources->state_fd, &id, &why);
        /* An existing node gets the same result at its next boot, and must start on a full disk. */
        if (rc < 0 && !existing)
            return err_set(err, -rc, "cannot store the node's name: %s", why.text);
        if (rc < 0)
            log_warn("cannot store the node's name: %s", why.text);
    }
    *ret_identity = id;
    return 0;
}
