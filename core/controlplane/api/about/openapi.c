/*
 * The OpenAPI documents: v3 for each group version, v2 for all of them. With CRDs they may have
 * hundreds of megabytes, so they are written in steps, and no faster than they are read.
 * A document is identified by the release and the digests of its CRDs, so neither its ETag nor the
 * index needs a byte of it.
 */
#include "controlplane/api/about/discovery.h"
#include "controlplane/api/aggregate/aggregate.h"
#include "controlplane/api/aggregate/swagger.h"
#include "controlplane/api/crd/crd.h"
#include "controlplane/api/envtest.h"
#include "controlplane/api/pacer.h"
#include "controlplane/api/server.h"
#include "controlplane/api/status.h"
#include "lib/base/str_buffer.h"
#include "lib/base/version.h"
#include "lib/codec/json_format.h"

enum { DOCUMENT_BYTES = 24 * 1024 * 1024 };

struct sources { /* of a document, besides the tables */
    struct crd *const *crds;
    struct swagger *const *swaggers; /* of aggregated servers */
    size_t crd_count, swagger_count;
};

struct openapi_reply {
    struct openapi_writer writer;
    struct paced paced;
    enum { BEGIN, PATHS, SCHEMAS, END } next;
    struct crd **crds;
    struct swagger **swaggers;
    struct map written;
    size_t count, swagger_count, at;
    struct str version; /* the only one, or NULL: all */
};

/* The CRDs of a v3 document, borrowed. */
static size_t crds_of_version(const struct catalog *all, size_t version, struct crd **ret)
{
    size_t count = 0;
    if (catalog_is_built_in(all->versions[version]))
        return 0;
    for (size_t i = all->first[version]; i < all->resource_count; i = all->next[i]) {
        const struct crd_version *v = crd_of(all->resources[i]);
        if (v && v->main == all->resources[i])
            ret[count++] = (struct crd *)v->crd;
    }
    return count;
}

static void digest_of(struct sources s, char ret[SHA256_HEX])
{
    struct sha256 hash;
    uint8_t digest[SHA256_BYTES];
    sha256_init(&hash);
    sha256_update(&hash, keelson_version, strlen(keelson_version));
    for (size_t i = 0; i < s.crd_count; i++)
        sha256_update(&hash, s.crds[i]->digest, SHA256_BYTES);
    for (size_t i = 0; i < s.swagger_count; i++)
        sha256_update(&hash, s.swaggers[i]->digest, SHA256_BYTES);
    sha256_final(&hash, digest);
    hex_encode(ret, digest, sizeof digest);
}

/* ---- a document in pieces ---- */

static void reply_free(struct api_request *r)
{
    struct openapi_reply *d = r->state;
    r->state = NULL;
    for (size_t i = 0; i < d->count; i++)
        crd_unref(d->crds[i]);
    for (size_t i = 0; i < d->swagger_count; i++)
        swagger_unref(d->swaggers[i]);
    mem_free(d->crds);
    mem_free(d->swaggers);
    map_done(&d->written, NULL);
    openapi_writer_done(&d->writer);
    paced_done(&d->paced);
    mem_free(d);
}

static int write_next(struct openapi_reply *d)
{
    int rc = 0;
    if (d->next == BEGIN)
        rc = openapi_begin(&d->writer);
    else if (d->at < d->count)
        return crd_openapi_put(&d->writer, d->crds[d->at++], d->version,
                               d->next == PATHS ? CRD_OPENAPI_PATHS : CRD_OPENAPI_SCHEMAS);
    else if (d->at < d->count + d->swagger_count)
        return (d->next == PATHS ? swagger_put_paths : swagger_put_definitions)(d->swaggers[d->at++ - d->count], &d->writer);
    else
        rc = d->next == PATHS ? openapi_begin_schemas(&d->writer) : openapi_end(&d->writer);
    if (rc == OPENAPI_MORE)
        return 0;
    d->next++;
    d->at = 0;
    return rc;
}

static void write_piece(struct api_request *r)
{
    struct openapi_reply *d = r->state;
    int rc = 0;
    while (rc == 0 && d->next != END && paced_has_time(&d->paced)) {
        const size_t before = buf_len(&d->paced.out);
        rc = write_next(d);
        d->paced.cost += PACER_PARSE_COST * (buf_len(&d->paced.out) - before);
    }
    if (rc < 0)
        paced_abort(r, err_text(rc));
    else if (d->next == END)
        paced_finish(&d->paced);
}

static bool reply_new(struct api_request *r, struct openapi_writer writer, struct str version,
                      struct sources s)
{
    struct openapi_reply *d = mem_zalloc(sizeof *d);
    if (!d)
        return false;
    paced_init(&d->paced, r, write_piece);
    d->writer = writer;
    d->writer.out = &d->paced.out;
    d->version = version;
    r->state = d;
    r->on_cancel = reply_free;
    if (!(d->crds = mem_calloc(s.crd_count + 1, sizeof *d->crds)) ||
        !(d->swaggers = mem_calloc(s.swagger_count + 1, sizeof *d->swaggers)))
        return false;
    for (; d->count < s.crd_count; d->count++)
        d->crds[d->count] = crd_ref(s.crds[d->count]);
    for (; d->swagger_count < s.swagger_count; d->swagger_count++)
        d->swaggers[d->swagger_count] = swagger_ref(s.swaggers[d->swagger_count]);
    d->writer.written = s.swagger_count ? &d->written : NULL;
    return true;
}

/* version.p NULL: all versions of the CRDs. */
static void reply_document(struct api_request *r, struct openapi_writer writer, struct str version,
                           struct sources s)
{
    const char *content_type = writer.document == OPENAPI_V2_PROTOBUF
                                   ? "application/com.github.proto-openapi.spec.v2.v1.0+protobuf"
                                   : "application/json";
    char etag[SHA256_HEX], quoted[SHA256_HEX + 4];
    digest_of(s, etag);
    STR_MUST_FORMAT(quoted, sizeof quoted, "\"%s\"", etag);
    bool same = str_is(r->if_none_match, quoted);
    if (!same && !reply_new(r, writer, version, s)) {
        fail_memory(r);
        return;
    }
    struct api_header headers[] = {{STR("content-type"), str_of(content_type)},
                                   {STR("etag"), str_of(quoted)},
                                   {STR("vary"), STR("Accept")},
                                   {STR("cache-control"), STR("public")},
                                   {STR(API_HEADER_LARGE), STR("1")}};
    r->head_sent = true;
    r->status = same ? 304 : 200;
    if (!r->ops->head(r->ctx, r->status, headers, same ? 4 : 5)) {
        request_gone(r);
    } else if (same) {
        request_end(r);
    } else {
        paced_start(r);
    }
}

/* ---- v3 ---- */

/* Returns room for the CRDs of any of its versions. NULL: answered. */
static struct crd **read_catalog(struct api_request *r, struct str group, struct catalog *ret)
{
    struct crd **crds = catalog_of_group(r->api, &r->arena, group, ret) < 0
                            ? NULL
                            : arena_alloc(&r->arena, (ret->resource_count + 1) * sizeof *crds);
    if (!crds)
        fail_memory(r);
    return crds;
}

/* Another server's documents are asked of it; while it is away they are not there, and no others
 * miss for it. The hash of a document is part of its address, so clients may keep it for ever. */
static void reply_v3_index(struct api_request *r)
{
    struct catalog all;
    struct crd **crds = read_catalog(r, str_make(NULL, 0), &all);
    if (!crds)
        return;
    struct buf out CLEANUP_BUF;
    const char *before = "";
    buf_init(&out, DOCUMENT_BYTES);
    buf_puts(&out, "{\"paths\":{");
    for (size_t i = 0; i < all.version_count; i++) {
        struct schema_group_version gv = all.versions[i];
        char hash[SHA256_HEX] = "", path[600];
        const struct aggregate *g = aggregate_serving(r->api, str_of(gv.group), str_of(gv.version));
        if (g && !(g->openapi.has_v3 ? g->available : g->openapi.v2 != NULL))
            continue;
        if (!g)
            digest_of((struct sources){.crds = crds, .crd_count = crds_of_version(&all, i, crds)}, hash);
        STR_MUST_FORMAT(path, sizeof path, "%s%s/%s", gv.group[0] ? "apis/" : "api", gv.group, gv.version);
        json_format(&out, "%s\"%s\":{\"serverRelativeURL\":\"/openapi/v3/%s%s%s\"}", before, path,
                    path, hash[0] ? "?hash=" : "", hash);
        before = ",";
    }
    buf_puts(&out, "}}\n");
    reply_hashed(r, "application/json", &out);
}

/* path: "api/v1" or "apis/apps/v1" */
static void reply_v3(struct api_request *r, struct str path)
{
    struct str rest = path, root, group = STR(""), version = STR("");
    struct openapi_writer writer = {.document = OPENAPI_V3_JSON};
    struct catalog all;
    size_t count = 0;
    bool ok = str_split(&rest, '/', &root) && (str_is(root, "api") || str_is(root, "apis"));
    if (ok && str_is(root, "apis"))
        ok = str_split(&rest, '/', &group) && group.n;
    ok = ok && str_split(&rest, '/', &version) && !rest.p;
    struct crd **crds = read_catalog(r, group, &all);
    if (!crds)
        return;
    for (size_t i = 0; ok && i < all.version_count; i++) {
        if (!str_is(version, all.versions[i].version))
            continue;
        count = crds_of_version(&all, i, crds);
        if (catalog_is_built_in(all.versions[i]))
            writer.built_in = all.versions[i];
    }
    const struct aggregate *g = ok ? aggregate_serving(r->api, group, version) : NULL;
    if (g && g->openapi.v2)
        reply_document(r, (struct openapi_writer){.document = OPENAPI_V3_JSON}, version,
                       (struct sources){.swaggers = &g->openapi.v2, .swagger_count = 1});
    else if (count || writer.built_in.group)
        reply_document(r, writer, version, (struct sources){.crds = crds, .crd_count = count});
    else
        fail_no_route(r);
}

static bool serves(const void *api, const char *group, const char *version)
{
    return api_serves_version(api, group, version);
}

static void reply_v2(struct api_request *r)
{
    const struct str all = {NULL, 0};
    const bool protobuf = str_find(r->accept_header, STR("proto-openapi")) >= 0;
    const struct openapi_writer writer = {
        .document = protobuf ? OPENAPI_V2_PROTOBUF : OPENAPI_V2_JSON, .serves = serves, .ctx = r->api};
    const struct aggregate *g;
    size_t servers = 0;
    LIST_EACH(g, aggregates_all(r->api), link)
        servers++;
    struct swagger **swaggers = arena_alloc(&r->arena, (servers + 1) * sizeof *swaggers);
    struct sources s = {.swaggers = swaggers};
    LIST_EACH(g, aggregates_all(r->api), link)
        if (swaggers && g->openapi.v2 && !g->built_in)
            swaggers[s.swagger_count++] = g->openapi.v2;
    if (!swaggers || crd_all(r->api, all, &s.crds, &s.crd_count) < 0)
        fail_memory(r);
    else
        reply_document(r, writer, all, s);
}

bool openapi_handle(struct api_request *r, struct str path)
{
    if (str_is(path, "/openapi/v3"))
        reply_v3_index(r);
    else if (str_starts(path, STR("/openapi/v3/")))
        reply_v3(r, str_make(path.p + 12, path.n - 12));
    else if (str_is(path, "/openapi/v2"))
        reply_v2(r);
    else
        return false;
    return true;
}
