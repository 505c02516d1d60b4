/*
 * Messages between roles that start them and set them up: what init takes from a confined child, what
 * a role takes from init, what the runtime takes from the roles that read strangers' images, the
 * store's keys between control and keys.
 */
#include <sys/mman.h>
#include <unistd.h>

#include "lib/base/assert.h"
#include "machine/config/config.h"
#include "node/image_store/images_int.h"
#include "controlplane/keys/keys_msg.h"
#include "controlplane/keys/wrap_keys.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* With "{}" as the image's configuration. */
static void check_plan(struct imsg_in *m)
{
    struct image_plan *plan;
    struct err err = {0};
    m->fds[0] = memfd_create("configuration", MFD_CLOEXEC);
    m->fd_count = 1;
    ASSERT(write(m->fds[0], "{}", 2) == 2);
    if (image_plan_take(m, &plan, &err) < 0) {
        ASSERT(err.code);
    } else {
        ASSERT(plan->size_bytes >= 0 && plan->layer_count <= LIMIT_IMAGE_LAYERS);
        image_plan_free(plan);
    }
    imsg_close_fds(m);
}

static void check_store_keys(const struct imsg_in *m)
{
    static struct seal_keys keys;
    struct str packed;
    for (int secrets = 0; secrets < 2 && imsg_get(m, KEYS_TAG_MESSAGE, &packed); secrets++)
        if (store_keys_unpack(packed, secrets, &keys) == 0)
            ASSERT(keys.count <= SEAL_KEYS_MAX && (!keys.count || keys.keys[0].wrapped_size <= SEAL_WRAPPED_MAX));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static struct config c;
    static struct role_start start; /* both too large for the stack */
    static struct machine_net net;
    struct imsg_in m = {0};
    if (imsg_parse(&m, data, size) < 0)
        return 0;
    if (config_get(&m, &c) == 0)
        ASSERT(strlen(c.name) < sizeof c.name && !c.ca_pem[0]);
    if (start_msg_get(&m, &start) == 0)
        ASSERT(strlen(start.node_name) < sizeof start.node_name && strlen(start.data_dir) < sizeof start.data_dir &&
               start.net.addr_count <= MACHINE_MAX_ADDRS && start.join.role <= JOIN_CONTROL_PLANE);
    if (machine_net_get(&m, &net) == 0)
        ASSERT(net.addr_count <= MACHINE_MAX_ADDRS && net.resolver_count <= MACHINE_MAX_RESOLVERS);
    check_store_keys(&m);
    check_plan(&m);
    return 0;
}
