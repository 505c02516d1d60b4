/* See keys_server.h. This file holds the links and dispatches their requests. */
#include "controlplane/keys/server/keys_server_int.h"

#include "controlplane/keys/clock_floor.h"
#include "controlplane/keys/secret_buf.h"
#include "lib/base/log.h"
#include "lib/port/fd.h"
#include "lib/port/file.h"
#include "lib/port/secret_file.h"

#define JOIN_KEY_FILE "join.key"

enum { REQUESTS_PER_EVENT = 16 };

static const struct {
    void (*handle)(struct keys_link *l, const struct imsg_in *m);
    bool while_joining; /* also served before this node has the cluster's keys */
} handlers[] = {
    [KEYS_ISSUE] = {.handle = keys_handle_issue},
    [KEYS_GRANT] = {.handle = keys_handle_grant},
    [KEYS_SIGN] = {.handle = keys_handle_sign},
    [KEYS_ROTATE] = {.handle = keys_handle_rotate},
    [KEYS_INFO] = {.handle = keys_handle_info},
    [KEYS_BACKUP] = {.handle = keys_handle_backup},
    [KEYS_HAND_OVER] = {.handle = keys_handle_hand_over},
    [KEYS_CA_CREATE] = {.handle = keys_handle_ca_create},
    [KEYS_CA_APPLY] = {.handle = keys_handle_ca_apply},
    [KEYS_CA_SEAL] = {.handle = keys_handle_ca_seal},
    [KEYS_WANTED] = {.handle = keys_handle_wanted, .while_joining = true},
    [KEYS_ADOPT] = {.handle = keys_handle_adopt, .while_joining = true},
    [KEYS_STORE] = {.handle = keys_handle_store, .while_joining = true},
};

int64_t keys_now_s(const struct keys_server *k)
{
    return loop_realtime_ns(k->env->loop) / 1000000000;
}

void keys_send(struct keys_link *l, struct imsg_out *m)
{
    int rc = imsg_send(l->fd, m);
    if (rc < 0 && rc != -E_CLOSED)
        log_warn("response to %s: %s", role_get(l->peer)->name, err_text(rc));
}

void keys_reject(struct keys_link *l, uint32_t id, int rc, const char *why)
{
    struct imsg_out m;
    log_warn("rejected a request from %s: %s", role_get(l->peer)->name, why);
    imsg_begin(&m, l->server->out, sizeof l->server->out, KEYS_REFUSED, id);
    imsg_put_u64(&m, KEYS_TAG_VALUE, (uint64_t)-rc);
    imsg_put_cstr(&m, KEYS_TAG_TEXT, why);
    keys_send(l, &m);
}

static void unlink_peer(struct keys_link *l)
{
    struct keys_server *k = l->server;
    if (l->fd < 0)
        return;
    loop_fd_remove(k->env->loop, &l->watch);
    fd_close(l->fd);
    l->fd = -1;
    l->info_id = 0;
    keys_backups_unlink(l);
    keys_certificates_unlink(l);
}

static void dispatch(struct keys_link *l, const struct imsg_in *m)
{
    bool known = m->type < sizeof handlers / sizeof *handlers && handlers[m->type].handle;
    /* The client repeats the request on its new link, once the keys have arrived. */
    if (l->server->join_key && !(known && handlers[m->type].while_joining))
        return;
    if (known)
        handlers[m->type].handle(l, m);
    else
        keys_reject(l, m->id, -E_UNSUPPORTED, "unknown request");
}

static void readable(void *ctx, unsigned events)
{
    struct keys_link *l = ctx;
    struct imsg_in m;
    (void)events;
    for (int i = 0; i < REQUESTS_PER_EVENT && l->fd >= 0; i++) {
        int rc = imsg_recv(l->fd, l->server->in, sizeof l->server->in, &m);
        if (rc == -E_AGAIN)
            return;
        if (rc < 0) {
            unlink_peer(l);
            return;
        }
        imsg_close_fds(&m);
        dispatch(l, &m);
    }
}

static void linked(void *ctx, int fd)
{
    struct keys_link *l = ctx;
    unlink_peer(l);
    if (loop_fd_add(l->server->env->loop, &l->watch, fd, POLL_IN) < 0)
        fd_close(fd);
    else
        l->fd = fd;
}

static void addresses_changed(void *ctx)
{
    struct keys_server *k = ctx;
    keys_certificates_renew(k);
    if (keys_admin_kubeconfig_due(k))
        keys_admin_report(k);
}

/* The node's Member names this key, so it must outlast a restart. */
static int open_join_key(struct keys_server *k, struct err *err)
{
    CLEANUP_SECRET_BUF struct buf pem;
    size_t n = 0;
    buf_init(&pem, 2 * KEYS_FILE_MAX);
    char *text = buf_reserve(&pem, KEYS_FILE_MAX);
    if (!text)
        return err_set(err, E_NOMEM, "out of memory");
    if (file_exists(k->dir_fd, JOIN_KEY_FILE)) {
        const int rc = secret_file_read(k->dir_fd, JOIN_KEY_FILE, text, KEYS_FILE_MAX, &n, err);
        return rc < 0 ? rc : crypto_key_parse(str_make(text, n), &k->join_key, err);
    }
    int rc = crypto_key_generate(&k->join_key, err);
    if (rc == 0 && (rc = crypto_key_private_pem(k->join_key, &pem)) < 0)
        return err_set(err, -rc, JOIN_KEY_FILE ": %s", err_text(rc));
    return rc < 0 ? rc : secret_file_write(k->dir_fd, JOIN_KEY_FILE, buf_str(&pem), err);
}

static int open_keys(struct keys_server *k, struct err *err)
{
    if (k->env->start.join.role == JOIN_CONTROL_PLANE && !keys_authorities_exist(k))
        return open_join_key(k, err);
    int rc = keys_authorities_open(k, err);
    if (rc == 0)
        rc = secret_file_remove(k->dir_fd, JOIN_KEY_FILE, err);
    return rc < 0 ? rc : account_keys_open(&k->accounts, k->dir_fd, keys_now_s(k), err);
}

/* The process has just been given the disk key. */
static void format_raised(void *ctx)
{
    struct keys_server *k = ctx;
    wrap_keys_update(&k->wraps);
}

static void start(struct keys_server *k)
{
    struct role_env *env = k->env;
    env->format_hook = (struct role_env_hook){format_raised, k};
    for (int i = 1; i < ROLE__COUNT; i++)
        if (role_linked(ROLE_KEYS, (enum role_id)i))
            role_env_on_link(env, (enum role_id)i, linked, &k->links[i]);
    if (!k->join_key) {
        role_env_on_addrs(env, addresses_changed, k);
        role_env_on_message(env, keys_admin_on_message, k);
        keys_renewal_start(k);
        clock_floor_report(env, buf_str(&k->ca.cert_pem));
    }
    role_env_ready(env);
    if (!k->join_key)
        keys_admin_report(k);
}

int keys_server_new(struct role_env *env, struct tpm tpm, struct keys_server **ret_server,
                    struct err *err)
{
    struct keys_server *k = mem_zalloc(sizeof *k);
    if (!k) {
        if (tpm.ops)
            tpm.ops->done(tpm.ctx);
        return err_set(err, E_NOMEM, "out of memory");
    }
    k->env = env;
    keys_rotation_init(k);
    k->dir_fd = role_env_socket(env, ROLE_SOCKET_DIR);
    for (int i = 0; i < ROLE__COUNT; i++) {
        struct keys_link *l = &k->links[i];
        *l = (struct keys_link){.server = k, .peer = (enum role_id)i, .fd = -1};
        loop_fd_init(&l->watch, readable, l);
    }
    int rc = wrap_keys_open(&k->wraps, k->dir_fd, tpm, err);
    k->wraps.sealing_off = !json_path_bool(env->settings, "encryption.tpm", true);
    if (rc == 0)
        rc = open_keys(k, err);
    if (rc == 0)
        rc = keys_backups_open(k, err);
    if (rc < 0) {
        keys_server_free(k);
        return rc;
    }
    start(k);
    *ret_server = k;
    return 0;
}

void keys_server_free(struct keys_server *k)
{
    if (!k)
        return;
    for (int i = 0; i < ROLE__COUNT; i++)
        unlink_peer(&k->links[i]);
    loop_timer_cancel(k->env->loop, &k->renew_timer);
    loop_timer_cancel(k->env->loop, &k->clock_timer);
    loop_timer_cancel(k->env->loop, &k->derive_timer);
    pki_ca_done(&k->ca);
    pki_ca_done(&k->peer_ca);
    keys_rotation_done(k);
    account_keys_done(&k->accounts);
    keys_backup_done(&k->backup);
    wrap_keys_done(&k->wraps);
    buf_done(&k->recovery_pem);
    crypto_key_free(k->join_key);
    fd_close(k->dir_fd);
    mem_free(k);
}
