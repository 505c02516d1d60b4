/* Messages between node and runtime: the fields of each input are decoded as every row of
 * lib/ipc/runtime_calls.h. tests/unit/drivers/runtime_msg_test.c writes the corpus. */
#include <stddef.h>
#include <stdint.h>

#include "lib/base/assert.h"
#include "lib/base/field.h"
#include "lib/ipc/runtime_msg.h"

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n);

/* What the drivers rely on. */
static void check(uint16_t type, const union runtime_arguments *a, size_t n)
{
    switch (type) {
    case RUNTIME_MSG_pod_create:
        ASSERT(a->pod_create.pod->uid && a->pod_create.pod->addr_count <= RUNTIME_MAX_ADDRS);
        break;
    case RUNTIME_MSG_container_create:
        ASSERT(a->container_create.container->id && a->container_create.container->log_path);
        break;
    case RUNTIME_MSG_exec:
        ASSERT(a->exec.exec->args);
        break;
    case RUNTIME_MSG_volume_set:
        for (size_t i = 0; i < a->volume_set.volume->file_count; i++)
            ASSERT(strlen(a->volume_set.volume->files[i].path) <= n);
        break;
    case RUNTIME_MSG_image_pull:
        ASSERT(a->image_pull.pull->image);
        break;
    case RUNTIME_MSG_image_done:
        ASSERT(a->image_done.image->names);
        break;
    case RUNTIME_MSG_network_setup:
        ASSERT(a->network_setup.network->pods.bits <= 128);
        break;
    case RUNTIME_MSG_routes_apply:
        for (size_t i = 0; i < a->routes_apply.routes->count; i++) {
            const struct runtime_route *route = &a->routes_apply.routes->at[i];
            ASSERT(route->kind < TUNNEL_KINDS && route->peer.pods[0].bits <= 32);
        }
        break;
    case RUNTIME_MSG_disk_space: {
        const struct disk_space_request *disk = a->disk_space.request;
        ASSERT(disk->directory && field_all_whole(disk->grants) && disk->keep[DISK_BYTES] >= 0);
        break;
    }
    case RUNTIME_MSG_volume_copy: {
        const struct volume_copy_call *copy = a->volume_copy.call;
        ASSERT(copy->action <= VOLUME_COPY_SWEEP && copy->id && copy->sources && copy->clone &&
               copy->pods && copy->directory && copy->kept);
        break;
    }
    case RUNTIME_MSG_policy_apply:
        for (size_t i = 0; i < a->policy_apply.table->count; i++)
            ASSERT(a->policy_apply.table->at[i].kind < POLICY_KINDS);
        break;
    case RUNTIME_MSG_rules_apply:
        for (size_t i = 0; i < a->rules_apply.table->service_count; i++) {
            const struct rules_service *s = &a->rules_apply.table->services[i];
            ASSERT(s->backend_count <= n);
            for (size_t k = 0; k < s->backend_count; k++)
                ASSERT(s->backends[k].family <= 6);
        }
        break;
    }
}

/* Encoding reads every member, so that the sanitizers see a bad pointer or count. */
static void encode(uint16_t type, const union runtime_arguments *a)
{
    struct buf body CLEANUP_BUF;
    struct packed_fds fds;
    buf_init(&body, 16 * 1024 * 1024);
    runtime_msg_encode(type, a, &body, &fds);
    ASSERT(!body.failed && field_all_whole(buf_str(&body)));
}

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n)
{
    struct arena a CLEANUP_ARENA;
    struct imsg_in m = {0};
    arena_init(&a, 16 * 1024 * 1024);
    if (imsg_parse(&m, p, n) < 0)
        return 0;
    for (m.type = 0; m.type <= RUNTIME_MSG__COUNT; m.type++) {
        union runtime_arguments arguments;
        arena_clear(&a);
        m.fd_count = 3; /* only numbers: nothing reads or closes them */
        for (unsigned i = 0; i < m.fd_count; i++)
            m.fds[i] = 1000 + (int)i;
        if (runtime_msg_decode(&a, &m, &arguments) < 0)
            continue;
        check(m.type, &arguments, n);
        encode(m.type, &arguments);
    }
    return 0;
}
