/* See bridge_netfilter.h. */
#include "drivers/cni/bridge_netfilter.h"

#include <limits.h>

#include "drivers/boot/tool.h"
#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "lib/port/file.h"

#define CONSEQUENCE "Services and NetworkPolicies fail between pods on a CNI plugin's bridge"

static const char *const sysctls[] = {"/proc/sys/net/bridge/bridge-nf-call-iptables",
                                      "/proc/sys/net/bridge/bridge-nf-call-ip6tables"};

/* Where there is no /sbin/modprobe, the kernel knows which program to run. */
static void load_module(void)
{
    char program[PATH_MAX] = "/sbin/modprobe", named[PATH_MAX];
    struct err err = {0};
    size_t n;
    if (!file_exists(FILE_HERE, program) &&
        file_read(FILE_HERE, "/proc/sys/kernel/modprobe", named, sizeof named, &n, NULL) == 0 &&
        named[0] == '/')
        STR_MUST_COPY(program, sizeof program, str_trim(str_make(named, n)));
    if (tool_run_logged((const char *[]){program, "-b", "br_netfilter", NULL}, &err) != 0)
        log_warn("cannot load br_netfilter: %s", err.text);
}

int bridge_netfilter_enable(bool may_load, struct err *err)
{
    if (may_load && !file_exists(FILE_HERE, sysctls[0]))
        load_module();
    for (size_t i = 0; i < sizeof sysctls / sizeof sysctls[0]; i++) {
        char value[8];
        size_t n;
        if (file_read(FILE_HERE, sysctls[i], value, sizeof value, &n, NULL) < 0)
            return err_set(err, E_NOT_FOUND,
                           "br_netfilter is not loaded, so " CONSEQUENCE
                           "; run `modprobe br_netfilter` on the host");
        if (value[0] != '1' && file_put(sysctls[i], "1", NULL) < 0)
            return err_set(err, E_IO,
                           "%s cannot be set, so " CONSEQUENCE "; set it to 1 on the host",
                           sysctls[i]);
    }
    return 0;
}
