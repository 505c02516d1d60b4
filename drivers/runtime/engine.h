/*
 * The container engine of one node: implements port/runtime.h in the process that is root. Its
 * state is on disk and in the pods' shims, so a new engine on the same directories goes on where
 * the old one ended.
 *
 *   DATA/pods/<uid>/pod.json               what the pod was made from, and the boot it belongs to
 *   DATA/pods/<uid>/files/{hosts,...}      bind-mounted into containers
 *   DATA/pods/<uid>/volumes/<name>/
 *   DATA/pods/<uid>/containers/<id>/       container.json, exit, termination, upper, work
 *   DATA/kubelet/pods/<uid>/               upstream's layout: see drivers/volume/kubelet_dir.h
 *   DATA/volumes/<name>/                   what outlives pods (persistent volumes of this machine)
 *   DATA/seccomp/, DATA/apparmor/          the administrator's profiles
 *   DATA/logs/pods/<log path>
 *   RUN/pods/<uid>/{shim.sock,shim.pid,shm} gone after a reboot
 *   RUN/pods/<uid>/specs/<id>/config.json  in memory
 *
 * A container is CREATED (directory complete), RUNNING (the shim says so) or EXITED (file exit).
 */
#ifndef DRIVERS_RUNTIME_ENGINE_H
#define DRIVERS_RUNTIME_ENGINE_H

#include "lib/base/buf.h"
#include "lib/loop/loop.h"
#include "lib/port/container.h"
#include "lib/port/runtime.h"

/* Where images come from; done functions as in struct runtime_ops. */
struct engine_image_ops {
    /* Directories of the image's unpacked layers, uppermost first, joined by ':'. */
    int (*layers)(void *self, const char *image_id, struct buf *out, struct err *err);
    void (*pull)(void *self, const struct runtime_pull *p, runtime_image_fn *done, void *ctx);
    void (*get)(void *self, const char *image, runtime_image_fn *done, void *ctx);
    void (*list)(void *self, runtime_image_fn *each, runtime_done_fn *done, void *ctx);
    void (*remove)(void *self, const char *id, runtime_done_fn *done, void *ctx);
    void (*load)(void *self, int fd, runtime_image_fn *done, void *ctx); /* takes fd */
    int (*layer_open)(void *self, const char *name, int *ret_fd);
};

struct engine_options {
    struct loop *loop;
    const char *data_dir, *run_dir; /* absolute; made when missing */
    const struct json *settings;    /* keelson.yaml, checked; outlives the engine; or NULL */
    container_decode_fn *decode;
    container_decode_resources_fn *decode_resources;
    container_decode_seccomp_fn *decode_seccomp;
    const struct engine_image_ops *images; /* members may be NULL: -E_UNSUPPORTED */
    void *images_self;
    const struct plugin_host *plugins; /* outlives the engine; NULL: there are none */
    uint64_t host_features; /* those to try and report (port/host_feature.h) */
    bool specs_on_disk; /* an older release may take the pods over: see specs.c */
    bool show_on_host; /* logs in /var/log, and network namespaces in /run/netns */
    struct net_prefix services; /* the IPv4 Service CIDR; family 0: unknown */
    const struct net_addr *api_listen; /* if pods must be admitted to the API (api_access.h); else NULL */
    int api_fd;                        /* its socket, which stays the caller's */
};

struct engine;

/* Finds the pods that are there and connects to their shims. */
int engine_open(const struct engine_options *o, struct engine **ret_engine, struct err *err) MUST_CHECK;
/* Lets go of everything; pods live on. */
/* Ends specs_on_disk. Moves those of running containers to memory, and overwrites all on the disk. */
void engine_keep_specs_in_memory(struct engine *e);
void engine_close(struct engine *e);
/* The engine as port/runtime.h; valid until engine_close. */
struct runtime engine_runtime(struct engine *e);

#endif
