/* See cluster_review.h. */
#include "machine/init/cluster_review.h"

#include "lib/base/log.h"
#include "machine/config/config_cluster.h"
#include "machine/init/machine.h"

static void review_configuration(const struct role_env *env, struct err *problem)
{
    const struct cluster_net *c = &env->start.cluster;
    struct config_value v = {.json = env->settings};
    const char *expected;
    if (cluster_net_compare(json_get(env->settings, "cluster"), c, problem) < 0)
        err_wrap(problem, -E_CONFLICT, "this node keeps the cluster's values, which cannot change");
    else if ((expected = config_cluster_conflict(&v, c)))
        err_set(problem, E_CONFLICT,
                "correct this node's configuration: '" STR_FMT "': expected %s",
                STR_ARG(v.json->key), expected);
}

static void review_subnets(const struct role_env *env, struct err *problem)
{
    const struct cluster_net *c = &env->start.cluster;
    const struct {
        const char *key;
        struct net_prefix cidr;
        bool pods;
    } cidrs[] = {{"pod_cidr", c->pods, true},
                 {"service_cidr", c->services, false},
                 {"pod_cidr_ipv6", cluster_net_pods6(c, env->settings), true},
                 {"service_cidr_ipv6", c->services6, false}};
    const bool cni = json_path_bool(env->settings, "network.cni", false);
    const size_t count = cidrs[2].cidr.addr.family ? 4 : 2;
    char link[CONFIG_INTERFACE], subnet_text[NET_PREFIX_TEXT], cidr_text[NET_PREFIX_TEXT];
    struct net_prefix subnet;
    for (size_t i = 0; i < count && !problem->code; i++) {
        /* A CNI plugin's own interfaces are in the pod CIDR. */
        const struct machine_net *only = cidrs[i].pods && cni ? &env->start.net : NULL;
        if (machine_find_overlap(&cidrs[i].cidr, only, link, &subnet))
            err_set(problem, E_CONFLICT,
                    "the subnet %s of %s overlaps the %s CIDR %s, so hosts there can be "
                    "unreachable, and a node there may not become Ready: move this node to another "
                    "subnet, or create the cluster again with another cluster.%s in keelson.yaml",
                    net_prefix_format(&subnet, subnet_text), link,
                    cidrs[i].pods ? "pod" : "Service", net_prefix_format(&cidrs[i].cidr, cidr_text),
                    cidrs[i].key);
    }
}

void cluster_review_run(struct cluster_review *r, struct role_env *env)
{
    unsigned char buffer[sizeof r->problems];
    struct imsg_out m;
    const char *notice = "";
    if (r->done)
        return;
    r->done = true;
    review_configuration(env, &r->problems[CLUSTER_CONFIGURATION]);
    review_subnets(env, &r->problems[CLUSTER_OVERLAP]);
    for (int i = 0; i < CLUSTER_PROBLEM__COUNT; i++) {
        if (!r->problems[i].code)
            continue;
        log_warn("%s", r->problems[i].text);
        notice = notice[0] ? notice : r->problems[i].text;
    }
    imsg_begin(&m, buffer, sizeof buffer, MSG_CLUSTER_NOTICE, 0);
    imsg_put_cstr(&m, TAG_TEXT, notice);
    role_env_send(env, &m);
}

void cluster_review_report(struct cluster_review *r,
                           void (*warn)(void *ctx, const char *reason, const char *message),
                           void *ctx)
{
    static const char *const reasons[CLUSTER_PROBLEM__COUNT] = {
        [CLUSTER_CONFIGURATION] = "ClusterConfigurationMismatch",
        [CLUSTER_OVERLAP] = "ClusterCIDROverlap",
    };
    for (int i = 0; i < CLUSTER_PROBLEM__COUNT; i++) {
        if (r->problems[i].code)
            warn(ctx, reasons[i], r->problems[i].text);
        err_clear(&r->problems[i]);
    }
}
