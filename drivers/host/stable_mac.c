/* See stable_mac.h. The file is {"serial": HASH, "nics": {MAC: {"device": .., "driver": ..}}}. */
#include "drivers/host/stable_mac.h"

#include <dirent.h>
#include <fcntl.h>
#include <limits.h>
#include <unistd.h>

#include "drivers/boot/sysfs.h"
#include "drivers/net/lwip/lease_file.h"
#include "kernel-glue/netlink/links.h"
#include "lib/base/assert.h"
#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "lib/port/crypto.h"
#include "lib/port/file.h"

static const char file_name[] = "mac-addresses";

enum { FILE_BYTES = 16384, ARENA_BYTES = 1 << 20, MAC_HEX = 13, MAC_TEXT = 17, PATH_BYTES = 80 };
enum { MULTICAST = 1, LOCAL = 2, MIN_SERIAL_SYMBOLS = 5 };
/* A generated address is this byte, a byte that stands for the device, and four unique ones. It
 * sorts last, so identity.h derives the node's name from a permanent address if there is one. */
enum { GENERATED = 0xfe, PREFIX_BYTES = 2 };

struct choice {
    struct arena *arena;
    const struct stable_mac_sources *sources;
    const struct link_info *links, *link;
    size_t count;
    const char *devices[STABLE_MAC_MAX_LINKS], *device, *driver;
    char serial[2 * SHA256_BYTES + 1]; /* "": none */
    struct json *file, *nics;
};

/* ---- hardware ---- */

static bool has_random_mac(const struct link_info *l)
{
    char path[PATH_BYTES], type[8];
    size_t n;
    STR_MUST_FORMAT(path, sizeof path, "/sys/class/net/%s/addr_assign_type", l->name);
    return l->nic && file_read(FILE_HERE, path, type, sizeof type, &n, NULL) == 0 &&
           type[0] == '1'; /* NET_ADDR_RANDOM */
}

static const char *target_name(struct arena *a, const struct link_info *l, const char *symlink)
{
    char path[PATH_BYTES], target[PATH_MAX];
    STR_MUST_FORMAT(path, sizeof path, "/sys/class/net/%s/%s", l->name, symlink);
    const ssize_t n = readlinkat(AT_FDCWD, path, target, sizeof target - 1);
    target[n > 0 ? n : 0] = 0;
    const char *name = arena_strdup(a, sysfs_name(target));
    return name ? name : "";
}

/* Names like eth0 depend on the order in which drivers load, but a driver registers the ports of
 * one device in a fixed order. */
static void find_devices(struct choice *c)
{
    const char *names[STABLE_MAC_MAX_LINKS];
    for (size_t i = 0; i < c->count; i++) {
        names[i] = target_name(c->arena, &c->links[i], "device");
        names[i] = names[i][0] ? names[i] : c->links[i].name;
    }
    for (size_t i = 0; i < c->count; i++) {
        unsigned port = 0;
        for (size_t j = 0; j < c->count; j++)
            port += c->links[j].index < c->links[i].index && cstr_eq(names[i], names[j]);
        c->devices[i] = arena_printf(c->arena, "%s/%u", names[i], port);
    }
    c->device = c->devices[c->link - c->links];
    c->driver = target_name(c->arena, c->link, "device/driver");
}

/* Boot loaders derive it from the chip's ID, in hexadecimal, or else leave a placeholder. */
static void find_serial(struct choice *c)
{
    const char *text = sysfs_text(c->arena, "/sys/firmware/devicetree/base", "serial-number");
    uint8_t digest[SHA256_BYTES];
    unsigned symbols = 0;
    for (const char *p = text; *p; p++)
        symbols += strchr(text, *p) == p;
    if (symbols < MIN_SERIAL_SYMBOLS || text[strspn(text, "0123456789abcdefABCDEF")] ||
        strstr(text, "12345"))
        return;
    sha256_of(str_of(text), digest);
    hex_encode(c->serial, digest, sizeof digest);
}

/* ---- the file ---- */

/* False if there is none. */
static bool load(struct choice *c)
{
    char text[FILE_BYTES];
    struct err err = {0};
    size_t n;
    int rc = file_read(c->sources->dir_fd, file_name, text, sizeof text, &n, &err);
    if (rc == 0)
        rc = json_parse(c->arena, str_make(text, n), NULL, &c->file, &err);
    if (rc < 0 && rc != -E_NOT_FOUND)
        log_warn("ignoring the stored MAC addresses: %s", err.text);
    const char *serial = json_path_cstr(c->file, "serial");
    if (!json_is(json_get(c->file, "nics"), JSON_OBJECT) ||
        (serial[0] && c->serial[0] && !cstr_eq(serial, c->serial))) {
        c->file = json_new(c->arena, JSON_OBJECT);
        json_set_cstr(c->arena, c->file, "serial", c->serial);
    }
    c->nics = json_object_at(c->arena, c->file, "nics");
    return rc == 0;
}

static int store(const struct choice *c, const uint8_t mac[6], struct err *err)
{
    CLEANUP_BUF struct buf text;
    char key[MAC_HEX];
    buf_init(&text, FILE_BYTES - 1);
    hex_encode(key, mac, 6);
    if (cstr_eq(json_path_cstr(json_get(c->nics, key), "device"), c->device))
        return 0;
    for (const struct json *old = json_first(c->nics); old; old = old->next)
        if (cstr_eq(json_path_cstr(old, "device"), c->device) && json_remove_key(c->nics, old->key))
            break;
    struct json *nic = json_set(c->arena, c->nics, key, json_new(c->arena, JSON_OBJECT));
    json_set_cstr(c->arena, nic, "device", c->device);
    json_set_cstr(c->arena, nic, "driver", c->driver);
    json_write(&text, c->file);
    if (text.failed || c->arena->failed)
        return err_set(err, E_NOMEM, "out of memory");
    return file_write_atomic(c->sources->dir_fd, file_name, buf_str(&text), 0600, err);
}

/* ---- candidates: each may write to mac without finding one ---- */

static bool is_usable(const struct choice *c, const uint8_t mac[6])
{
    for (const struct link_info *l = c->links; l < c->links + c->count; l++)
        if (l != c->link && l->nic && memcmp(l->permanent_mac, mac, 6) == 0)
            return false;
    return (mac[0] & (MULTICAST | LOCAL)) == LOCAL;
}

static bool is_unassigned(const struct choice *c, const uint8_t mac[6])
{
    char key[MAC_HEX];
    hex_encode(key, mac, 6);
    return is_usable(c, mac) && !json_get(c->nics, key);
}

static bool is_on_another_link(const struct choice *c, const char *device)
{
    for (size_t i = 0; i < c->count; i++)
        if (&c->links[i] != c->link && cstr_eq(c->devices[i], device))
            return true;
    return false;
}

static bool find_stored(const struct choice *c, const char *member, const char *value,
                        uint8_t mac[6])
{
    for (const struct json *nic = json_first(c->nics); nic; nic = nic->next)
        if (cstr_eq(json_path_cstr(nic, member), value) &&
            !is_on_another_link(c, json_path_cstr(nic, "device")) &&
            hex_decode(mac, 6, nic->key) == 0 && is_usable(c, mac))
            return true;
    return false;
}

/* The file `home` names the address that had the node IP, which a wrong clock cannot hide. */
static bool find_leased(const struct choice *c, uint8_t mac[6])
{
    char home[2 * MAC_HEX];
    uint8_t other[6];
    int64_t newest_s = -1;
    size_t n;
    int fd;
    if (file_read(c->sources->dir_fd, "home", home, sizeof home, &n, NULL) == 0 &&
        hex_decode(mac, 6, str_make(home, n)) == 0 && is_unassigned(c, mac))
        return true;
    if (file_open_dir(c->sources->dir_fd, ".", &fd, NULL) < 0)
        return false;
    DIR *dir = fdopendir(fd);
    if (!dir) {
        close(fd);
        return false;
    }
    for (const struct dirent *e; (e = readdir(dir));) {
        const int64_t time_s = file_time(fd, e->d_name);
        if (time_s > newest_s && lease_file_mac(e->d_name, other) && is_unassigned(c, other)) {
            newest_s = time_s;
            memcpy(mac, other, 6);
        }
    }
    closedir(dir);
    return newest_s >= 0;
}

/* Replaces mac with an address in the settings that has the same prefix, if there is one. */
static void prefer_configured(const struct choice *c, const struct json *value, uint8_t mac[6])
{
    const struct str text = json_str(value);
    uint8_t other[6];
    bool valid = text.n == MAC_TEXT;
    for (size_t i = 0; valid && i < sizeof other; i++)
        valid = hex_decode(&other[i], 1, str_make(text.p + 3 * i, 2)) == 0;
    if (valid && memcmp(other, mac, PREFIX_BYTES) == 0 && is_unassigned(c, other))
        memcpy(mac, other, sizeof other);
    for (const struct json *child = json_first(value); child; child = child->next)
        prefer_configured(c, child, mac);
}

static void generate(const struct choice *c, uint8_t mac[6])
{
    char text[sizeof c->serial + PATH_MAX];
    uint8_t digest[SHA256_BYTES];
    STR_MUST_FORMAT(text, sizeof text, "%s/%s", c->serial, c->device);
    sha256_of(str_of(text), digest);
    mac[0] = GENERATED;
    memcpy(mac + 1, digest, 5);
    if (c->serial[0] && is_unassigned(c, mac))
        return;
    crypto_random(mac + PREFIX_BYTES, 6 - PREFIX_BYTES);
    prefer_configured(c, c->sources->network, mac);
}

/* ---- applying ---- */

/* Down first: few drivers accept it otherwise, and IPv6 derives its addresses when it comes up. */
static int set_mac(int netlink_fd, struct link_info *l, const uint8_t mac[6], struct err *err)
{
    if (memcmp(l->mac, mac, 6) == 0)
        return 0;
    int rc = route_link_down(netlink_fd, l->index, err);
    if (rc < 0)
        return rc;
    l->up = l->carrier = false;
    if ((rc = link_set_mac(netlink_fd, l->index, mac, err)) < 0)
        return rc;
    memcpy(l->mac, mac, 6);
    memcpy(l->permanent_mac, mac, 6);
    log_info("%s has no permanent MAC address: using " MAC_FMT, l->name, MAC_ARG(mac));
    return 0;
}

static int assign(struct stable_macs *s, struct choice c, struct link_info *l, struct err *err)
{
    CLEANUP_ARENA struct arena a;
    uint8_t mac[6];
    arena_init(&a, ARENA_BYTES);
    c.arena = &a;
    c.link = l;
    find_devices(&c);
    find_serial(&c);
    s->adopting |= !load(&c);
    if (a.failed)
        return err_set(err, E_NOMEM, "out of memory");
    if (!find_stored(&c, "device", c.device, mac) && !find_stored(&c, "driver", c.driver, mac) &&
        !(s->adopting && find_leased(&c, mac)))
        generate(&c, mac);
    const int rc = set_mac(c.sources->netlink_fd, l, mac, err);
    return rc < 0 ? rc : store(&c, mac, err);
}

static bool was_seen(const struct stable_macs *s, int index)
{
    for (size_t i = 0; i < STABLE_MAC_MAX_LINKS; i++)
        if (s->seen[i] == index)
            return true;
    return false;
}

bool stable_macs_apply(struct stable_macs *s, const struct stable_mac_sources *sources,
                       struct link_info *links, size_t count)
{
    const struct choice c = {.sources = sources, .links = links, .count = count};
    ASSERT(count <= STABLE_MAC_MAX_LINKS);
    for (struct link_info *l = links; l < links + count; l++) {
        struct err err = {0};
        if (l->master || was_seen(s, l->index) || !has_random_mac(l))
            continue;
        if (sources->dir_fd < 0)
            return false;
        if (assign(s, c, l, &err) < 0)
            str_shorten_format(s->failure.text, sizeof s->failure.text,
                               "%s gets a new MAC address at each boot, so give it a static IP "
                               "address: %s",
                               l->name, err.text);
    }
    for (size_t i = 0; i < STABLE_MAC_MAX_LINKS; i++)
        s->seen[i] = i < count ? links[i].index : 0;
    return true;
}
