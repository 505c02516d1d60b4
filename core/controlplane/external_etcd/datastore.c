/* See datastore.h. */
#include "controlplane/external_etcd/datastore.h"

#include <stdio.h>

#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/json.h"
#include "lib/ipc/start_msg.h"
#include "controlplane/external_etcd/mirror.h"
#include "lib/port/fd.h"
#include "lib/port/file.h"
#include "lib/net/http/http_url.h"

enum { COMPACTION_S = 300 };

struct settings {
    struct arena arena;
    struct json *json;
    char text[CONFIG_DATASTORE];
};

bool datastore_endpoint_read(struct str url, struct datastore_endpoint *ret_endpoint)
{
    struct http_url u;
    if (http_url_parse(url, &u, NULL) < 0 || !cstr_eq(u.target, "/"))
        return false;
    struct datastore_endpoint e = {.port = u.port, .tls = u.https};
    STR_MUST_FORMAT(e.host, sizeof e.host, "%s", u.host);
    *ret_endpoint = e;
    return true;
}

/* ---- endpoints ---- */

static int read_endpoints(const struct json *list, struct mirror_endpoint to[MIRROR_ENDPOINTS], size_t *ret_count, struct err *err)
{
    size_t count = 0;
    for (const struct json *j = json_first(list); j && count < MIRROR_ENDPOINTS; j = j->next) {
        struct datastore_endpoint e;
        if (!datastore_endpoint_read(json_str(j), &e))
            continue;
        struct mirror_endpoint *m = &to[count++];
        if (net_addr_parse(str_of(e.host), false, &m->addr) < 0)
            m->addr.family = 0;
        m->addr.port = e.port;
        m->tls = e.tls;
        STR_MUST_FORMAT(m->host, sizeof m->host, "%s", e.host);
    }
    if (!count)
        return err_set(err, E_INVALID, "store.etcd.endpoints has no URL");
    *ret_count = count;
    return 0;
}

static int open_tls(const struct json *j, struct tls_context **ret_tls, struct err *err)
{
    static const char *const alpn[] = {"h2", NULL};
    struct tls_config config = {.trust_pem = json_path_str(j, "ca"),
                                .cert_chain_pem = json_path_str(j, "cert"),
                                .key_pem = json_path_str(j, "key"),
                                .peer = TLS_PEER_REQUIRED,
                                .alpn = alpn};
    if (!config.trust_pem.n)
        return 0;
    int rc = tls_context_new(&config, ret_tls, err);
    return rc < 0 ? err_wrap(err, rc, "store.etcd: ca, cert and key") : 0;
}

/* ---- who this is ---- */

/* Kept, so that a control plane that starts again is known as the one that led. */
static int own_id(int dir_fd, uint64_t *ret_id, struct err *err)
{
    static const char name[] = "etcd-id";
    char text[32];
    uint64_t id = 0;
    size_t n;
    if (file_exists(dir_fd, name)) {
        int rc = file_read(dir_fd, name, text, sizeof text, &n, err);
        if (rc < 0)
            return rc;
        if (str_to_u64(str_trim(str_make(text, n)), &id) < 0 || !id)
            return err_set(err, E_CORRUPT, "store/%s is corrupt: remove it", name);
    } else {
        while (!id)
            crypto_random(&id, sizeof id);
        snprintf(text, sizeof text, "%llu\n", (unsigned long long)id);
        int rc = file_write_atomic(dir_fd, name, str_of(text), 0600, err);
        if (rc < 0)
            return rc;
    }
    *ret_id = id;
    return 0;
}

/* ---- all of it ---- */

static void trouble(void *ctx, const char *message)
{
    const struct datastore_options *d = ctx;
    d->say(d->ctx, message);
}

static void resigned(void *ctx)
{
    const struct datastore_options *d = ctx;
    loop_stop(d->loop);
}

static int read_settings(int fd, struct settings *s, struct err *err)
{
    size_t n;
    int rc = file_read_fd(fd, s->text, sizeof s->text, &n, err);
    arena_init(&s->arena, 16 * CONFIG_DATASTORE);
    if (rc == 0)
        rc = json_parse(&s->arena, str_make(s->text, n), NULL, &s->json, err);
    return rc < 0 ? err_wrap(err, rc, "store.etcd") : 0;
}

static int open_mirror(const struct datastore_options *d, const struct json *j, int dir_fd, struct store_options *o, struct err *err)
{
    struct mirror_endpoint endpoints[MIRROR_ENDPOINTS] = {0};
    const char *prefix = json_path_cstr(j, "prefix");
    struct mirror_options m = {.loop = d->loop,
                               .net = d->net,
                               .endpoints = endpoints,
                               .prefix = prefix[0] ? prefix : "/keelson",
                               .name = d->node_name,
                               .compaction_ms = 1000 * json_path_i64(j, "compaction_interval_seconds", COMPACTION_S),
                               .attach_free = o->attach_free,
                               .names = d->names,
                               .trouble = trouble,
                               .resigned = resigned,
                               .ctx = (void *)d,
                               .on_fatal = o->on_fatal,
                               .fatal_ctx = o->ctx};
    int rc = own_id(dir_fd, &m.id, err);
    if (rc == 0)
        rc = read_endpoints(json_get(j, "endpoints"), endpoints, &m.endpoint_count, err);
    if (rc == 0)
        rc = open_tls(j, &m.tls, err);
    if (rc == 0 && (rc = mirror_new(&m, &o->order)) < 0)
        err_set(err, -rc, "store.etcd: %s", err_text(rc));
    return rc;
}

int datastore_open(const struct datastore_options *d, struct store_options *o, struct store **ret_store, struct err *err)
{
    struct settings *s = mem_zalloc(sizeof *s);
    int rc = s ? read_settings(d->settings_fd, s, err) : err_set(err, E_NOMEM, "out of memory");
    fd_close(d->settings_fd);
    if (rc == 0)
        rc = open_mirror(d, s->json, d->dir_fd, o, err);
    if (s) {
        arena_done(&s->arena);
        mem_free_secret(s, sizeof *s);
    }
    if (rc == 0)
        rc = store_open(o, ret_store, err);
    if (rc < 0)
        return rc;
    mirror_start(&o->order, *ret_store);
    return 0;
}
