/* See home.h. */
#include "machine/node_ip/home.h"

#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "lib/port/file.h"
#include "machine/config/config_sources.h"

enum { NEW_NODE_MS = 600000, FILE_BYTES = 2 * NET_ADDR_TEXT + 2, PATH_BYTES = START_PATH + 32 };

static void store(int dir_fd, const char *path, const char *text, unsigned mode)
{
    struct err err = {0};
    if (file_write_atomic(dir_fd, path, str_of(text), mode, &err) < 0)
        log_warn("the node IP may change at the next start: %s", err.text);
}

static const char *path_of(const char *data_dir, const char *name, char path[PATH_BYTES])
{
    STR_MUST_FORMAT(path, PATH_BYTES, "%s/%s", data_dir, name);
    return path;
}

void address_home_create(int data_fd)
{
    if (!file_exists(data_fd, NODE_INTERFACE_FILE) && !file_exists(data_fd, "node") &&
        !file_exists(data_fd, "store"))
        store(data_fd, NODE_INTERFACE_FILE, "", 0644);
}

static bool load(const char *data_dir, const char *name, char text[FILE_BYTES], struct str *ret)
{
    char path[PATH_BYTES];
    size_t n;
    if (file_read(FILE_HERE, path_of(data_dir, name, path), text, FILE_BYTES, &n, NULL) < 0)
        return false;
    *ret = str_trim(str_make(text, n));
    return true;
}

struct address_home address_home_load(const char *data_dir)
{
    char text[FILE_BYTES];
    struct str rest, line;
    struct net_addr ip;
    struct address_home home = {.kernel_order = !load(data_dir, NODE_INTERFACE_FILE, text, &line)};
    if (home.kernel_order || !line.n || !str_copy(home.link, sizeof home.link, line) ||
        !load(data_dir, NODE_IPS_FILE, text, &rest))
        return home;
    while (str_split(&rest, '\n', &line))
        if (net_addr_parse(line, false, &ip) == 0)
            home.ips[ip.family == 6] = ip;
    return home;
}

void address_home_save(const char *data_dir, const struct address_home *before,
                       const struct address_home *now)
{
    char path[PATH_BYTES], text[FILE_BYTES] = "", one[NET_ADDR_TEXT];
    bool changed = false;
    if (now->kernel_order)
        return;
    for (int i = 0; i < 2; i++) {
        if (!now->ips[i].family)
            continue;
        changed |= !net_addr_same_ip(&now->ips[i], &before->ips[i]);
        STR_MUST_FIT(
            str_append(text, sizeof text, "%s\n", net_addr_format(&now->ips[i], false, one)));
    }
    if (changed)
        store(FILE_HERE, path_of(data_dir, NODE_IPS_FILE, path), text, 0644);
    if (!cstr_eq(before->link, now->link))
        store(FILE_HERE, path_of(data_dir, NODE_INTERFACE_FILE, path), now->link, 0644);
}

void home_nic_load(struct home_nic *home, int dir_fd)
{
    char text[16];
    uint8_t mac[sizeof home->mac];
    size_t n;
    if (home->loaded || dir_fd < 0)
        return;
    home->loaded = true;
    if (file_read(dir_fd, "home", text, sizeof text, &n, NULL) == 0 &&
        hex_decode(mac, sizeof mac, str_make(text, n)) == 0)
        memcpy(home->mac, mac, sizeof mac);
    else
        home->choosing_until_ms = INT64_MAX;
}

void home_nic_save(struct home_nic *home, int dir_fd)
{
    char text[16];
    if (!home->unsaved)
        return;
    home->unsaved = false;
    hex_encode(text, home->mac, sizeof home->mac);
    store(dir_fd, "home", text, 0600);
}

bool home_nic_is(const struct home_nic *home, const uint8_t mac[6])
{
    return memcmp(mac, home->mac, sizeof home->mac) == 0;
}

/* The /30 without a router that a BMC leases never makes a NIC the home. */
void home_nic_move(struct home_nic *home, const uint8_t mac[6], unsigned bits, bool default_route,
                   int64_t now_ms)
{
    if (!home->loaded || home_nic_is(home, mac) || (bits >= 30 && !default_route))
        return;
    if (now_ms < home->choosing_until_ms)
        home->choosing_until_ms = now_ms + (default_route ? 0 : NEW_NODE_MS);
    memcpy(home->mac, mac, sizeof home->mac);
    home->unsaved = true;
}
