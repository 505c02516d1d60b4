/* What the real `node` process gets in place of its certificates and its HTTPS client. */
#include <sys/utsname.h>

#include "controlplane/join/api_client.h"
#include "lib/port/probe_image.h"
#include "lib/port/tls.h"
#include "machine/agent/parts.h"
#include "tests/sim/boot/api.h"
#include "tests/sim/boot/process.h"

#pragma GCC diagnostic ignored "-Wunused-parameter"

enum { CERTIFICATES_MS = 100 };

struct api_client {
    struct client *client;
    struct identity identity;
    struct loop_timer timer;
    void (*connected)(void *ctx, struct client *client);
    identity_fn *identified;
    void *ctx;
};

static int start_nothing(struct machine_agent *agent, void **ret_self)
{
    return 0;
}

/* The parts of the machine agent that take no part in a boot. */
const struct machine_part machine_part_hardware = {.start = start_nothing},
                          machine_part_encryption = {.start = start_nothing},
                          machine_part_existing_disks = {.start = start_nothing},
                          machine_part_data_disks = {.start = start_nothing};

static void receive_certificates(void *ctx)
{
    struct api_client *c = ctx;
    if (!machine.serving) {
        loop_timer_set(c->client->loop, &c->timer, CERTIFICATES_MS);
        return;
    }
    c->connected(c->ctx, c->client);
    c->identified(c->ctx, &(struct keys_identity){0});
}

int api_client_new(struct role_env *env, enum keys_profile profile, const char *user_agent,
                   void (*connected)(void *ctx, struct client *client), void *ctx,
                   struct api_client **ret_client, struct err *err)
{
    struct api_client *c = *ret_client = mem_zalloc(sizeof *c);
    *c = (struct api_client){
        .client = api_connect(env->loop), .identity.self = c, .connected = connected, .ctx = ctx};
    loop_timer_init(&c->timer, receive_certificates, c);
    loop_timer_set(env->loop, &c->timer, CERTIFICATES_MS);
    return 0;
}

struct identity *api_client_identity(struct api_client *c)
{
    return &c->identity;
}

struct client *api_client_local(struct api_client *c)
{
    return c->client;
}

int identity_ask(struct identity *identity, enum keys_profile profile, identity_fn *fn, void *ctx)
{
    ((struct api_client *)identity->self)->identified = fn;
    return 0;
}

/* Nothing connects to the kubelet's port. */
int tls_context_new(const struct tls_config *config, struct tls_context **ret_context,
                    struct err *err)
{
    *ret_context = mem_zalloc(1);
    return 0;
}

void tls_context_free(struct tls_context *context)
{
    mem_free(context);
}

/* The fake runtime reads no archive. */
int probe_image_open(int *ret_fd, struct err *err)
{
    *ret_fd = fd_new((struct open_file){0});
    return 0;
}

int uname(struct utsname *name)
{
    *name = (struct utsname){.release = "6.12.0"};
    return 0;
}
