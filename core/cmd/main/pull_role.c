/* See pull_role.h. */
#include "cmd/main/pull_role.h"

#include <errno.h>
#include <sys/mman.h>
#include <unistd.h>

#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/json.h"
#include "drivers/loop/epoll.h"
#include "drivers/net/socket/socket.h"
#include "node/image_store/image_role.h"
#include "lib/ipc/outbound_client.h"
#include "lib/ipc/role_rights.h"
#include "lib/port/fd.h"
#include "lib/port/file.h"
#include "lib/port/image_confine.h"
#include "kube/registry/digest.h"
#include "kube/registry/pull.h"

enum { ROLE_MEMORY = 16 * 1024 * 1024 };

struct pull_role {
    struct arena memory; /* of what START says */
    struct pull_io io;
    struct pull_registry registries[PULL_REGISTRIES];
    size_t registry_count;
    struct pull_login *logins;
    struct pull_options options;
    struct outbound_client *outbound;
    struct pull *pull;
    const struct pull_image *image;
    bool layers_only;
    unsigned char buffer[LIMIT_IMSG_BYTES];
};

/* ---- START ---- */

static const char *text_or_null(const struct json *o, const char *key)
{
    const char *text = json_path_cstr(o, key);
    return text[0] ? text : NULL;
}

/* One entry of keelson.yaml's registries. */
static int take_registry(struct pull_role *r, const struct json *o, struct err *err)
{
    struct pull_registry *g = &r->registries[r->registry_count];
    struct str authorities = json_path_str(o, "ca");
    g->name = json_path_cstr(o, "host");
    g->plain_http = json_path_bool(o, "plain_http", false);
    g->username = text_or_null(o, "username");
    g->password = text_or_null(o, "password");
    for (const struct json *m = json_first(json_get(o, "mirrors")); m; m = m->next)
        if (g->mirror_count < PULL_ENDPOINTS)
            g->mirrors[g->mirror_count++] = json_cstr(m);
    r->registry_count++;
    const struct url_tls_options trust = {.ca_pem = authorities, .with_default_roots = true,
                                          .insecure = json_path_bool(o, "skip_verify", false)};
    int rc = trust.insecure || authorities.n ? url_tls_new(r->io.urls, &trust, &g->tls, err) : 0;
    return rc < 0 ? err_wrap(err, rc, "registry %s", g->name) : 0;
}

static int take_registries(struct pull_role *r, struct str text, struct err *err)
{
    struct json *list;
    int rc = json_parse(&r->memory, text, NULL, &list, err);
    for (const struct json *o = json_first(rc < 0 ? NULL : list); o && rc == 0; o = o->next)
        rc = r->registry_count < PULL_REGISTRIES
                 ? take_registry(r, o, err)
                 : err_set(err, E_LIMIT, "more than %d registries are configured", PULL_REGISTRIES);
    return rc < 0 ? err_wrap(err, rc, "registry configuration") : 0;
}

/* One login, or a list of them. A malformed one counts only when there is no other. */
static int take_credentials(struct pull_role *r, struct str text, struct err *err)
{
    struct json *o;
    int rc = json_parse(&r->memory, text, NULL, &o, err);
    if (rc < 0)
        return err_wrap(err, rc, "the pull secret");
    r->options.logins = r->logins = arena_zalloc(&r->memory, 2 * (json_count(o) + 1) * sizeof *r->logins);
    if (!r->logins)
        return err_set(err, E_NOMEM, "out of memory");
    size_t position = 1;
    for (const struct json *l = json_is(o, JSON_ARRAY) ? json_first(o) : o; l; l = l->next, position++) {
        struct pull_login login;
        int wrong = pull_login_parse(&r->memory, l, &login, err);
        if (wrong < 0) {
            rc = wrong;
            continue;
        }
        login.position = position;
        r->logins[r->options.login_count++] = login;
        if (login.identity_token && login.username && login.password[0]) { /* upstream uses only these */
            login.identity_token = NULL;
            r->logins[r->options.login_count++] = login;
        }
    }
    return r->options.login_count ? 0 : rc;
}

/* While the machine's files can still be opened. */
static int open_client(struct pull_role *r, int settings_fd, struct err *err)
{
    struct buf settings CLEANUP_BUF;
    struct poll poll;
    buf_init(&settings, OUTBOUND_SETTINGS_BYTES);
    int rc = poll_epoll_open(&poll);
    if (rc < 0 || (rc = loop_new(poll, &r->io.loop)) < 0)
        return err_set(err, -rc, "cannot create an event loop: %s", err_text(rc));
    rc = fd_read_to_buf(settings_fd, &settings, err);
    if (rc == 0)
        rc = outbound_client_of_child(r->io.loop, net_socket(), buf_str(&settings), &r->outbound, err);
    if (rc == 0)
        r->io.urls = outbound_client_urls(r->outbound);
    return rc;
}

static int take_wishes(struct pull_role *r, const struct imsg_in *m, struct err *err)
{
    struct json *keys = NULL, *neighbors = NULL;
    struct str text;
    uint64_t endpoint = 0;
    int rc = imsg_get(m, IMAGE_TAG_KEYS, &text) ? json_parse(&r->memory, text, NULL, &keys, err) : 0;
    if (rc == 0 && imsg_get(m, IMAGE_TAG_NEIGHBORS, &text))
        rc = json_parse(&r->memory, text, NULL, &neighbors, err);
    r->layers_only = imsg_get_u64(m, IMAGE_TAG_ENDPOINT, &endpoint);
    r->options.endpoint = endpoint;
    r->options.keys = keys;
    r->options.neighbors = json_get(neighbors, "urls");
    if (imsg_get(m, IMAGE_TAG_PRESENT, &text))
        r->options.present = arena_str(&r->memory, text);
    const struct url_tls_options trust = {.ca_pem = json_path_str(neighbors, "ca")};
    return json_count(r->options.neighbors) ? url_tls_new(r->io.urls, &trust, &r->options.neighbor_tls, err) : rc;
}

static int take_fields(struct pull_role *r, const struct imsg_in *m, struct err *err)
{
    struct str name = {"", 0}, auth, registries;
    imsg_get(m, IMAGE_TAG_NAME, &name);
    r->options.image = arena_str(&r->memory, name).p;
    r->options.io = &r->io;
    int rc = r->options.image ? take_wishes(r, m, err) : err_set(err, E_NOMEM, "out of memory");
    if (rc == 0 && imsg_get(m, IMAGE_TAG_REGISTRIES, &registries))
        rc = take_registries(r, registries, err);
    if (rc == 0 && imsg_get(m, IMAGE_TAG_AUTH, &auth) && auth.n)
        rc = take_credentials(r, auth, err);
    r->options.registries = r->registries;
    r->options.registry_count = r->registry_count;
    return rc;
}

static int start(struct pull_role *r, struct err *err)
{
    struct imsg_in m;
    int rc = image_role_receive(r->buffer, &m, err);
    if (rc < 0)
        return rc;
    if (m.type != PULL_START)
        return err_set(err, E_SYNTAX, "the pull process expected a pull request");
    int empty_fd = imsg_take_fd(&m);
    int settings_fd = imsg_take_fd(&m);
    rc = open_client(r, settings_fd, err);
    if (rc == 0)
        rc = image_confine_network(empty_fd, role_rights(ROLE_PULL), err);
    if (empty_fd >= 0)
        close(empty_fd);
    if (settings_fd >= 0)
        close(settings_fd);
    if (rc == 0)
        rc = take_fields(r, &m, err);
    imsg_close_fds(&m);
    return rc;
}

/* ---- the image ---- */

/* Images are known by SHA-256, whatever the registry names them by. */
static void put_known(struct imsg_out *m, uint8_t tag, const char *digest, struct str of)
{
    char known[PULL_DIGEST_BYTES];
    if (pull_digest_is_sha256(str_of(digest)))
        STR_MUST_COPY(known, sizeof known, str_of(digest));
    else
        pull_hash_of(of, "", known);
    imsg_put_cstr(m, tag, known);
}

static int tell_found(struct pull_role *r, struct err *err)
{
    const struct pull_image *i = r->image;
    char name[PULL_REFERENCE_BYTES];
    struct imsg_out m;
    uint64_t size = 0;
    int fd;
    int rc = file_memory("image", i->config, &fd, err);
    if (rc < 0)
        return rc;
    imsg_begin(&m, r->buffer, sizeof r->buffer, IMAGE_FOUND, 0);
    put_known(&m, IMAGE_TAG_ID, i->manifest.digest, i->config);
    if (!i->reference.digest[0]) { /* beside a digest a tag says nothing: it may mean another image */
        pull_reference_name(&i->reference, name);
        imsg_put_cstr(&m, IMAGE_TAG_NAME, name);
    }
    pull_reference_by_digest(&i->reference, i->digest, name);
    imsg_put_cstr(&m, IMAGE_TAG_REPO_DIGEST, name);
    for (size_t n = 0; n < i->manifest.layer_count; n++) {
        const struct pull_layer *l = &i->manifest.layers[n];
        image_role_put_digest(&m, IMAGE_TAG_RAW_DIFF_ID, l->diff_id);
        image_role_put_digest(&m, IMAGE_TAG_RAW_DIGEST, l->digest);
        imsg_put_u64(&m, IMAGE_TAG_LAYER_SIZE, (uint64_t)l->size_bytes);
        size += (uint64_t)l->size_bytes;
    }
    imsg_put_u64(&m, IMAGE_TAG_SIZE, size + i->config.n);
    imsg_put_u64(&m, IMAGE_TAG_ENDPOINT, i->endpoint);
    imsg_put_u64(&m, IMAGE_TAG_LOGIN, i->login);
    imsg_put_fd(&m, fd);
    rc = image_role_send(&m, err);
    close(fd);
    return rc;
}

static int tell_present(struct pull_role *r, struct err *err)
{
    struct imsg_out m;
    imsg_begin(&m, r->buffer, sizeof r->buffer, IMAGE_PRESENT, 0);
    imsg_put_cstr(&m, IMAGE_TAG_DIGEST, r->image->digest);
    imsg_put_u64(&m, IMAGE_TAG_LOGIN, r->image->login);
    return image_role_send(&m, err);
}

static int write_file(void *ctx, uint64_t offset, struct str bytes, struct err *err)
{
    const int *fd = ctx;
    while (bytes.n) {
        ssize_t n = pwrite(*fd, bytes.p, bytes.n, (off_t)offset);
        if (n < 0 && errno != EINTR)
            return err_set_errno(err, "cannot store the layer");
        if (n > 0) {
            bytes = str_make(bytes.p + n, bytes.n - (size_t)n);
            offset += (uint64_t)n;
        }
    }
    return 0;
}

static int fetch(struct pull_role *r, struct imsg_in *m, struct err *err)
{
    struct pull_layer layer;
    struct str digest, diff_id;
    uint64_t size;
    struct imsg_out out;
    int fd = imsg_take_fd(m);
    if (m->type != PULL_LAYER || fd < 0 || !imsg_get(m, IMAGE_TAG_DIGEST, &digest) ||
        !imsg_get(m, IMAGE_TAG_DIFF_ID, &diff_id) || !imsg_get_u64(m, IMAGE_TAG_SIZE, &size))
        return err_set(err, E_SYNTAX, "the pull process received an unknown request");
    if (!str_copy(layer.digest, sizeof layer.digest, digest))
        return err_set(err, E_SYNTAX, "the layer's digest is too long");
    if (!str_copy(layer.diff_id, sizeof layer.diff_id, diff_id))
        return err_set(err, E_SYNTAX, "the layer's diff id is too long");
    layer.size_bytes = (int64_t)size;
    size_t had = (size_t)lseek(fd, 0, SEEK_END);
    void *begun = mmap(NULL, had, PROT_READ, MAP_SHARED, fd, 0);
    const struct pull_file file = {write_file, &fd, begun == MAP_FAILED ? STR("") : str_make(begun, had)};
    int rc = pull_layer(r->pull, &layer, &file, err);
    if (begun != MAP_FAILED)
        munmap(begun, had);
    if (rc == 0 && had > size && ftruncate(fd, layer.size_bytes) < 0)
        rc = err_set_errno(err, "cannot store the layer");
    close(fd);
    if (rc < 0)
        return rc;
    imsg_begin(&out, r->buffer, sizeof r->buffer, IMAGE_LAYER_DONE, 0);
    return image_role_send(&out, err);
}

static int run(struct pull_role *r, struct err *err)
{
    int rc = start(r, err);
    if (rc == 0)
        rc = pull_new(&r->options, &r->pull, err);
    if (rc == 0 && !r->layers_only)
        rc = pull_find(r->pull, &r->image, err);
    if (rc == 0 && !r->layers_only)
        rc = r->image->present ? tell_present(r, err) : tell_found(r, err);
    while (rc == 0) {
        struct imsg_in m;
        if (image_role_receive(r->buffer, &m, NULL) < 0)
            return 0; /* all is fetched */
        rc = fetch(r, &m, err);
        imsg_close_fds(&m);
    }
    return rc;
}

int pull_role_main(int argc, char **argv)
{
    struct err err = {0};
    struct pull_role *r = mem_zalloc(sizeof *r);
    (void)argc;
    (void)argv;
    log_init("pull", 2, LOG_INFO);
    if (!r) {
        err_set(&err, E_NOMEM, "out of memory");
        image_role_fail(&err);
        return 1;
    }
    arena_init(&r->memory, ROLE_MEMORY);
    int rc = run(r, &err);
    if (rc < 0)
        image_role_fail(&err);
    pull_free(r->pull);
    for (size_t i = 0; i < r->registry_count; i++)
        url_tls_free(r->registries[i].tls);
    url_tls_free(r->options.neighbor_tls);
    outbound_client_free(r->outbound);
    loop_free(r->io.loop);
    arena_done(&r->memory);
    mem_free_secret(r, sizeof *r);
    return rc < 0;
}
