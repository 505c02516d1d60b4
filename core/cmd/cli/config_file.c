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
#include "machine/config/config_report.h"

enum { MISTAKES_ARENA_BYTES = 64 * CONFIG_FILE_MOST };

int config_file_read(struct arena *a, const char *path, struct str *ret_text, struct err *err)
{
    struct str text;
    const int rc = input_read(a, path, CONFIG_FILE_MOST - 1, &text, err);
    if (rc < 0 || !text.n)
        return rc < 0 ? rc : err_set(err, E_INVALID, "%s is empty", path);
    *ret_text = text;
    return 0;
}

static void add_mistake(struct arena *a, struct json *mistakes, const char *message)
{
    json_set_key(a, mistakes, str_of(message ? message : "out of memory"), json_new(a, JSON_NULL));
}

static bool is_endpoint(const struct json *value, struct str *ret_host)
{
    struct str rest = json_str(value);
    struct net_addr addr;
    return !rest.n || net_addr_parse(rest, true, &addr) == 0 || !str_split(&rest, ':', ret_host) ||
           config_host_name_ok(*ret_host);
}

/* Nodes do not check this: one that runs with such a mistake must still start after an upgrade. */
static void check_endpoints(struct arena *a, const char *name, const struct json *keys,
                            struct json *mistakes)
{
    static const char *const paths[] = {"endpoint", "join.endpoints", "store.peers", NULL};
    for (const char *const *path = paths; *path; path++) {
        const struct json *value = json_path(keys, *path);
        const bool list = json_is(value, JSON_ARRAY);
        struct str host = {0};
        for (const struct json *e = list ? json_first(value) : value; e; e = list ? e->next : NULL)
            if (!is_endpoint(e, &host))
                add_mistake(a, mistakes,
                            arena_printf(
                                a, "%s: %s: '" STR_FMT "' is neither an IP address nor a host name",
                                name, *path, STR_ARG(host)));
    }
}

/* Returns an object whose keys are the messages. Check a->failed. */
static struct json *find_mistakes(struct arena *a, const char *name, struct str text)
{
    struct json *mistakes = json_new(a, JSON_OBJECT), *keys = NULL;
    struct config *config = arena_alloc(a, sizeof *config);
    struct health_fault fault;
    struct err err = {0};
    if (!config)
        return NULL;
    const int rc = config_read_mistakes(a, name, text, config, mistakes, &keys, &err);
    if (rc < 0) {
        input_explain_yaml(text, &err);
        add_mistake(a, mistakes, err.text);
    }
    if (rc > 0 && config_mtu_too_small(keys, &config->cluster))
        add_mistake(a, mistakes, arena_printf(a, "%s: network: " CONFIG_MTU_EXPECTED, name));
    mem_wipe(config, sizeof *config);
    while (health_settings_take_fault(keys, &(struct health_capacity){0}, &fault))
        add_mistake(a, mistakes,
                    arena_printf(a, "%s: %s: %s", name, fault.key, fault.problem.text));
    check_endpoints(a, name, keys, mistakes);
    return mistakes;
}

int config_file_check(const char *name, struct str text, struct err *err)
{
    CLEANUP_ARENA struct arena a = {0};
    arena_init(&a, MISTAKES_ARENA_BYTES);
    const struct json *mistakes = find_mistakes(&a, name, text), *first = json_first(mistakes);
    if (first && first->next)
        return err_set(err, E_INVALID, "%s; and %u more, which keelson config validate lists",
                       first->key.p, json_count(mistakes) - 1);
    if (first)
        return err_set(err, E_INVALID, "%s", first->key.p);
    return a.failed ? err_set(err, E_NOMEM, "out of memory") : 0;
}

static int refuse_object(const char *name, const struct json *keys, struct err *err)
{
    if (!json_get(keys, "apiVersion"))
        return 0;
    if (str_starts(json_path_str(keys, "apiVersion"), STR("kind.x-k8s.io/")))
        return err_set(err, E_INVALID,
                       "%s is a configuration of kind, not a keelson.yaml; docs/start/kind.md has "
                       "the equivalents of its keys",
                       name);
    return err_set(err, E_INVALID,
                   "%s is a Kubernetes object or a kubeconfig, not a keelson.yaml; validate an "
                   "object with kubectl apply --dry-run=server",
                   name);
}

static struct json *parse_leniently(struct arena *a, struct str text)
{
    struct json *keys;
    return config_parse_yaml(a, text, &keys, NULL, NULL) == 0 ? keys : NULL;
}

int config_file_parse(struct arena *a, const char *name, struct str text, struct json **ret_keys,
                      struct err *err)
{
    struct json *keys = parse_leniently(a, text);
    const int rc = refuse_object(name, keys, err) ?: config_file_check(name, text, err);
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

/* items: gets the file's item; NULL without --output. False if the file has mistakes. */
static bool validate(struct arena *lasting, const char *path, struct json *items)
{
    CLEANUP_ARENA struct arena a = {0};
    struct str text = {0};
    struct err err = {0};
    arena_init(&a, MISTAKES_ARENA_BYTES);
    const int rc = config_file_read(&a, path, &text, &err);
    const struct json *keys = rc == 0 ? parse_leniently(&a, text) : NULL;
    struct json *mistakes = json_new(&a, JSON_OBJECT);
    if (rc < 0 || refuse_object(path, keys, &err) < 0)
        add_mistake(&a, mistakes, err.text);
    else
        mistakes = find_mistakes(&a, path, text);
    const bool valid = !json_count(mistakes) && !a.failed;
    struct json *item = json_append(lasting, items, json_new(lasting, JSON_OBJECT));
    json_set_cstr(lasting, item, "file", path);
    json_set_bool(lasting, item, "valid", valid);
    struct json *messages = json_array_at(lasting, item, "mistakes");
    for (const struct json *m = json_first(mistakes); m; m = m->next)
        if (items)
            json_append(lasting, messages, json_new_str(lasting, m->key));
        else
            terminal_line(stderr, "keelson: %s", m->key.p);
    if (a.failed)
        terminal_line(stderr, "keelson: %s: out of memory", path);
    if (valid && !items)
        terminal_line(stdout, "%s is valid: a new machine with it %s%s.", path, installation(keys),
                      purpose(keys));
    return valid;
}

int config_validate_main(const struct args *a)
{
    const char *format = a->flags[FLAG_OUTPUT];
    struct json *items = format ? json_new(a->arena, JSON_ARRAY) : NULL;
    struct err err = {0};
    bool valid = true;
    for (const char **file = a->words; *file; file++)
        valid &= validate(a->arena, *file, items);
    return terminal_exit_status(format ? terminal_print_items(format, a->arena, items, &err) : 0,
                                &err) ||
           !valid;
}

static int print_keys(struct arena *a, const char *format, struct buf *text, struct err *err)
{
    struct json *items = json_new(a, JSON_ARRAY);
    for (const struct config_key *k = config_keys; k->path; k++) {
        if (!k->description)
            continue;
        struct json *item = json_append(a, items, json_new(a, JSON_OBJECT));
        buf_clear(text);
        config_former_path(k, text);
        json_set_cstr(a, item, "key", k->path);
        json_set_cstr(a, item, "description", k->description);
        json_set_cstr(a, item, "default", k->preset ?: k->default_text ?: "");
        json_set_cstr(a, item, "formerly", str_is(buf_str(text), k->path) ? "" : buf_cstr(text));
    }
    return terminal_print_items(format, a, items, err);
}

int config_keys_main(const struct args *a)
{
    CLEANUP_BUF struct buf text;
    struct err err = {0};
    buf_init(&text, CONFIG_FILE_MOST);
    if (a->flags[FLAG_OUTPUT])
        return terminal_exit_status(print_keys(a->arena, a->flags[FLAG_OUTPUT], &text, &err), &err);
    config_describe_keys(&text);
    printf("%s", buf_cstr(&text));
    return terminal_exit_status(text.failed ? err_set(&err, E_NOMEM, "out of memory") : 0, &err);
}
