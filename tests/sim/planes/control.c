/* The role control as it is, but for the disk thread of its store. */
#include "planes.h"
#define store_open simulated_store_open
#include "main/control/control.c"

/* In place of the key table, which would bring most of the node into the simulator. */
static int accept_any(struct arena *a, const struct json *config, bool cluster_wide,
                      const struct cluster_net *cluster, struct configuration_traits *ret_traits,
                      struct configuration_fault *fault)
{
    (void)a, (void)config, (void)cluster_wide, (void)cluster, (void)fault;
    *ret_traits = (struct configuration_traits){0};
    return 0;
}
static int always_fits(struct arena *a, const struct json *before, const struct json *after,
                       const struct json *node, const struct json *status, struct err *err)
{
    (void)a, (void)before, (void)after, (void)node, (void)status, (void)err;
    return 0;
}
static void no_secrets(void (*fn)(void *ctx, const char *path), void *ctx)
{
    (void)fn, (void)ctx;
}

const struct configuration_rules config_rules = {
    .check = accept_any, .each_secret = no_secrets, .check_capacity = always_fits};
