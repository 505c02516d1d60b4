/* See runtime_role.h. */
#include "cmd/main/runtime_role.h"

#include <stdio.h>
#include <unistd.h>

#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "drivers/plugin/plugin_host.h"
#include "drivers/rules/dns_port.h"
#include "drivers/runtime/engine.h"
#include "lib/release/format_gate.h"
#include "node/image_store/images.h"
#include "machine/init/settings_review.h"
#include "lib/ipc/machine_report.h"
#include "lib/ipc/outbound_client.h"
#include "lib/ipc/runtime_serve.h"
#include "node/oci/spec.h"
#include "lib/port/file.h"
#include "lib/port/host_feature.h"
#include "lib/port/secret_file.h"
#include "lib/net/pool_notes.h"

struct runtime_role {
    struct role_env *env;
    struct images *images;
    struct pool_notes pool_notes;
    struct buf outbound; /* settings of the HTTP client, for pulls */
    struct plugin_host plugins;
    struct engine *engine;
    struct runtime_serve *serve;
};

/* ---- images, as the engine sees them ---- */

static int layers(void *self, const char *id, struct buf *out, struct err *err)
{
    return images_root(self, id, out, err);
}

static void pull(void *self, const struct runtime_pull *p, runtime_image_fn *done, void *ctx)
{
    images_pull(self, p, done, ctx);
}

static void get(void *self, const char *image, runtime_image_fn *done, void *ctx)
{
    images_get(self, image, done, ctx);
}

static void list(void *self, runtime_image_fn *each, runtime_done_fn *done, void *ctx)
{
    images_list(self, each, done, ctx);
}

static void drop(void *self, const char *id, runtime_done_fn *done, void *ctx)
{
    images_remove(self, id, done, ctx);
}

static void load(void *self, int fd, runtime_image_fn *done, void *ctx)
{
    images_load(self, fd, done, ctx);
}

static int layer_open(void *self, const char *name, int *ret_fd)
{
    return images_layer_open(self, name, ret_fd);
}

static const struct engine_image_ops image_ops = {layers, pull, get, list, drop, load, layer_open};

/* ---- the role ---- */

static void linked(void *ctx, int fd)
{
    struct runtime_role *r = ctx;
    int rc = runtime_serve_attach(r->serve, fd);
    if (rc < 0) {
        log_err("link to node: %s", err_text(rc));
        close(fd);
    }
}

static int read_outbound(struct runtime_role *r, struct err *err)
{
    struct buf text;
    buf_init(&text, OUTBOUND_SETTINGS_BYTES);
    int rc = outbound_settings(r->env, &text, err);
    buf_done(rc < 0 ? &text : &r->outbound);
    if (rc == 0)
        r->outbound = text;
    return rc;
}

static void addrs_changed(void *ctx)
{
    struct err err = {0};
    if (read_outbound(ctx, &err) < 0)
        log_err("image pulls keep the previous DNS servers: %s", err.text);
}

static void format_raised(void *ctx)
{
    struct runtime_role *r = ctx;
    engine_keep_specs_in_memory(r->engine);
}

/* Pods that were started by 0.1.0 must not wait for the API server to resolve names. That release
 * has one DNS address in all clusters, and the tables of later ones lack nothing. */
static void take_over_dns_port(void)
{
    static const struct net_addr released = {.family = 4, .ip = {10, 96, 0, 10}};
    struct err err = {0};
    if (dns_port_ensure(&released, &err) < 0)
        log_err("%s", err.text);
}

static int start(struct runtime_role *r, struct err *err)
{
    struct role_env *env = r->env;
    char images_dir[START_PATH + 16], run_dir[START_PATH + 16];
    STR_MUST_FORMAT(images_dir, sizeof images_dir, "%s/images", env->start.data_dir);
    if (env->start.appliance)
        snprintf(run_dir, sizeof run_dir, "/run/keelson");
    else /* several may run on one host */
        STR_MUST_FORMAT(run_dir, sizeof run_dir, "%s/run", env->start.data_dir);
    char registries[CONFIG_REGISTRIES + 1] = "[]";
    size_t n;
    int fd = role_env_socket(env, ROLE_SOCKET_REGISTRIES);
    int rc = fd < 0 ? 0 : file_read_fd(fd, registries, sizeof registries, &n, err);
    if (fd >= 0)
        close(fd);
    struct images_options images = {.loop = env->loop, .dir = images_dir, .registries = registries,
                                    .signatures = json_path(env->settings, "images.signatures"),
                                    .outbound = &r->outbound, .pool_notes = &r->pool_notes};
    if (rc < 0 || (rc = read_outbound(r, err)) < 0 || (rc = images_new(&images, &r->images, err)) < 0)
        return rc;
    plugin_host_init(&r->plugins, env->loop, env->start.data_dir, run_dir, env->settings);
    struct engine_options engine = {.loop = env->loop, .data_dir = env->start.data_dir, .run_dir = run_dir,
                                    .decode = oci_spec_decode, .decode_resources = oci_resources_decode,
                                    .decode_seccomp = oci_seccomp_decode,
                                    .images = &image_ops, .images_self = r->images, .plugins = &r->plugins, .show_on_host = true,
                                    .settings = env->settings, .services = env->start.cluster.services,
                                    .host_features = host_features_at_start(env->start.appliance, env->start.with_control),
                                    .specs_on_disk = !format_allows(env->start.stored_format, GATE_SECRET_FILES)};
    engine.api_fd = role_env_socket(env, ROLE_SOCKET_API_FILTER);
    engine.api_listen = engine.api_fd < 0 ? NULL : &env->start.listen;
    rc = engine_open(&engine, &r->engine, err);
    if (rc == 0 && (rc = runtime_serve_new(env->loop, engine_runtime(r->engine), &r->serve)) < 0)
        rc = err_set(err, -rc, "runtime: %s", err_text(rc));
    return rc;
}

int runtime_role_run(struct role_env *env, struct err *err)
{
    struct runtime_role r = {.env = env};
    pool_notes_init(&r.pool_notes, env->loop, machine_report_pools, env);
    settings_review_huge_pages(env);
    take_over_dns_port();
    int rc = start(&r, err);
    if (rc == 0) {
        role_env_on_link(env, ROLE_NODE, linked, &r);
        role_env_on_addrs(env, addrs_changed, &r);
        if (!format_allows(env->start.stored_format, GATE_SECRET_FILES))
            env->format_hook = (struct role_env_hook){format_raised, &r};
        role_env_ready(env);
        rc = role_env_loop(env, err);
    }
    /* Pods live on in their shims; what was being asked is answered by nobody. */
    images_free(r.images);
    pool_notes_done(&r.pool_notes);
    buf_done(&r.outbound);
    engine_close(r.engine);
    runtime_serve_free(r.serve);
    return rc;
}
