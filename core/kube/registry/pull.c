/* See pull.h. */
#include "kube/registry/pull.h"

#include <stdio.h>

#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "kube/registry/digest.h"
#include "kube/registry/pull_int.h"

enum { TRY_BYTES = 1024 * 1024 }; /* progress that earns new tries */

static const char accept_manifests[] = "application/vnd.oci.image.index.v1+json, "
                                       "application/vnd.docker.distribution.manifest.list.v2+json, "
                                       "application/vnd.oci.image.manifest.v1+json, "
                                       "application/vnd.docker.distribution.manifest.v2+json";

/* ---- where to look ---- */

static bool configured(void *ctx, const struct http_url *url)
{
    const struct pull *p = ctx;
    for (size_t i = 0; i < p->endpoints.count; i++)
        if (http_url_same_origin(&p->endpoints.at[i].url, url))
            return true;
    return false;
}

static void open_registry(struct pull *p, const struct endpoint *e)
{
    struct registry_options o = {
        .io = p->o.io, .endpoint = e->url, .repository = p->image.reference.repository,
        .mirrors = e->mirror ? p->image.reference.registry : NULL, .tls = e->tls, .to_http = e->to_http,
        .login = e->login, .configured = configured, .ctx = p,
    };
    if (p->open == e)
        return;
    if (p->open)
        registry_done(&p->registry);
    registry_init(&p->registry, &o);
    p->open = e;
}

int pull_new(const struct pull_options *o, struct pull **ret_pull, struct err *err)
{
    struct pull *p = mem_zalloc(sizeof *p);
    if (!p)
        return err_set(err, E_NOMEM, "out of memory");
    p->o = *o;
    buf_init(&p->document, PULL_MANIFEST_BYTES);
    buf_init(&p->config, PULL_MANIFEST_BYTES);
    int rc = pull_reference_parse(o->image, &p->image.reference, err);
    if (rc == 0)
        rc = endpoints_find(&p->o, &p->image.reference, &p->endpoints, err);
    if (rc < 0) {
        pull_free(p);
        return rc;
    }
    p->first = o->endpoint < p->endpoints.count ? o->endpoint : 0;
    *ret_pull = p;
    return 0;
}

void pull_free(struct pull *p)
{
    if (!p)
        return;
    if (p->open)
        registry_done(&p->registry);
    buf_done(&p->document);
    buf_done(&p->config);
    mem_free(p->endpoints.at);
    mem_free(p);
}

/* ---- small documents: manifests, indexes, configurations ---- */

static int document_head(void *ctx, const struct response *r, struct err *err)
{
    struct pull *p = ctx;
    p->head = *r;
    if (r->content_length > PULL_MANIFEST_BYTES)
        return err_set(err, E_TOO_LARGE, "a document of %lld bytes exceeds the limit of %d",
                       (long long)r->content_length, PULL_MANIFEST_BYTES);
    return 0;
}

static int document_body(void *ctx, struct str bytes, struct err *err)
{
    struct pull *p = ctx;
    if (buf_len(&p->document) + bytes.n > PULL_MANIFEST_BYTES)
        return err_set(err, E_TOO_LARGE, "a document of more than %d bytes", PULL_MANIFEST_BYTES);
    buf_append_str(&p->document, bytes);
    return p->document.failed ? err_set(err, E_NOMEM, "out of memory for a document") : 0;
}

int pull_document(struct pull *p, const char *kind, const char *name, const char *expected,
                    char ret_digest[PULL_DIGEST_BYTES], struct err *err)
{
    char path[2 * PULL_NAME_BYTES + PULL_DIGEST_BYTES + HTTP_URL_BYTES];
    if (!str_format(path, sizeof path, "/v2/%s/%s/%s", p->image.reference.repository, kind, name))
        return err_set(err, E_LIMIT, "the request's path is too long");
    struct registry_request q = {.path = path, .head = document_head, .body = document_body, .ctx = p};
    q.accept = strcmp(kind, "blobs") != 0 ? accept_manifests : NULL;
    buf_clear(&p->document);
    int rc = registry_get(&p->registry, &q, err);
    if (rc < 0)
        return rc;
    pull_hash_of(buf_str(&p->document), expected, ret_digest);
    if (expected[0] && strcmp(expected, ret_digest) != 0)
        return err_set(err, E_CORRUPT, "digest mismatch: expected %s, got %s", expected, ret_digest);
    return 0;
}

/* As in containerd, the architecture in the configuration counts only if an index names no platform:
 * cross-built images often have the builder's there. */
static int find_manifest(struct pull *p, bool *ret_any_architecture, struct err *err)
{
    const struct pull_reference *r = &p->image.reference;
    struct pull_manifest *m = &p->image.manifest;
    char want[PULL_DIGEST_BYTES];
    p->chosen[0] = 0;
    int rc = pull_document(p, "manifests", r->digest[0] ? r->digest : r->tag, r->digest, p->image.digest, err);
    if (rc == 0 && !r->digest[0] && pull_digest_ok(str_of(p->head.digest))) {
        pull_hash_of(buf_str(&p->document), p->head.digest, p->image.digest);
        if (strcmp(p->head.digest, p->image.digest) != 0)
            rc = err_set(err, E_CORRUPT, "digest mismatch: expected %s, got %s", p->head.digest, p->image.digest);
    }
    if (rc == 0)
        rc = pull_manifest_parse(buf_str(&p->document), str_of(p->head.content_type), m, err);
    bool any_architecture = !m->is_index;
    /* An index may hold an index; no deeper. */
    for (unsigned depth = 0; rc == 0 && m->is_index; depth++) {
        if (depth == 2)
            return err_set(err, E_LIMIT, "image indexes are nested too deeply");
        any_architecture |= m->has_platform;
        memcpy(want, m->digest, sizeof want);
        rc = pull_document(p, "manifests", want, want, p->chosen, err);
        if (rc == 0)
            rc = pull_manifest_parse(buf_str(&p->document), str_of(p->head.content_type), m, err);
    }
    if (rc == 0)
        *ret_any_architecture = any_architecture;
    return rc;
}

static int find_config(struct pull *p, bool any_architecture, struct err *err)
{
    struct pull_manifest *m = &p->image.manifest;
    char digest[PULL_DIGEST_BYTES];
    if (m->size_bytes > PULL_MANIFEST_BYTES)
        return err_set(err, E_TOO_LARGE, "an image configuration of %lld bytes", (long long)m->size_bytes);
    int rc = pull_document(p, "blobs", m->digest, m->digest, digest, err);
    if (rc < 0)
        return err_wrap(err, rc, "image configuration");
    if (buf_len(&p->document) != (size_t)m->size_bytes)
        return err_set(err, E_CORRUPT, "image configuration: expected %lld bytes, got %zu", (long long)m->size_bytes,
                       buf_len(&p->document));
    buf_clear(&p->config);
    buf_append_str(&p->config, buf_str(&p->document));
    p->image.config = buf_str(&p->config);
    return p->config.failed ? err_set(err, E_NOMEM, "out of memory for an image configuration")
                            : pull_config_parse(p->image.config, any_architecture, m, err);
}

static bool is_present(const struct pull *p, const char *digest)
{
    for (struct str rest = p->o.present, one; digest[0] && str_split(&rest, ' ', &one);)
        if (str_is(one, digest))
            return true;
    return false;
}

/* Sets image.present. A refusal of HEAD is no error yet: GET may work, or say why in its body. */
static int find_present(struct pull *p, struct err *err)
{
    const struct pull_reference *r = &p->image.reference;
    char path[2 * PULL_NAME_BYTES + PULL_DIGEST_BYTES];
    struct err why = {0};
    if (!p->o.present.n || (r->digest[0] && !is_present(p, r->digest)))
        return 0;
    STR_MUST_FORMAT(path, sizeof path, "/v2/%s/manifests/%s", r->repository, r->digest[0] ? r->digest : r->tag);
    const struct registry_request q = {.method = "HEAD", .path = path, .accept = accept_manifests,
                                       .head = document_head, .body = document_body, .ctx = p};
    int rc = registry_get(&p->registry, &q, &why);
    if (rc < 0 && (!p->registry.answered || p->registry.pause_ms >= 0 || rc == -E_UNAUTHORIZED))
        return err_set(err, -rc, "%s", why.text);
    const char *digest = r->digest[0] ? r->digest : p->head.digest;
    p->image.present = rc == 0 && is_present(p, digest);
    if (p->image.present)
        STR_MUST_COPY(p->image.digest, sizeof p->image.digest, str_of(digest));
    return 0;
}

static int find(struct pull *p, void *ctx, struct err *err)
{
    int rc = find_present(p, err);
    (void)ctx;
    if (rc < 0 || p->image.present)
        return rc;
    bool any_architecture = false;
    rc = find_manifest(p, &any_architecture, err);
    return rc < 0 ? rc : find_config(p, any_architecture, err);
}

/* ---- all endpoints in turn ---- */

typedef int ask_fn(struct pull *p, void *ctx, struct err *err);

/* Trouble of this machine's own: nobody else can help. */
static bool is_ours(int rc)
{
    return rc == -E_NOMEM || rc == -E_NO_SPACE;
}

static bool is_own_host(const struct http_url *url)
{
    return cstr_eq(url->host, "localhost") || cstr_eq(url->host, "127.0.0.1");
}

/* The error is of the last endpoint that answered, or of the first when none did; but a wrong digest, which is
 * worse than whatever the others say. The failure of the last other host follows it. ret_pause_ms: until the first
 * of them may be asked again, or -1. */
static int ask_each(struct pull *p, ask_fn *ask, void *ctx, int64_t *ret_pause_ms, struct err *err)
{
    const struct endpoint *answered = NULL, *reported = NULL;
    struct err chosen = {0}, other = {0};
    size_t count = p->endpoints.count, first = p->first;
    int rc = 0;
    *ret_pause_ms = -1;
    for (size_t i = 0; i < count && !is_ours(rc); i++) {
        const struct endpoint *e = &p->endpoints.at[(first + i) % count];
        char host[HTTP_HOST_BYTES + 16];
        struct err why = {0};
        if (answered && endpoint_other_scheme(e, answered))
            continue;
        open_registry(p, e);
        p->registry.answered = false;
        int failed = ask(p, ctx, &why);
        if (failed == 0) {
            p->first = (first + i) % count;
            return 0;
        }
        http_url_host(&e->url, host);
        log_debug("%s://%s: %s", e->url.https ? "https" : "http", host, why.text);
        err_wrap(&why, failed, "%s://%s", e->url.https ? "https" : "http", host);
        const bool replaces = rc == 0 || (p->registry.answered && rc != -E_CORRUPT) || is_ours(failed);
        if (reported && !endpoint_other_scheme(e, reported))
            other = replaces ? chosen : why;
        if (replaces) {
            rc = failed;
            chosen = why;
            reported = e;
        }
        answered = p->registry.answered ? e : answered;
        int64_t pause = p->registry.pause_ms;
        if (pause >= 0 && (*ret_pause_ms < 0 || pause < *ret_pause_ms))
            *ret_pause_ms = pause;
    }
    if (rc == -E_UNAVAILABLE && !answered && !reported->mirror && is_own_host(&reported->url))
        err_set(&other, E_UNAVAILABLE, "that is the node itself: use keelson image load, or --host-port %u for the registry of a development cluster's host",
                reported->url.port);
    return rc < 0 ? err_set(err, -rc, "%s%s%s", chosen.text, other.text[0] ? "; " : "", other.text) : 0;
}

static int wait_ms(struct pull *p, int64_t ms)
{
    struct loop *loop = p->o.io->loop;
    int64_t until = loop_now_ms(loop) + ms, left;
    int rc = 0;
    while (rc == 0 && (left = until - loop_now_ms(loop)) > 0)
        rc = loop_turn(loop, (int)left);
    return rc;
}

static int ask_all(struct pull *p, ask_fn *ask, void *ctx, struct err *err)
{
    int64_t pause = p->o.io->pause_ms ? p->o.io->pause_ms : PULL_PAUSE_MS, wanted;
    for (unsigned i = 1;; i++, pause *= 2) {
        int rc = ask_each(p, ask, ctx, &wanted, err);
        if (rc == 0 || wanted < 0 || i == PULL_TRIES)
            return rc;
        if (wanted > URL_MAX_RETRY_AFTER_MS)
            return err_wrap(err, rc, "the registry is rate limiting: retry after %lld s", (long long)wanted / 1000);
        if (wait_ms(p, wanted > pause ? wanted : pause) < 0)
            return rc;
        err_clear(err);
    }
}

int pull_find(struct pull *p, const struct pull_image **ret_image, struct err *err)
{
    int rc = ask_all(p, find, NULL, err);
    p->image.endpoint = p->first;
    p->image.login = p->endpoints.at[p->first].login.position;
    if (rc == 0 && p->o.keys)
        rc = ask_all(p, pull_find_signature, NULL, err);
    p->first = p->image.endpoint;
    if (rc == 0)
        *ret_image = &p->image;
    return rc;
}

/* ---- layers ---- */

struct transfer {
    const struct pull_layer *layer;
    const struct pull_file *file;
    struct pull_hash hash;
    uint64_t done;
};

static int transfer_head(void *ctx, const struct response *r, struct err *err)
{
    struct transfer *t = ctx;
    char want[32];
    if (r->status == 206) {
        snprintf(want, sizeof want, "bytes %llu-", (unsigned long long)t->done);
        return str_starts(str_of(r->content_range), str_of(want))
                   ? 0 : err_set(err, E_SYNTAX, "the registry resumed at a different offset than requested");
    }
    if (r->content_length >= 0 && r->content_length != t->layer->size_bytes)
        return err_set(err, E_CORRUPT, "layer %s: expected %lld bytes, the registry has %lld", t->layer->digest,
                       (long long)t->layer->size_bytes, (long long)r->content_length);
    t->done = 0; /* all over again */
    pull_hash_init(&t->hash, t->layer->digest);
    return 0;
}

static int transfer_body(void *ctx, struct str bytes, struct err *err)
{
    struct transfer *t = ctx;
    if (bytes.n > (uint64_t)t->layer->size_bytes - t->done)
        return err_set(err, E_CORRUPT, "layer %s: more than the %lld bytes expected", t->layer->digest,
                       (long long)t->layer->size_bytes);
    int rc = t->file->write(t->file->ctx, t->done, bytes, err);
    if (rc < 0)
        return rc;
    pull_hash_update(&t->hash, bytes);
    t->done += bytes.n;
    return 0;
}

static bool interrupted(int rc)
{
    return rc == -E_CLOSED || rc == -E_TIMEOUT || rc == -E_UNAVAILABLE || rc == -E_IO;
}

static int check(struct transfer *t, struct err *err)
{
    char got[PULL_DIGEST_BYTES];
    pull_hash_final(&t->hash, got);
    pull_hash_init(&t->hash, t->layer->digest);
    t->done = 0;
    return strcmp(got, t->layer->digest) == 0
               ? 0 : err_set(err, E_CORRUPT, "digest mismatch: expected %s, got %s", t->layer->digest, got);
}

/* One request for what is missing. */
static int fetch_rest(struct registry *from, struct transfer *t, const char *path, bool patient, struct err *err)
{
    uint64_t size = (uint64_t)t->layer->size_bytes;
    struct registry_request q = {.path = path, .from = t->done, .patient = patient,
                                 .head = transfer_head, .body = transfer_body, .ctx = t};
    err_clear(err);
    int rc = registry_get(from, &q, err);
    if (rc == 0 && t->done < size)
        rc = err_set(err, E_CLOSED, "received only %llu of %lld bytes", (unsigned long long)t->done, (long long)size);
    if (rc == 0 || (interrupted(rc) && t->done == size && size))
        return check(t, err); /* all is here; how the connection ended does not matter */
    return rc;
}

/* From one endpoint, resumed as long as something comes. What it gave stays for the next one. */
static int fetch(struct pull *p, void *ctx, struct err *err)
{
    struct transfer *t = ctx;
    bool mixed = t->done > 0; /* with what another endpoint gave */
    char path[2 * PULL_NAME_BYTES + PULL_DIGEST_BYTES];
    STR_MUST_FORMAT(path, sizeof path, "/v2/%s/blobs/%s", p->image.reference.repository, t->layer->digest);
    for (unsigned i = 1;; i++) {
        uint64_t before = t->done;
        int rc = fetch_rest(&p->registry, t, path, true, err);
        if ((rc == -E_CORRUPT || rc == -E_BAD_REQUEST) && mixed) {
            t->done = 0;
            pull_hash_init(&t->hash, t->layer->digest);
            mixed = false; /* the whole of this one may be right */
            continue;
        }
        if (!interrupted(rc) || p->registry.pause_ms >= 0)
            return rc;
        if (!p->registry.answered || i >= PULL_TRIES) {
            p->registry.pause_ms = rc == -E_TIMEOUT ? -1 : 0; /* it was there a moment ago */
            return rc;
        }
        if (t->done > before + TRY_BYTES)
            i = 0; /* it goes on, if slowly */
    }
}

/* Each is asked once. What one gave before it broke off stays for the registry. */
static bool fetch_from_neighbors(struct pull *p, struct transfer *t)
{
    char path[1 + PULL_DIGEST_BYTES];
    STR_MUST_FORMAT(path, sizeof path, "/%s", t->layer->diff_id);
    for (uint32_t i = 0; i < json_count(p->o.neighbors) && i < PULL_NEIGHBORS; i++) {
        struct registry_options o = {.io = p->o.io, .tls = p->o.neighbor_tls, .direct = true, .repository = ""};
        struct registry neighbor;
        struct err why = {0};
        if (p->shunned[i] || http_url_parse(json_str(json_at(p->o.neighbors, i)), &o.endpoint, NULL) < 0)
            continue;
        registry_init(&neighbor, &o);
        int rc = fetch_rest(&neighbor, t, path, false, &why);
        registry_done(&neighbor);
        if (rc == 0) {
            log_info("layer %s came from node %s", t->layer->digest, o.endpoint.host);
            return true;
        }
        p->shunned[i] = rc != -E_NOT_FOUND;
        if (p->shunned[i])
            log_warn("node %s cannot provide layer %s: %s", o.endpoint.host, t->layer->digest, why.text);
    }
    return false;
}

int pull_layer(struct pull *p, const struct pull_layer *l, const struct pull_file *file, struct err *err)
{
    struct transfer t = {.layer = l, .file = file};
    pull_hash_init(&t.hash, l->digest);
    if (file->begun.n && file->begun.n <= (uint64_t)l->size_bytes) {
        pull_hash_update(&t.hash, file->begun);
        t.done = file->begun.n;
        if (t.done == (uint64_t)l->size_bytes && check(&t, NULL) == 0)
            return 0;
    }
    if (fetch_from_neighbors(p, &t))
        return 0;
    int rc = ask_all(p, fetch, &t, err);
    return rc < 0 ? err_wrap(err, rc, "layer %s", l->digest) : 0;
}
