/* See identity.h. Here: which implementation it is, and the one of `keys`. */
#include "controlplane/join/identity.h"

#include "controlplane/join/identity_share.h"
#include "controlplane/join/join.h"
#include "controlplane/join/join_files.h"
#include "controlplane/join/find.h"
#include "lib/port/fd.h"

struct by_keys {
    struct role_env *env;
    struct keys_client *keys;
    int dir_fd; /* where the others are kept; -1: nowhere */
    struct client_server others[CLIENT_SERVERS]; /* API servers of this cluster on other nodes */
    size_t other_count;
};

static int keys_ask(void *self, enum keys_profile profile, identity_fn *fn, void *ctx)
{
    return keys_client_identity(((struct by_keys *)self)->keys, profile, fn, ctx);
}

static size_t keys_servers(void *self, struct client_server ret_servers[CLIENT_SERVERS])
{
    const struct by_keys *k = self;
    size_t count = 1;
    ret_servers[0] = (struct client_server){.addr = k->env->start.api};
    for (size_t i = 0; i < k->other_count; i++)
        join_servers_add(ret_servers, &count, &k->others[i]);
    return count;
}

/* So that a node whose own API is gone finds the others also when it starts again. */
static void keys_learned(void *self, const struct client_server *servers, size_t count)
{
    struct by_keys *k = self;
    k->other_count = count < CLIENT_SERVERS ? count : CLIENT_SERVERS;
    memcpy(k->others, servers, k->other_count * sizeof servers[0]);
    if (k->dir_fd >= 0)
        join_files_write_servers(k->dir_fd, k->others, k->other_count);
}

static void keys_close(void *self)
{
    struct by_keys *k = self;
    keys_client_free(k->keys);
    fd_close(k->dir_fd);
    mem_free(k);
}

static int open_keys(struct role_env *env, struct identity *ret_identity, struct err *err)
{
    static const struct identity_ops ops = {.ask = keys_ask, .servers = keys_servers, .learned = keys_learned,
                                             .close = keys_close};
    struct by_keys *k = mem_zalloc(sizeof *k);
    int rc = k ? keys_client_new(env, &k->keys) : -E_NOMEM;
    if (rc < 0) {
        mem_free(k);
        return err_set(err, -rc, "link to keys: %s", err_text(rc));
    }
    k->env = env;
    k->dir_fd = role_env_socket(env, ROLE_SOCKET_DIR);
    if (k->dir_fd >= 0)
        k->other_count = join_files_read_servers(k->dir_fd, k->others, CLIENT_SERVERS);
    *ret_identity = (struct identity){&ops, k};
    return 0;
}

int identity_open(struct role_env *env, struct identity *ret_identity, struct err *err)
{
    if (env->start.join.role != JOIN_WORKER)
        return open_keys(env, ret_identity, err);
    return env->role == ROLE_NODE ? join_open(env, ret_identity, err) : identity_share_open(env, ret_identity, err);
}

void identity_close(struct identity *i)
{
    if (i->ops)
        i->ops->close(i->self);
    *i = (struct identity){0};
}

int identity_ask(struct identity *i, enum keys_profile profile, identity_fn *fn, void *ctx)
{
    return i->ops->ask(i->self, profile, fn, ctx);
}

size_t identity_servers(struct identity *i, struct client_server ret_servers[CLIENT_SERVERS])
{
    return i->ops->servers(i->self, ret_servers);
}

void identity_learned(struct identity *i, const struct client_server *servers, size_t count)
{
    if (i->ops->learned)
        i->ops->learned(i->self, servers, count);
}

void identity_addresses_changed(struct identity *i)
{
    if (i->ops->addresses_changed)
        i->ops->addresses_changed(i->self);
}

void identity_check_trust(struct identity *i)
{
    if (i->ops->check_trust)
        i->ops->check_trust(i->self);
}
