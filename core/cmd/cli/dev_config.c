/* The keelson.yaml of a development cluster's nodes. See dev.h. */
#include "cmd/cli/config_file.h"
#include "cmd/cli/dev.h"
#include "lib/ipc/cluster_net.h"
#include "lib/port/net_prefix.h"
#include "machine/config/config.h"

#define FIRST_NODE_API DEV_NETWORK "11:6443"
#define OWN_CIDR       DEV_NETWORK "0/23"
#define HEADING        "# Each start overwrites this file. Use: keelson dev up --config FILE\n"

static int check_keys(const struct json *keys, struct err *err)
{
    static const char *const own[] = {"name", "endpoint", "join", "network.node_ip", NULL};
    static const char *const cidrs[] = {"cluster.pod_cidr", "cluster.service_cidr", NULL};
    struct net_prefix nodes, given;
    for (const char *const *key = own; *key; key++)
        if (!json_absent(json_path(keys, *key)))
            return err_set(err, E_INVALID, "remove %s, which the cluster sets itself", *key);
    for (const char *const *key = cidrs; *key; key++)
        if (net_prefix_parse(json_path_str(keys, *key), &given) == 0 &&
            net_prefix_parse(STR(OWN_CIDR), &nodes) == 0 && net_prefix_overlaps(&given, &nodes))
            return err_set(err, E_INVALID, "%s overlaps the nodes' network " OWN_CIDR, *key);
    return 0;
}

static int refuse_kind(struct arena *a, const char *path, struct str text, struct err *err)
{
    struct json *keys;
    if (config_parse_yaml(a, text, &keys, NULL, NULL) < 0 ||
        !str_starts(json_path_str(keys, "apiVersion"), STR("kind.x-k8s.io/")))
        return 0;
    return err_set(err, E_INVALID,
                   "%s is for kind; docs/start/kind.md lists the flags and keys in its place",
                   path);
}

int dev_config_read(struct arena *a, const char *path, struct json **ret_keys, struct err *err)
{
    struct str text;
    *ret_keys = json_new(a, JSON_OBJECT);
    if (!path[0])
        return 0;
    const int rc = config_file_read(a, path, &text, err)
                       ?: refuse_kind(a, path, text, err)
                       ?: config_file_parse(a, path, text, ret_keys, err)
                       ?: check_keys(*ret_keys, err);
    return rc < 0 ? err_wrap(err, rc, "--config") : 0;
}

int dev_config_inherit(const struct dev_cluster *c, struct json *keys, struct err *err)
{
    const struct json *fixed = json_path(c->settings, "config.cluster");
    struct cluster_fault fault;
    struct cluster_net net;
    struct err why = {0};
    if (cluster_net_read(fixed, &net, &fault) &&
        cluster_net_compare(json_get(keys, "cluster"), &net, &why) < 0)
        return err_set(err, E_CONFLICT, "%s, or first run: keelson dev down %s", why.text, c->name);
    if (fixed)
        json_set(c->arena, keys, "cluster", json_clone(c->arena, fixed));
    else
        json_remove(keys, "cluster");
    return 0;
}

int dev_config_format(struct arena *a, const struct json *keys, const char *token,
                      const char **ret_text, struct err *err)
{
    static const char *const first_only[] = {"ca",      "cluster", "manifests",
                                             "restore", "store",   NULL};
    struct json *all = keys ? json_clone(a, keys) : json_new(a, JSON_OBJECT);
    struct str text;
    if (token) {
        for (const char *const *key = first_only; *key; key++)
            json_remove(all, *key);
        struct json *join = json_object_at(a, all, "join");
        json_append(a, json_array_at(a, join, "endpoints"), json_new_cstr(a, FIRST_NODE_API));
        json_set_cstr(a, join, "token", token);
    } else {
        json_set_cstr(a, all, "endpoint", FIRST_NODE_API);
        if (json_absent(json_path(all, "network.mdns")))
            json_set_path(a, all, "network.mdns", json_new_bool(a, false));
    }
    const int rc = config_file_format(a, all, &text, err);
    if (rc < 0)
        return rc;
    *ret_text = arena_printf(a, HEADING STR_FMT, STR_ARG(text));
    return *ret_text ? 0 : err_set(err, E_NOMEM, "out of memory");
}
