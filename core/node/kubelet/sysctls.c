/* The sysctl allowlist for pod admission. See admit.h; kubernetes.io, "Using sysctls". */
#include "node/kubelet/admit.h"
#include "node/kubelet/context.h"
#include "node/kubelet/pod.h"

static const char *const of_ipc[] = {"kernel.shm*", "kernel.msg*", "kernel.sem", "fs.mqueue.*",
                                     NULL};
static const char *const safe[] = {"kernel.shm_rmid_forced",
                                   "net.ipv4.ip_local_port_range",
                                   "net.ipv4.ip_local_reserved_ports",
                                   "net.ipv4.ip_unprivileged_port_start",
                                   "net.ipv4.ping_group_range",
                                   "net.ipv4.tcp_syncookies",
                                   "net.ipv4.tcp_keepalive_*",
                                   "net.ipv4.tcp_fin_timeout",
                                   "net.ipv4.tcp_rmem",
                                   "net.ipv4.tcp_wmem",
                                   NULL};

/* Slashes may stand for the dots. */
static bool sysctl_matches(const char *pattern, const char *name)
{
    while (*pattern && (*pattern == *name || (*pattern == '.' && *name == '/')))
        pattern++, name++;
    return *pattern == '*' || (!*pattern && !*name);
}

static bool sysctl_among(const char *const *patterns, const char *name)
{
    while (*patterns && !sysctl_matches(*patterns, name))
        patterns++;
    return *patterns != NULL;
}

static const char *objection(struct step *s, const char *name)
{
    const struct json *unsafe = json_path(s->pod->node->o.settings, "pods.allowed_unsafe_sysctls");
    bool net = sysctl_matches("net.*", name), allowed = !unsafe || sysctl_among(safe, name);
    for (const struct json *j = json_first(unsafe); j; j = j->next)
        allowed |= sysctl_matches(json_cstr(j), name);
    if (!allowed || (!net && !sysctl_among(of_ipc, name)))
        return "not allowlisted";
    if (json_path_bool(s->spec, net ? "hostNetwork" : "hostIPC", false))
        return net ? "not allowed with host net enabled" : "not allowed with host ipc enabled";
    return NULL;
}

int admit_sysctls(struct step *s, struct err *err)
{
    for (const struct json *j = json_first(json_path(s->spec, "securityContext.sysctls")); j;
         j = j->next) {
        const char *name = json_path_cstr(j, "name"), *why = objection(s, name);
        if (why)
            return err_set(err, E_FORBIDDEN, "Pod was rejected: forbidden sysctl: \"%s\" %s", name,
                           why);
    }
    return 0;
}
