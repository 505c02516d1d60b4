/* See role_main.h. */
#include "cmd/main/role_main.h"

#include <signal.h>
#include <string.h>

#include "cmd/main/control/control.h"
#include "cmd/main/dns_role.h"
#include "cmd/main/front_role.h"
#include "cmd/main/keys_role.h"
#include "cmd/main/lease/lease_role.h"
#include "cmd/main/log_role.h"
#include "cmd/main/mdns_role.h"
#include "cmd/main/node_role.h"
#include "cmd/main/process_metrics.h"
#include "cmd/main/pull_role.h"
#include "cmd/main/role_secrets.h"
#include "cmd/main/runtime_role.h"
#include "cmd/main/tunnel_role.h"
#include "cmd/main/unpack_role.h"
#include "cmd/main/vip_role.h"
#include "controlplane/quarantine/crash_handler.h"
#include "drivers/loop/epoll.h"
#include "drivers/net/socket/socket.h"
#include "drivers/tls/openssl/allocator.h"
#include "kernel-glue/boot/confine.h"
#include "kernel-glue/boot/spawn.h"
#include "lib/base/assert.h"
#include "lib/base/backoff.h"
#include "lib/base/log.h"
#include "lib/base/mem_cache.h"
#include "lib/ipc/role_env.h"
#include "lib/ipc/role_exit.h"
#include "lib/ipc/role_rights.h"
#include "machine/config/config.h"
#include "machine/init/setup/setup.h"
#include "machine/install/page/page.h"
#include "machine/rescue/rescue.h"
#include "node/bgp/speaker.h"
#include "node/ingress/ingress.h"

enum { MAX_FILES = 65536 };

static const struct entry_point {
    /* Supervised roles: sets up and runs env->loop until told to stop; 0 or -E_*. */
    int (*run)(struct role_env *env, struct err *err);
    /* One-shot roles, which have arguments of their own: the exit status. */
    int (*main)(int argc, char **argv);
    bool confines_itself; /* after it has opened a device as root */
} entry_points[ROLE__COUNT] = {
    [ROLE_SETUP] = {.main = setup_main},
    [ROLE_LOG] = {.run = log_role_run, .confines_itself = true},
    [ROLE_KEYS] = {.run = keys_run},
    [ROLE_CONTROL] = {.run = control_run},
    [ROLE_FRONT] = {.run = front_run},
    [ROLE_FRONT2] = {.run = front_run},
    [ROLE_FRONT3] = {.run = front_run},
    [ROLE_FRONT4] = {.run = front_run},
    [ROLE_RUNTIME] = {.run = runtime_role_run},
    [ROLE_NODE] = {.run = node_role_run},
    [ROLE_DNS] = {.run = dns_role_run},
    [ROLE_BGP] = {.run = bgp_speaker_run},
    [ROLE_INGRESS] = {.run = ingress_role_run},
    [ROLE_LEASE] = {.run = lease_role_run},
    [ROLE_TUNNEL] = {.run = tunnel_role_run, .confines_itself = true},
    [ROLE_MDNS] = {.run = mdns_role_run},
    [ROLE_VIP] = {.run = vip_role_run},
    [ROLE_RESCUE] = {.run = rescue_role_run},
    [ROLE_INSTALLER] = {.run = installer_role_run},
    [ROLE_PULL] = {.main = pull_role_main},
    [ROLE_UNPACK] = {.main = unpack_role_main},
};

static int open_env(struct role_env *env, enum role_id id, struct err *err)
{
    struct poll poll;
    int rc = poll_epoll_open(&poll);
    if (rc < 0)
        return err_set(err, -rc, "event loop: %s", err_text(rc));
    rc = role_env_open(env, id, SPAWN_CONTROL_FD, poll, net_socket(), err);
    return rc < 0 ? rc : config_settings(&env->arena, env->start.settings, &env->settings, err);
}

/* Landlock needs the role's directory, which comes with the supervisor's first messages. */
static int open_confined(struct role_env *env, enum role_id id, struct err *err)
{
    const struct confine *rights = entry_points[id].confines_itself ? NULL : role_rights(id);
    int rc = rights ? confine_drop_privileges(rights, err) : 0;
    if (rc == 0)
        rc = open_env(env, id, err);
    return rc < 0 || !rights ? rc : confine_restrict(rights, env->sockets[ROLE_SOCKET_DIR], err);
}

/* Starting, and each burst of work, uses blocks of many sizes that an idle process does not need.
 * They are released at growing intervals, and then regularly. */
struct cached_memory {
    struct loop *loop;
    struct loop_timer timer;
    struct backoff backoff;
};

static void release_cached_memory(void *ctx)
{
    enum { FIRST_MS = 1000, MAX_MS = 16 * 1000 };
    struct cached_memory *m = ctx;
    mem_cache_release();
    loop_timer_set(m->loop, &m->timer, backoff_next_exact(&m->backoff, FIRST_MS, MAX_MS));
}

static int run(enum role_id id)
{
    const struct role *r = role_get(id);
    struct role_env env;
    struct role_secrets secrets;
    struct err err = {0};
    log_init(r->name, 2, LOG_INFO);
    signal(SIGPIPE, SIG_IGN); /* a pipe without a reader is an error of the write */
    if (role_is_front(id) || id == ROLE_INGRESS || id == ROLE_NODE)
        openssl_set_allocator();
    confine_set_limits(r->name, MAX_FILES);
    if (id == ROLE_CONTROL || id == ROLE_NODE)
        process_metrics_open();
    if (id == ROLE_CONTROL)
        crash_handler_install();
    if (id == ROLE_NODE)
        node_role_read_system_uuid();
    int rc = open_confined(&env, id, &err);
    if (rc == 0) {
        struct cached_memory memory = {.loop = env.loop};
        loop_timer_init(&memory.timer, release_cached_memory, &memory);
        release_cached_memory(&memory);
        if ((rc = role_secrets_init(&secrets, &env, &err)) == 0)
            rc = entry_points[id].run(&env, &err);
        loop_timer_cancel(env.loop, &memory.timer);
        if (rc < 0)
            role_env_status(&env, "%s", err.text);
        role_env_close(&env);
    }
    if (rc < 0)
        log_err("%s", err.code ? err.text : err_text(rc));
    return role_exit_status(&env, rc);
}

int role_main(int argc, char **argv)
{
    static const char prefix[] = "keelson: ";
    if (argc < 1 || strncmp(argv[0], prefix, sizeof prefix - 1) != 0)
        return -1;
    enum role_id id = role_find(argv[0] + sizeof prefix - 1);
    if (id == ROLE_NONE)
        return -1;
    if (entry_points[id].main) {
        confine_set_limits(role_get(id)->name, 0);
        return entry_points[id].main(argc, argv);
    }
    ASSERT(role_get(id)->supervised == (entry_points[id].run != NULL));
    return entry_points[id].run ? run(id) : -1;
}
