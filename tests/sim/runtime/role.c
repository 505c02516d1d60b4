/* Replaces core/cmd/main/runtime_role.c; see fake.h. */
#include "cmd/main/runtime_role.h"
#include "lib/base/assert.h"
#include "lib/ipc/runtime_serve.h"
#include "lib/port/file.h"
#include "tests/sim/runtime/fake.h"
#include "tests/sim/world/guest.h"

struct pod_table *fake_call(enum table_call call, struct table_request request)
{
    return (struct pod_table *)world_call((int)call, &request);
}

void fake_respond(runtime_done_fn *done, void *ctx, int rc)
{
    done(ctx, &(struct runtime_result){rc, rc < 0 ? err_text(rc) : ""});
}

void fake_respond_fd(runtime_streams_fn *done, void *ctx, int fd)
{
    done(ctx, &(struct runtime_result){0, ""},
         &(struct runtime_streams){.in = -1, .out = fd, .error = -1});
}

int fake_file(struct str content)
{
    int fd;
    const int rc = file_memory("response", content, &fd, NULL);
    ASSERT(rc == 0);
    return fd;
}

static void linked(void *ctx, int fd)
{
    const int rc = runtime_serve_attach(ctx, fd);
    ASSERT(rc == 0);
}

int runtime_role_run(struct role_env *env, struct err *err)
{
    static struct fake_runtime r;
    struct runtime_serve *serve;
    r = (struct fake_runtime){.loop = env->loop, .data_dir = env->start.data_dir};
    fake_pods_init(&r);
    fake_storage_init(&r);
    fake_replica_init(&r);
    fake_network_init(&r);
    int rc = runtime_serve_new(env->loop, (struct runtime){&r.ops, &r}, &serve);
    ASSERT(rc == 0);
    role_env_on_link(env, ROLE_NODE, linked, serve);
    role_env_ready(env);
    rc = role_env_loop(env, err);
    runtime_serve_free(serve);
    return rc;
}
