/* See init_config.h. */
#include "base/log.h"
#include "config/config.h"
#include "init/init_int.h"
#include "init/machine.h"

enum { CONFIG_AGAIN_MS = 5000 };

static void bind_etcd(struct init *i, const struct net_addr *at)
{
    struct err err = {0};
    int fd;
    if (machine_bind(at, true, &fd, &err) < 0)
        log_err("%s", err.text);
    else
        supervisor_give_socket(&i->sup, ROLE_SOCKET_ETCD, fd);
}

/* Nothing starts: with defaults a machine that was told to join would found a cluster of its own.
 */
static void config_wrong(struct init *i, const char *message)
{
    if (!cstr_eq(i->console.notices[NOTICE_CONFIG], message)) {
        log_err("%s", message);
        console_notice(&i->console, NOTICE_CONFIG, message);
        console_error(&i->console,
                      "nothing starts until keelson.yaml is corrected; it is read again every 5 s");
    }
    loop_timer_set(i->loop, &i->config.retry, CONFIG_AGAIN_MS);
}

static void configured(void *ctx, int rc, const char *message, struct imsg_in *result)
{
    struct init *i = ctx;
    struct config c;
    config_default(&c);
    if (rc != -E_NOT_FOUND && (rc < 0 || !result || config_get(result, &c) < 0)) {
        config_wrong(i, rc < 0 ? message : "keelson.yaml: malformed result");
        return;
    }
    if (i->console.notices[NOTICE_CONFIG][0]) {
        console_notice(&i->console, NOTICE_CONFIG, "");
        console_error(&i->console, "");
    }
    if (result)
        supervisor_take_secrets(&i->sup, result);
    if (c.etcd_listen.family)
        bind_etcd(i, &c.etcd_listen);
    str_copy(i->restore_file, START_PATH, str_of(c.restore));
    config_apply(&c, &i->sup.start);
    if (c.join.role == JOIN_WORKER) {
        supervisor_limit(&i->sup, ROLE_ON_WORKER | ROLE_ON_APPLIANCE);
        i->sup.start.with_control = false;
    }
    init_configured(i);
    init_host_configured(i, c.name);
}

static void read_config(void *ctx)
{
    struct init *i = ctx;
    init_step(i, (struct setup_step){.argv = {"config-esp"}, .fd = -1, .done = configured});
}

void init_config_start(struct init *i)
{
    init_timer(i, &i->config.retry, read_config);
    read_config(i);
}
