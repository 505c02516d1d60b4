/* See forwarding.h. The kernel's side is in inet_forward_change and addrconf_fixup_forwarding. */
#include "drivers/netif/forwarding.h"

#include <net/if.h>

#include "drivers/netif/netif.h"
#include "lib/base/str_buffer.h"
#include "lib/port/file.h"

static bool setting_is(const char *family, const char *link, const char *name, char digit)
{
    char path[128], value[8];
    size_t n;
    STR_MUST_FORMAT(path, sizeof path, "/proc/sys/net/%s/conf/%s/%s", family, link, name);
    return file_read(FILE_HERE, path, value, sizeof value, &n, NULL) == 0 && value[0] == digit;
}

static int enable_ipv4(bool plugins, struct err *err)
{
    if (setting_is("ipv4", "all", "forwarding", '1'))
        return 0;
    const bool redirects = setting_is("ipv4", "all", "accept_redirects", '1');
    const int rc = file_put("/proc/sys/net/ipv4/ip_forward", "1", err);
    if (redirects && !plugins)
        netif_sysctl("ipv4", "all", "accept_redirects", "1");
    return rc;
}

static bool is_nic(const char *link)
{
    char path[128];
    STR_MUST_FORMAT(path, sizeof path, "/sys/class/net/%s/device", link);
    return file_exists(FILE_HERE, path);
}

static void keep_advertisements(const char *link)
{
    if (setting_is("ipv6", link, "accept_ra", '1'))
        netif_sysctl("ipv6", link, "accept_ra", "2");
}

/* A router stays as it is: even writing the same value would reset each interface's own, and delete
 * default routes. The appliance forwards from boot on, and asks for advertisements under "all". */
static int enable_ipv6(bool plugins, struct err *err)
{
    const bool router = setting_is("ipv6", "all", "forwarding", '1');
    if (router && !setting_is("ipv6", "all", "accept_ra", '2'))
        return 0;
    if (!router && !plugins)
        keep_advertisements("default");
    struct if_nameindex *all = if_nameindex();
    if (!all)
        return err_set_errno(err, "cannot list the interfaces to turn IPv6 forwarding on");
    for (const struct if_nameindex *i = all; i->if_name; i++)
        if (router ? is_nic(i->if_name) : setting_is("ipv6", i->if_name, "forwarding", '0'))
            keep_advertisements(i->if_name);
    if_freenameindex(all);
    return router ? 0 : file_put("/proc/sys/net/ipv6/conf/all/forwarding", "1", err);
}

int forwarding_enable(uint8_t family, bool plugins, struct err *err)
{
    return family == 6 ? enable_ipv6(plugins, err) : enable_ipv4(plugins, err);
}
