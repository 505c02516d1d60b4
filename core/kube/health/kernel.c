/* See kernel.h. */
#include "kube/health/kernel.h"

#include "lib/codec/condition.h"
#include "lib/codec/time.h"

#define MAX_AGE_MS (183 * 24 * 3600 * 1000LL)

/* `uname -v` of Debian's kernels ends with the date of the package. Empty if there is none. */
static struct str find_date(struct str version)
{
    const size_t n = strlen("(2026-12-30)");
    if (version.n < n || version.p[version.n - n] != '(' || version.p[version.n - 1] != ')')
        return STR("");
    return str_make(version.p + version.n - n + 1, n - 2);
}

void health_kernel_check(struct health_report *r, const struct json *node,
                         const struct json *machine)
{
    const struct str release = json_path_str(machine, "kernel.release");
    const struct str date = find_date(json_path_str(machine, "kernel.version"));
    /* After a rollback, release 0.4.0 leaves the other release's kernel in the status. */
    if (!json_path_bool(machine, "appliance", false) || !date.n ||
        !str_eq(release, json_path_str(node, "status.nodeInfo.kernelVersion")))
        return;
    /* The heartbeat is by the node's own clock, the only one that is known to be right. */
    if (!json_path_bool(machine, "clock.synchronized", false))
        return;
    const int64_t now_ms =
        time_text_ms(json_path_str(condition_find(node, "Ready"), "lastHeartbeatTime"), 0);
    const char *midnight = arena_printf(r->arena, STR_FMT "T00:00:00Z", STR_ARG(date));
    if (!midnight || now_ms - time_text_ms(str_of(midnight), now_ms) <= MAX_AGE_MS)
        return;
    health_report_add(r, (struct health_finding){{"v1", "Node", node}, false, "Old kernel", NULL},
                      "%s runs Linux " STR_FMT " of " STR_FMT
                      ", which is older than six months and lacks security fixes: upgrade to a "
                      "newer release, or build one with `make refresh-release`",
                      json_path_cstr(node, "metadata.name"), STR_ARG(release), STR_ARG(date));
}
