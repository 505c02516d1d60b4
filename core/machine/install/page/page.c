/* See page.h. It listens once the hardware is listed, so that every request finds a list. */
#include "machine/install/page/page.h"

#include "controlplane/keys/secret_buf.h"
#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "machine/install/page/page_requests.h"

enum { PEM_MAX_BYTES = 4096, YEAR_S = 365 * 24 * 3600, LINES_BYTES = 256, PIN_BYTES = 48 };
enum { LINGER_MS = 1000 }; /* for the last response to reach its client */
/* The time also runs while this process waits for a CPU, or checks a backup. */
enum { HEAD_MS = 60 * 1000 };

struct page {
    struct page_server server; /* first: see show_code */
    struct operation_client operations;
    struct tls_context *tls;
    struct cert_info certificate;
    struct http_server *http;
    struct loop_timer linger;
    struct err failure;
};

static void show_code(struct page_server *s)
{
    const struct cert_info *certificate = &((const struct page *)s)->certificate;
    char lines[LINES_BYTES], fingerprint[SHA256_HEX], pin[PIN_BYTES];
    unsigned char buffer[LINES_BYTES + 64];
    struct imsg_out m;
    hex_encode(fingerprint, certificate->fingerprint, SHA256_BYTES);
    base64_encode(pin, certificate->public_hash, SHA256_BYTES);
    STR_MUST_FORMAT(lines, sizeof lines, "code        %s\nfingerprint %s\ncurl pin    sha256//%s",
                    s->access.code, fingerprint, pin);
    imsg_begin(&m, buffer, sizeof buffer, MSG_SETUP_PAGE, 0);
    imsg_put_cstr(&m, TAG_TEXT, lines);
    role_env_send(s->env, &m);
}

static int make_certificate(struct page *p, struct err *err)
{
    const int64_t now_s = loop_realtime_ns(p->server.env->loop) / 1000000000;
    const struct cert_profile profile = {.common_name = "Keelson installer",
                                         .dns = {"keelson"},
                                         .dns_count = 1,
                                         .use = CERT_USE_SERVER,
                                         .not_before_s = now_s - YEAR_S,
                                         .not_after_s = now_s + YEAR_S};
    CLEANUP_SECRET_BUF struct buf cert_pem, key_pem;
    struct crypto_key *key = NULL;
    buf_init(&cert_pem, PEM_MAX_BYTES);
    buf_init(&key_pem, PEM_MAX_BYTES);
    int rc = crypto_key_generate(&key, err);
    if (rc == 0 && (rc = cert_issue(&profile, key, key, STR(""), &cert_pem, err)) == 0)
        rc = crypto_key_private_pem(key, &key_pem);
    crypto_key_free(key);
    if (rc < 0 || (rc = cert_parse(buf_str(&cert_pem), &p->certificate, err)) < 0)
        return rc;
    const struct tls_config config = {
        .server = true, .cert_chain_pem = buf_str(&cert_pem), .key_pem = buf_str(&key_pem)};
    return tls_context_new(&config, &p->tls, err);
}

static void listed(void *ctx, const struct operation_result *result)
{
    struct page *p = ctx;
    struct role_env *env = p->server.env;
    const struct http_server_options o = {.loop = env->loop,
                                          .net = env->net,
                                          .tls = p->tls,
                                          .head_ms = HEAD_MS,
                                          .listen_fd = role_env_socket(env, ROLE_SOCKET_API),
                                          .handlers = &page_handlers,
                                          .ctx = &p->server};
    if (result->rc < 0) /* the page lists it again, and shows the error */
        log_warn("cannot list the hardware: %s", result->message);
    int rc = result->rc < 0 ? 0 : page_server_set_machine(&p->server, result->body);
    if (rc < 0 || (rc = http_server_new(&o, &p->http)) < 0) {
        err_set(&p->failure, -rc, "HTTP server: %s", err_text(rc));
        loop_stop(env->loop);
        return;
    }
    role_env_ready(env);
    show_code(&p->server);
}

static void received(void *ctx, struct imsg_in *m)
{
    struct page *p = ctx;
    struct str failure;
    if (!operation_client_receive(&p->operations, m) && m->type == MSG_INSTALL &&
        imsg_get(m, TAG_TEXT, &failure))
        page_server_installed(&p->server, failure);
}

static void end_loop(void *ctx)
{
    const struct page *p = ctx;
    loop_stop(p->server.env->loop);
}

static void stop(void *ctx)
{
    struct page *p = ctx;
    page_server_installed(&p->server, STR("the installer has stopped the setup page: see the "
                                          "machine's screen"));
    p->server.installing = true; /* nothing more is accepted */
    loop_timer_set(p->server.env->loop, &p->linger, LINGER_MS);
}

int installer_role_run(struct role_env *env, struct err *err)
{
    struct page p = {.server = {.env = env, .code_changed = show_code, .backup_fd = -1}};
    const struct machine_operations o = operation_client_init(&p.operations, env);
    p.server.operations = o;
    page_access_init(&p.server.access);
    loop_timer_init(&p.linger, end_loop, &p);
    role_env_on_message(env, received, &p);
    role_env_on_stop(env, stop, &p);
    int rc = make_certificate(&p, err);
    if (rc == 0 && (rc = o.request(o.self, OPERATION_INSTALL_HARDWARE, NULL, -1, listed, &p)) == 0)
        rc = role_env_loop(env, err);
    if (rc == 0 && p.failure.code)
        rc = err_set(err, p.failure.code, "%s", p.failure.text);
    loop_timer_cancel(env->loop, &p.linger);
    if (p.http)
        http_server_free(p.http);
    page_server_done(&p.server);
    tls_context_release(p.tls);
    return rc;
}
