/* Reports the CA's fingerprint and the admin kubeconfig to the supervisor. */
#include "controlplane/keys/server/keys_server_int.h"

#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "lib/port/fd.h"
#include "lib/port/file.h"

/* Where the administrator reaches the API: "" while the machine has no address yet. */
static void server_url(const struct role_start *s, char *url, size_t size)
{
    char text[NET_ADDR_TEXT];
    struct net_addr at = s->api;
    url[0] = 0;
    if (s->endpoint[0]) {
        STR_MUST_FORMAT(url, size, "https://%s", s->endpoint);
        return;
    }
    if (s->appliance) {
        if (!s->net.addr_count)
            return;
        at = s->net.addrs[0];
        at.port = s->listen.port;
    }
    STR_MUST_FORMAT(url, size, "https://%s", net_addr_format(&at, true, text));
}

/* On an ordinary host at each start of Keelson, on the appliance once, when it made its own CA. */
bool keys_admin_kubeconfig_due(struct keys_server *k)
{
    if (k->env->start.appliance)
        return file_exists(k->dir_fd, "kubeconfig.due");
    return (k->env->start.restarts == 0 || file_exists(k->dir_fd, "kubeconfig.due")) &&
           k->env->start.with_control;
}

void keys_admin_report(struct keys_server *k)
{
    char url[START_ENDPOINT + 16], print[PKI_FINGERPRINT_TEXT];
    CLEANUP_BUF struct buf text;
    struct imsg_out m;
    struct err err = {0};
    int fd = -1;
    if (pki_fingerprint(buf_str(&k->ca.cert_pem), print, &err) < 0)
        print[0] = 0;
    imsg_begin(&m, k->out, sizeof k->out, MSG_CA, 0);
    imsg_put_cstr(&m, TAG_TEXT, print);
    server_url(&k->env->start, url, sizeof url);
    if (url[0] && keys_admin_kubeconfig_due(k)) {
        buf_init(&text, KEYS_FILE_MAX);
        int rc = pki_admin_kubeconfig(&k->ca, "keelson", url, keys_now_s(k), &text, &err);
        if (rc == 0)
            rc = file_memory("admin.kubeconfig", buf_str(&text), &fd, &err);
        if (rc < 0)
            log_err("%s", err.text);
        else
            imsg_put_fd(&m, fd);
        if (text.data)
            mem_wipe(text.data, text.cap);
    }
    role_env_send(k->env, &m);
    fd_close(fd);
}

void keys_admin_on_message(void *ctx, struct imsg_in *m)
{
    struct keys_server *k = ctx;
    if (m->type == MSG_RECOVERY)
        keys_recovery_handle(k, m);
    if (m->type != MSG_DELIVERED || !file_exists(k->dir_fd, "kubeconfig.due"))
        return;
    int rc = file_rename(k->dir_fd, "kubeconfig.due", "kubeconfig.done");
    if (rc < 0)
        log_warn("kubeconfig.due: %s", err_text(rc));
}
