/*
 * The program kube-apiserver: a front, the API and the store in one process. It has no supervisor,
 * no CA and no key of its own, so it needs no privilege and leaves no child.
 *
 *   bind the port -> ask etcd for its directory -> open the store -> default objects -> serve
 *
 * Connections wait until the last step, so that envtest's first health check passes.
 */
#ifndef ENVTEST_SERVER_H
#define ENVTEST_SERVER_H

#include "cmd/envtest/settings.h"
#include "controlplane/frontend/front_int.h"

struct envtest_server_options {
    struct arena *arena;
    struct loop *loop;
    struct net net;
    int link_fds[2];     /* a non-blocking SOCK_SEQPACKET pair, between the front and the API */
    struct err *failure; /* set when it stops the loop; so may front.failure be */
    /* Locks the store's directory, and sets settings.advertised if no flag has. */
    int (*claim_directory)(void *ctx, const char *path, int fd, struct err *err);
    int (*start_controllers)(void *ctx, struct api *api, struct err *err); /* may be NULL */
    void *ctx;
};

struct envtest_server {
    struct envtest_server_options o;
    struct envtest_settings settings;
    int listen_fd;
    struct url_client *http;
    struct disk_ops unsynced;
    struct store *store;
    struct loop_task bootstrap;
    struct api *api;
    struct front front;
};

/* `s` is zeroed. It serves until the process exits, and nothing is ever released. */
int envtest_server_start(struct envtest_server *s, const struct envtest_server_options *o,
                         const struct json *flags, struct err *err) MUST_CHECK;

#endif
