/* See configuration.h. */
#include "machine/init/operations/configuration.h"

#include <unistd.h>

#include "kernel-glue/abi/subprocess.h"
#include "lib/base/log.h"
#include "lib/codec/ascii.h"
#include "lib/port/file.h"
#include "lib/port/machine_layout.h"
#include "machine/config/config_capacity.h"
#include "machine/config/config_kernel.h"
#include "machine/config/config_manifests.h"
#include "machine/config/config_mtu.h"
#include "machine/config/config_public.h"
#include "machine/init/operations/encryption.h"
#include "machine/init/operations/kernel_arguments.h"
#include "machine/init/setup/disk_settings.h"
#include "machine/init/setup/setup_int.h"
#include "machine/init/setup/setup_layers.h"
#include "machine/init/supervisor_configuration.h"

enum { TRIAL_MIN_S = 10, TRIAL_MAX_S = 3600 };

static int resolve_running(struct operation_call *call, struct config_sources *ret_sources,
                           struct config_resolved *ret_resolved, struct err *err)
{
    int rc = setup_confine_parser(err);
    if (rc == 0)
        rc = config_sources_read(call->arena, call->input_fd, ret_sources, err);
    return rc < 0 ? rc : config_sources_resolve(call->arena, ret_sources, ret_resolved, err);
}

int operation_configuration_status(struct operation_call *call, struct err *err)
{
    const int rc = kernel_arguments_describe(call, err);
    return rc < 0 ? rc : operation_configuration_status_confined(call, err);
}

int operation_configuration_status_confined(struct operation_call *call, struct err *err)
{
    struct arena *a = call->arena;
    struct config_sources sources;
    struct config_resolved running;
    int rc = resolve_running(call, &sources, &running, err);
    if (rc < 0)
        return rc;
    struct json *layers = json_clone(a, json_get(running.document, "layers"));
    for (struct json *layer = json_first(layers); layer; layer = layer->next)
        json_remove(layer, "config");
    if (json_count(layers))
        json_set(a, call->result, "sources", layers);
    /* It differs from every revision, so the controller replaces the stored layers. */
    json_set_cstr(a, call->result, "revision",
                  sources.state == CONFIG_STORED_UNUSABLE
                      ? "unusable"
                      : json_path_cstr(running.document, "revision"));
    json_set(a, call->result, "effective", config_merge_effective(&running.merge));
    json_set_str(a, call->result, "file", config_public_text(a, running.file));
    json_set_bool(a, call->result, "trial",
                  sources.state == CONFIG_TRIAL || sources.state == CONFIG_TRIAL_ADDRESSING);
    json_set_bool(a, call->result, "addressing", sources.state == CONFIG_TRIAL_ADDRESSING);
    json_set_bool(a, call->result, "checksPods", sources.checks_pods);
    json_set_str(a, call->result, "problem", sources.problem);
    json_set_str(a, call->result, "problemReason", sources.problem_reason);
    if (sources.needs_confirmation)
        json_set(a, call->result, "newFirewall",
                 json_clone(a, json_get(running.merge.tree, "firewall")));
    return 0;
}

int operation_manifests(struct operation_call *call, struct err *err)
{
    struct config_sources sources;
    struct config_resolved running;
    struct json *manifests = NULL;
    const int rc = resolve_running(call, &sources, &running, err);
    if (rc < 0)
        return rc;
    struct config_value list = {.json = json_get(running.merge.tree, "manifests")};
    const char *expected = config_manifests_parse(&list, call->arena, &manifests);
    if (expected)
        return err_set(err, E_INVALID, "expected %s", expected);
    json_set(call->arena, call->result, "manifests", manifests);
    return 0;
}

/* Before the process gives up its rights. */
static int measure(const char *data_dir, struct machine_usage *usage, struct config_transition *t,
                   struct err *err)
{
    struct machine_memory memory;
    int fd, rc = file_open_dir(FILE_HERE, data_dir, &fd, err);
    if (rc < 0)
        return rc;
    rc = machine_usage_read(fd, usage);
    close(fd);
    if (rc < 0)
        return err_set(err, -rc, "cannot read the node's capacity: %s", err_text(rc));
    machine_memory_read(&memory);
    t->usage = usage;
    t->capacity = health_capacity_of_machine(usage, sysconf(_SC_NPROCESSORS_ONLN));
    t->huge_bytes = memory.huge_bytes[MEMORY_HUGE_2M] + memory.huge_bytes[MEMORY_HUGE_1G];
    return 0;
}

int operation_configuration_try(struct operation_call *call, struct err *err)
{
    struct machine_usage usage;
    struct config_transition measured = {0};
    const struct cluster_net cluster = cluster_net_stored(call->data_dir);
    int rc = measure(call->data_dir, &usage, &measured, err);
    return rc < 0 ? rc : operation_configuration_try_confined(call, &measured, &cluster, err);
}

static bool layers_set_arguments(const struct config_resolved *r)
{
    for (const struct json *l = json_first(json_get(r->document, "layers")); l; l = l->next)
        if (json_path(l, "config.kernel.arguments"))
            return true;
    return false;
}

/* Arguments in keelson.yaml that have failed hold up no other change. */
static bool needs_reboot(struct operation_call *call, const struct config_resolved *running,
                         const struct config_resolved *next)
{
    const char *old = config_kernel_arguments(call->arena, running->merge.tree);
    const char *new = config_kernel_arguments(call->arena, next->merge.tree);
    if (!call->appliance || cstr_eq(new, json_path_cstr(call->arguments, "kernelArguments")) ||
        (cstr_eq(old, new) && !layers_set_arguments(next)))
        return false;
    json_set_cstr(call->arena, call->result, "kernelArguments", new);
    imsg_put_u64(call->to_supervisor, TAG_CONFIG_TRIAL_S, 0);
    return true;
}

int operation_configuration_try_confined(struct operation_call *call,
                                         const struct config_transition *measured,
                                         const struct cluster_net *cluster, struct err *err)
{
    struct arena *a = call->arena;
    CLEANUP_BUF struct buf text;
    struct config_sources sources;
    struct config_resolved running, next;
    int64_t trial_s = json_path_i64(call->arguments, "trialSeconds", 0);
    buf_init(&text, CONFIG_LAYERS_MAX_BYTES);
    if (trial_s < TRIAL_MIN_S || trial_s > TRIAL_MAX_S)
        return err_set(err, E_INVALID, "trialSeconds must be between %d and %d", TRIAL_MIN_S,
                       TRIAL_MAX_S);
    int rc = resolve_running(call, &sources, &running, err);
    if (rc < 0)
        return rc;
    struct json *document = json_new(a, JSON_OBJECT);
    json_set_str(a, document, "revision", json_path_str(call->arguments, "revision"));
    json_set(a, document, "layers", json_clone(a, json_get(call->arguments, "layers")));
    json_write(&text, document);
    if (text.failed)
        return err_set(err, E_TOO_LARGE, "the node's NodeConfigurations exceed 1 MiB together");
    sources.layers = buf_str(&text);
    if ((rc = config_sources_resolve(a, &sources, &next, err)) < 0)
        return rc;
    struct config_transition transition = *measured;
    transition.merged = &next.merge;
    transition.old_layers = json_get(running.document, "layers");
    transition.new_layers = json_get(next.document, "layers");
    transition.old_tree = running.merge.tree;
    if ((rc = config_capacity_check(&transition, err)) < 0)
        return rc;
    if (config_mtu_too_small(next.merge.tree, cluster) &&
        !config_mtu_too_small(running.merge.tree, cluster))
        return err_set(err, E_INVALID, "network: " CONFIG_MTU_EXPECTED);
    if (needs_reboot(call, &running, &next))
        return 0;
    struct config_change change = config_compare(a, running.merge.tree, next.merge.tree);
    sources.problem = sources.problem_reason = STR("");
    sources.checks_pods = json_path_bool(call->arguments, "checksPods", false);
    const struct json *firewall = json_get(next.merge.tree, "firewall");
    sources.needs_confirmation = !json_absent(firewall) &&
                                 !json_equal(firewall, json_get(running.merge.tree, "firewall")) &&
                                 !json_path_bool(call->arguments, "firewallConfirmed", false);
    sources.state = change.addressing ? CONFIG_TRIAL_ADDRESSING : CONFIG_TRIAL;
    imsg_put_u64(call->to_supervisor, TAG_CONFIG_RESTARTS, change.restarts);
    imsg_put_u64(call->to_supervisor, TAG_CONFIG_TRIAL_S, (uint64_t)trial_s);
    return setup_put_configuration(call->to_supervisor, &sources, next.config, err);
}

int operation_configuration_check(struct operation_call *call, struct err *err)
{
    char failure[CONFIGURATION_FAILURE_BYTES];
    (void)err;
    ascii_copy(failure, sizeof failure, json_path_str(call->arguments, "failure"));
    imsg_put_cstr(call->to_supervisor, TAG_CONFIG_PROBLEM, failure);
    imsg_put(call->to_supervisor, TAG_CONFIG_REASON, json_path_str(call->arguments, "reason"));
    return 0;
}

/* What the file held before is overwritten. Without layers it is then removed, which only saves
 * time at boot, so that need not be durable. */
static int store_layers(struct operation_call *call, struct str text, bool empty, struct err *err)
{
    const char *path = arena_printf(call->arena, "%s/" CONFIG_STORED_FILE, call->data_dir);
    if (!path)
        return err_set(err, E_NOMEM, "out of memory");
    if (empty && !file_exists(FILE_HERE, path))
        return 0;
    int rc = setup_write_stored(call->arena, call->data_dir, CONFIG_STORED_NAME, text, err);
    if (rc == 0 && empty && file_remove(FILE_HERE, path) < 0)
        log_warn("cannot remove %s, which holds no layers", path);
    return rc;
}

int operation_configuration_confirm(struct operation_call *call, struct err *err)
{
    struct config_sources sources;
    struct json *document;
    int rc = config_sources_read(call->arena, call->input_fd, &sources, err);
    if (rc < 0)
        return rc;
    if (json_parse(call->arena, sources.layers, NULL, &document, NULL) < 0)
        return err_set(err, E_NOMEM, "out of memory");
    sources.state = CONFIG_CONFIRMED;
    sources.needs_confirmation = false;
    if ((rc = setup_put_sources(call->to_supervisor, &sources, err)) < 0 ||
        (rc = kernel_arguments_confirm(call, err)) < 0)
        return rc;
    rc = store_layers(call, sources.layers, !json_count(json_get(document, "layers")), err);
    if (rc < 0)
        return err_wrap(err, rc, "cannot store the configuration");
    if (call->key_fd >= 0)
        disk_settings_apply(call->data_dir, &sources, STR(""), call->key_fd);
    if (call->appliance)
        (void)!file_remove(FILE_HERE, KUBECONFIG_IS_NEW_FILE);
    return 0;
}

struct validation {
    const struct operation_call *call;
    const struct config_sources *sources;
};

static int validate_in_child(const void *ctx, void *result)
{
    const struct validation *v = ctx;
    struct err *verdict = result;
    struct config_resolved resolved;
    setup_forget_key(v->call->key_fd);
    if (setup_confine_parser(verdict) == 0 &&
        config_sources_resolve(v->call->arena, v->sources, &resolved, verdict) == 0) {
        verdict->code = 0;
        if (!v->call->appliance && resolved.config->install[0])
            err_set(verdict, E_INVALID, CONFIG_INSTALL_ON_HOST);
    }
    return 0;
}

/* In a child without rights, since this process still needs its own. */
static int validate(const struct operation_call *call, const struct config_sources *sources,
                    struct err *err)
{
    const struct validation v = {call, sources};
    const struct subprocess_function parser = {
        .name = "the parser", .fn = validate_in_child, .ctx = &v};
    struct err verdict;
    if (subprocess_call(&parser, &verdict, sizeof verdict, err) != 0)
        return err_wrap(err, -E_IO, "cannot validate keelson.yaml");
    return verdict.code ? err_set(err, E_INVALID, "%.500s", verdict.text) : 0;
}

static int write_file(struct operation_call *call, const struct config_sources *sources,
                      struct err *err)
{
    if (call->appliance)
        return setup_esp_put_config(sources->file, err);
    struct str path = arena_str(call->arena, sources->path);
    return path.p ? file_replace_secret(FILE_HERE, path.p, sources->file, 0600, err)
                  : err_set(err, E_NOMEM, "out of memory");
}

int operation_configuration_replace(struct operation_call *call, struct err *err)
{
    const struct json *file = json_get(call->arguments, "file");
    bool drop = json_path_bool(call->arguments, "dropStored", false);
    bool dry_run = json_path_bool(call->arguments, "dryRun", false);
    struct config_sources sources;
    if (file ? !json_str(file).n : !drop)
        return err_set(err, E_INVALID, "give a keelson.yaml, or drop the stored configuration");
    if (json_str(file).n >= CONFIG_FILE_MOST)
        return err_set(err, E_TOO_LARGE, "keelson.yaml is larger than 768 KiB");
    int rc = config_sources_read(call->arena, call->input_fd, &sources, err);
    if (rc < 0)
        return rc;
    if (file && !call->appliance && !sources.path.n)
        return err_set(err, E_UNSUPPORTED, "this node was started without --config");
    sources.file = file ? json_str(file) : sources.file;
    sources.layers = STR("");
    if (!drop)
        rc = setup_read_stored(call->arena, call->data_dir, CONFIG_STORED_NAME, &sources.layers,
                               err);
    if (rc < 0 || (rc = validate(call, &sources, err)) < 0)
        return rc;
    json_set_bool(call->arena, call->result, "restart", !dry_run);
    if (dry_run)
        return 0;
    /* First, because the old file is valid without the layers, but the new one may not be with. */
    if (drop && (rc = store_layers(call, STR("{\"layers\":[]}"), true, err)) < 0)
        return rc;
    imsg_put_u64(call->to_supervisor, TAG_CONFIG_RESTARTS, UINT32_MAX);
    return file ? write_file(call, &sources, err) : 0;
}
