/*
 * The privileged part of kubelet plugin support: opens sockets and files and runs credential
 * providers, without parsing their output.
 *
 *   DATA/kubelet/{device-plugins,plugins,plugins_registry,pod-resources,pods}
 *   RUN/cri.sock
 *
 * These directories are also mounted below RUNTIME_KUBELET_DIR, where vendors' manifests look,
 * unless another kubelet has files there. Sockets of that one are never touched. Volumes are
 * mounted in `plugins` and `pods`, in only one of the two places, and propagate from there. The
 * mounts of an earlier data directory are replaced, unless a CSI or NFS volume is mounted there.
 */
#ifndef DRIVERS_PLUGIN_PLUGIN_HOST_H
#define DRIVERS_PLUGIN_PLUGIN_HOST_H

#include "lib/codec/json.h"
#include "lib/loop/loop.h"
#include "lib/port/runtime.h"

enum { PLUGIN_HOST_PATH = 1024 };

struct plugin_host {
    struct loop *loop;
    char dir[PLUGIN_HOST_PATH], run_dir[PLUGIN_HOST_PATH];
    const struct json *settings;
    const char *plugins_parent, *pods_parent; /* RUNTIME_KUBELET_DIR, or else dir */
    size_t mounted_count;                     /* directories mounted below RUNTIME_KUBELET_DIR */
};

/* Before any pod starts. What fails is logged. settings: keelson.yaml, checked; kept. */
void plugin_host_init(struct plugin_host *h, struct loop *loop, const char *data_dir,
                      const char *run_dir, const struct json *settings);
/* Fails if the path is in one of these directories and its mount has since been removed: the node
 * would not see what a plugin creates there. */
int plugin_host_check_path(const struct plugin_host *h, const char *path,
                           struct err *err) MUST_CHECK;
/* plugin_open of lib/port/runtime.h. */
void plugin_host_open(const struct plugin_host *h, enum runtime_plugin_file what, const char *name,
                      struct str input, runtime_streams_fn *done, void *ctx);

/* provider.c. done runs from the loop, unless this fails. */
int provider_run(const struct plugin_host *h, const char *name, struct str input,
                 runtime_streams_fn *done, void *ctx, struct err *err) MUST_CHECK;

#endif
