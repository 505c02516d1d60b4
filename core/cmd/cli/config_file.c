/* See config_file.h. Also `keelson config validate` and `keys`. */
#include "cmd/cli/config_file.h"

#include "cmd/cli/args.h"
#include "cmd/cli/commands.h"
#include "cmd/cli/input.h"
#include "cmd/cli/terminal.h"
#include "kube/health/settings.h"
#include "lib/codec/yaml/yaml.h"
#include "machine/config/config.h"
#include "machine/config/config_check.h"
#include "machine/config/config_mtu.h"

int config_file_read(struct arena *a, const char *path, struct str *ret_text, struct err *err)
{
    struct str text;
    const int rc = input_read(a, path, CONFIG_FILE_MOST - 1, &text, err);
    if (rc < 0 || !text.n)
        return rc < 0 ? rc : err_set(err, E_INVALID, "%s is empty", path);
    *ret_text = text;
    return 0;
}

static int check_endpoint(const struct json *value, struct err *err)
{
    struct str rest = json_str(value), host = {0};
    struct net_addr addr;
    if (!rest.n || net_addr_parse(rest, true, &addr) == 0 || !str_split(&rest, ':', &host) ||
        config_host_name_ok(host))
        return 0;
    return err_set(err, E_INVALID, "'" STR_FMT "' is neither an IP address nor a host name",
                   STR_ARG(host));
}

/* Nodes do not check this: one that runs with such a mistake must still start after an upgrade. */
static int check_endpoints(const char *name, const struct json *keys, struct err *err)
{
    static const char *const paths[] = {"endpoint", "join.endpoints", "store.peers", NULL};
    for (const char *const *path = paths; *path; path++) {
        const struct json *value = json_path(keys, *path);
        int rc = check_endpoint(value, err);
        for (const struct json *e = json_first(value); e && rc == 0; e = e->next)
            rc = check_endpoint(e, err);
        if (rc < 0)
            return err_wrap(err, rc, "%s: %s", name, *path);
    }
    return 0;
}

int config_file_check(const char *name, struct str text, struct err *err)
{
    CLEANUP_FREE struct config *config = mem_alloc(sizeof *config);
    CLEANUP_ARENA struct arena a = {0};
    struct json *keys = NULL;
    arena_init(&a, (size_t)32 * CONFIG_FILE_MOST); /* as config_parse */
    if (!config)
        return err_set(err, E_NOMEM, "out of memory");
    int rc = config_read_text(&a, name, text, config, &keys, err);
    if (rc == 0 && config->tolerated.problem.code)
        rc = err_set(err, E_INVALID, "%s", config->tolerated.problem.text);
    const bool small_mtu = rc == 0 && config_mtu_too_small(keys, &config->cluster);
    mem_wipe(config, sizeof *config);
    if (rc < 0)
        input_explain_yaml(text, err);
    if (small_mtu)
        return err_set(err, E_INVALID, "%s: network: " CONFIG_MTU_EXPECTED, name);
    struct health_fault fault;
    if (rc == 0 && health_settings_take_fault(keys, &(struct health_capacity){0}, &fault))
        return err_set(err, E_INVALID, "%s: %s: %s", name, fault.key, fault.problem.text);
    return rc < 0 ? rc : check_endpoints(name, keys, err);
}

int config_file_parse(struct arena *a, const char *name, struct str text, struct json **ret_keys,
                      struct err *err)
{
    struct json *keys = NULL;
    if (config_parse_yaml(a, text, &keys, NULL, NULL) == 0 && json_get(keys, "apiVersion"))
        return err_set(err, E_INVALID,
                       "%s is a Kubernetes object or a kubeconfig, not a keelson.yaml; validate an "
                       "object with kubectl apply --dry-run=server",
                       name);
    const int rc = config_file_check(name, text, err);
    if (rc < 0)
        return rc;
    keys = json_absent(keys) ? json_new(a, JSON_OBJECT) : keys;
    if (a->failed)
        return err_set(err, E_NOMEM, "%s: out of memory", name);
    *ret_keys = keys;
    return 0;
}

int config_file_format(struct arena *a, const struct json *keys, struct str *ret_text,
                       struct err *err)
{
    CLEANUP_BUF struct buf yaml = {0};
    buf_init(&yaml, CONFIG_FILE_MOST - 1);
    yaml_write(&yaml, keys);
    const struct str text = arena_str(a, buf_str(&yaml));
    if (yaml.failed || a->failed)
        return err_set(err, E_TOO_LARGE, "keelson.yaml would exceed %d bytes",
                       CONFIG_FILE_MOST - 1);
    const int rc = config_file_check("the resulting keelson.yaml", text, err);
    if (rc == 0)
        *ret_text = text;
    return rc;
}

static const char *purpose(const struct json *keys)
{
    if (!json_absent(json_get(keys, "join")))
        return str_eq_nocase(json_path_str(keys, "join.role"), STR("control-plane"))
                   ? "joins a cluster as a control plane node"
                   : "joins a cluster as a worker";
    if (!json_absent(json_path(keys, "store.etcd")))
        return "runs a control plane on an external etcd";
    return json_absent(json_get(keys, "restore")) ? "creates a cluster" : "restores a backup";
}

static const char *installation(const struct json *keys)
{
    if (json_absent(json_get(keys, "install")))
        return "";
    return json_path_bool(keys, "install.wipe", false)
               ? "erases install.disk, installs itself there, and then "
               : "installs itself to install.disk, and then ";
}

static int validate(const char *path, struct err *err)
{
    CLEANUP_ARENA struct arena a = {0};
    struct json *keys = NULL;
    struct str text = {0};
    arena_init(&a, CONFIG_FILE_ARENA_BYTES);
    int rc = config_file_read(&a, path, &text, err);
    if (rc == 0 && (rc = config_file_parse(&a, path, text, &keys, err)) == 0)
        terminal_line(stdout, "%s is valid: a new machine with it %s%s.", path, installation(keys),
                      purpose(keys));
    return rc;
}

int config_validate_main(const struct args *a)
{
    int status = 0;
    for (const char **file = a->words; *file; file++) {
        struct err err = {0};
        status |= terminal_exit_status(validate(*file, &err), &err);
    }
    return status;
}

int config_keys_main(const struct args *a)
{
    CLEANUP_BUF struct buf text;
    struct err err = {0};
    (void)a;
    buf_init(&text, CONFIG_FILE_MOST);
    config_describe_keys(&text);
    printf("%s", buf_cstr(&text));
    return terminal_exit_status(text.failed ? err_set(&err, E_NOMEM, "out of memory") : 0, &err);
}
