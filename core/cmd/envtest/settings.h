/* The flags of the program kube-apiserver, with the files that they name. */
#ifndef ENVTEST_SETTINGS_H
#define ENVTEST_SETTINGS_H

#include "cmd/envtest/flags.h"
#include "controlplane/api/envtest.h"
#include "lib/ipc/cluster_net.h"
#include "lib/port/tls.h"

extern const struct flag envtest_server_flags[];

struct envtest_settings {
    struct net_addr listen, etcd;
    struct net_addr advertised; /* family 0: the host's own */
    struct tls_config tls;
    struct cluster_net cluster;
    bool dual_stack;
    struct api_envtest api;
    const struct json *api_settings; /* as `api` of keelson.yaml */
    const struct json *audit_policy; /* NULL: no audit log */
    int audit_fd;
};

/* For the life of the process: what it allocates and opens is never released, also on failure.
 * -E_INVALID and the errors of files name the flag. */
int envtest_settings_read(struct arena *a, const struct json *flags, struct envtest_settings *s,
                          struct err *err) MUST_CHECK;

#endif
