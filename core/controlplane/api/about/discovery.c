/*
 * What there is: the discovery documents in both forms, and the version. They are written when asked
 * for; openapi.c has the schemas.
 */
#include <stdio.h>

#include "controlplane/api/about/discovery.h"
#include "controlplane/api/aggregate/aggregate.h"
#include "controlplane/api/conversion/conversion.h"
#include "controlplane/api/next_turn.h"
#include "controlplane/api/reply.h"
#include "controlplane/api/request.h"
#include "controlplane/api/server.h"
#include "controlplane/api/status.h"
#include "lib/base/arch.h"
#include "lib/base/kubernetes.h"
#include "lib/base/str_buffer.h"
#include "lib/base/version.h"
#include "lib/codec/json_format.h"

enum { DOCUMENT_BYTES = 24 * 1024 * 1024 };

static void put_strings(struct buf *out, const char *name, const char *const *list)
{
    if (!list || !list[0])
        return;
    json_format(out, ",\"%s\":[", name);
    for (size_t i = 0; list[i]; i++)
        json_format(out, "%s\"%s\"", i ? "," : "", list[i]);
    buf_putc(out, ']');
}

/* In upstream's order, which is the alphabet's. */
static void put_verbs(struct buf *out, const struct schema_resource *res)
{
    static const enum schema_verb order[] = {SCHEMA_CREATE, SCHEMA_DELETE, SCHEMA_DELETECOLLECTION,
                                             SCHEMA_GET,    SCHEMA_LIST,   SCHEMA_PATCH,
                                             SCHEMA_UPDATE, SCHEMA_WATCH};
    unsigned verbs = schema_resource_verbs(res);
    bool first = true;
    /* A connect subresource shows the methods it takes. */
    if (verbs & SCHEMA_CONNECT) {
        bool proxy = cstr_eq(schema_resource_subresource(res), "proxy");
        buf_puts(out, proxy ? ",\"verbs\":[\"create\",\"delete\",\"get\",\"patch\",\"update\"]"
                      : schema_resource_group(res)[0] ? ",\"verbs\":[\"create\"]" /* repair */
                            : ",\"verbs\":[\"create\",\"get\"]");
        return;
    }
    buf_puts(out, ",\"verbs\":[");
    for (size_t i = 0; i < sizeof order / sizeof order[0]; i++)
        if (verbs & order[i]) {
            json_format(out, "%s\"%s\"", first ? "" : ",", schema_verb_name(order[i]));
            first = false;
        }
    buf_putc(out, ']');
}

/* ---- the plain form ---- */

/* Tells clients when objects move to another form in the store. */
static void put_storage_hash(struct buf *out, const struct schema_resource *res)
{
    const struct schema_resource *stored = conversion_storage(res);
    uint8_t digest[SHA256_BYTES];
    char form[512], hash[16];
    if (schema_resource_subresource(res)[0] || !(schema_resource_verbs(res) & SCHEMA_LIST))
        return;
    if (!str_format(form, sizeof form, "%s/%s/%s", schema_resource_group(stored),
                    schema_resource_version(stored), schema_resource_kind(stored)))
        return; /* no stored kind has such long names */
    sha256_of(str_of(form), digest);
    base64_encode(hash, digest, 8);
    json_format(out, ",\"storageVersionHash\":\"%s\"", hash);
}

static void write_resource_list(struct buf *out, const struct catalog *all, size_t version)
{
    const struct schema_group_version gv = all->versions[version];
    bool first = true;
    json_format(out,
                "{\"kind\":\"APIResourceList\",\"apiVersion\":\"v1\",\"groupVersion\":\"%s%s%s\","
                "\"resources\":[",
                gv.group, gv.group[0] ? "/" : "", gv.version);
    for (size_t i = all->first[version]; i < all->resource_count; i = all->next[i]) {
        const struct schema_resource *res = all->resources[i];
        json_format(out, "%s{\"name\":\"%s\",\"singularName\":\"%s\",\"namespaced\":%s",
                    first ? "" : ",", schema_resource_name(res), schema_resource_singular(res),
                    schema_resource_namespaced(res) ? "true" : "false");
        first = false;
        if (!cstr_eq(schema_resource_kind_group(res), gv.group) ||
            !cstr_eq(schema_resource_kind_version(res), gv.version))
            json_format(out, ",\"group\":\"%s\",\"version\":\"%s\"", schema_resource_kind_group(res),
                        schema_resource_kind_version(res));
        json_format(out, ",\"kind\":\"%s\"", schema_resource_kind(res));
        put_verbs(out, res);
        put_strings(out, "shortNames", schema_resource_short_names(res));
        put_strings(out, "categories", schema_resource_categories(res));
        put_storage_hash(out, res);
        buf_putc(out, '}');
    }
    buf_puts(out, "]}\n");
}

static void put_version(struct buf *out, struct schema_group_version gv)
{
    json_format(out, "{\"groupVersion\":\"%s/%s\",\"version\":\"%s\"}", gv.group, gv.version,
                gv.version);
}

/* first: the index of its preferred version. head: with kind and apiVersion. */
static void write_group(struct buf *out, const struct catalog *all, size_t first, bool head)
{
    const struct schema_group_version preferred = all->versions[first];
    buf_puts(out, head ? "{\"kind\":\"APIGroup\",\"apiVersion\":\"v1\"," : "{");
    json_format(out, "\"name\":\"%s\",\"versions\":[", preferred.group);
    for (size_t i = first; i < all->version_count && cstr_eq(all->versions[i].group, preferred.group); i++) {
        if (i > first)
            buf_putc(out, ',');
        put_version(out, all->versions[i]);
    }
    buf_puts(out, "],\"preferredVersion\":");
    put_version(out, preferred);
    buf_putc(out, '}');
}

static void write_group_list(struct buf *out, const struct catalog *all)
{
    const char *last = "";
    bool first = true;
    buf_puts(out, "{\"kind\":\"APIGroupList\",\"apiVersion\":\"v1\",\"groups\":[");
    for (size_t i = 0; i < all->version_count; i++) {
        struct schema_group_version gv = all->versions[i];
        if (!gv.group[0] || cstr_eq(gv.group, last))
            continue;
        last = gv.group;
        if (!first)
            buf_putc(out, ',');
        first = false;
        write_group(out, all, i, false);
    }
    buf_puts(out, "]}\n");
}

/* ---- the aggregated form ---- */

static void put_response_kind(struct buf *out, const struct schema_resource *res)
{
    json_format(out, "\"responseKind\":{\"group\":\"%s\",\"version\":\"%s\",\"kind\":\"%s\"}",
                schema_resource_kind_group(res), schema_resource_kind_version(res),
                schema_resource_kind(res));
}

static void put_resource_v2(struct buf *out, const struct catalog *all, size_t index)
{
    const struct schema_resource *res = all->resources[index];
    json_format(out, "{\"resource\":\"%s\",", schema_resource_plural(res));
    put_response_kind(out, res);
    json_format(out, ",\"scope\":\"%s\",\"singularResource\":\"%s\"",
                schema_resource_namespaced(res) ? "Namespaced" : "Cluster",
                schema_resource_singular(res));
    put_verbs(out, res);
    put_strings(out, "shortNames", schema_resource_short_names(res));
    put_strings(out, "categories", schema_resource_categories(res));
    bool first = true;
    for (size_t i = index + 1; i < all->resource_count; i++) {
        const struct schema_resource *sub = all->resources[i];
        if (!schema_resource_subresource(sub)[0] ||
            !cstr_eq(schema_resource_plural(sub), schema_resource_plural(res)) ||
            !cstr_eq(schema_resource_group(sub), schema_resource_group(res)) ||
            !cstr_eq(schema_resource_version(sub), schema_resource_version(res)))
            break;
        json_format(out, "%s{\"subresource\":\"%s\",", first ? ",\"subresources\":[" : ",",
                    schema_resource_subresource(sub));
        first = false;
        put_response_kind(out, sub);
        put_verbs(out, sub);
        buf_putc(out, '}');
    }
    buf_puts(out, first ? "}" : "]}");
}

static void put_version_v2(struct buf *out, struct api *api, const struct catalog *all, size_t version)
{
    const struct schema_group_version gv = all->versions[version];
    bool first = true;
    const struct aggregate *g = aggregate_serving(api, str_of(gv.group), str_of(gv.version));
    if (g) {
        /* What other servers list must leave room for the rest. */
        const bool fits = buf_len(out) + buf_len(&g->resources) < DOCUMENT_BYTES / 2;
        const struct str resources = fits && buf_len(&g->resources) ? buf_str(&g->resources) : STR("[]");
        json_format(out, "{\"version\":\"%s\",\"resources\":" STR_FMT ",\"freshness\":\"%s\"}", gv.version,
                    STR_ARG(resources), fits && g->current ? "Current" : "Stale");
        return;
    }
    json_format(out, "{\"version\":\"%s\",\"resources\":[", gv.version);
    for (size_t i = all->first[version]; i < all->resource_count; i = all->next[i]) {
        const struct schema_resource *res = all->resources[i];
        if (schema_resource_subresource(res)[0])
            continue;
        if (!first)
            buf_putc(out, ',');
        first = false;
        put_resource_v2(out, all, i);
    }
    buf_puts(out, "],\"freshness\":\"Current\"}");
}

static void write_aggregated(struct buf *out, struct api *api, const struct catalog *all, bool core, struct str version)
{
    const char *last = NULL;
    json_format(out,
                "{\"kind\":\"APIGroupDiscoveryList\",\"apiVersion\":\"apidiscovery.k8s.io/" STR_FMT
                "\",\"metadata\":{},\"items\":[",
                STR_ARG(version));
    for (size_t i = 0; i < all->version_count; i++) {
        struct schema_group_version gv = all->versions[i];
        if (!gv.group[0] != core)
            continue;
        if (cstr_eq(last, gv.group)) {
            buf_putc(out, ',');
        } else {
            json_format(
                out, "%s{\"metadata\":{\"name\":\"%s\",\"creationTimestamp\":null},\"versions\":[",
                last ? "]}," : "", gv.group);
            last = gv.group;
        }
        put_version_v2(out, api, all, i);
    }
    buf_puts(out, last ? "]}]}\n" : "]}\n");
}

/* ---- answers ---- */

void reply_hashed(struct api_request *r, const char *content_type, const struct buf *out)
{
    char etag[SHA256_HEX], quoted[SHA256_HEX + 4], digits[24];
    struct str bytes = buf_str(out);
    if (out->failed) {
        fail_memory(r);
        return;
    }
    sha256_hex_of(bytes, etag);
    STR_MUST_FORMAT(quoted, sizeof quoted, "\"%s\"", etag);
    snprintf(digits, sizeof digits, "%zu", bytes.n);
    bool same = str_is(r->if_none_match, quoted);
    struct api_header headers[] = {{STR("content-type"), str_of(content_type)},
                                   {STR("etag"), str_of(quoted)},
                                   {STR("vary"), STR("Accept")},
                                   {STR("cache-control"), STR("public")},
                                   {STR("content-length"), str_of(digits)}};
    r->head_sent = true;
    r->status = same ? 304 : 200;
    if (!r->ops->head(r->ctx, same ? 304 : 200, headers, same ? 4 : 5) ||
        (!same && bytes.n && r->ops->body(r->ctx, bytes) < 0))
        request_gone(r);
    else
        request_end(r);
}

/* Indented for curl and browsers, as objects are. */
static void reply_discovery(struct api_request *r, const char *content_type, const struct buf *out)
{
    struct buf pretty CLEANUP_BUF;
    struct json *tree;
    buf_init(&pretty, DOCUMENT_BYTES);
    if (!r->accept.pretty || json_parse(&r->arena, buf_str(out), NULL, &tree, NULL) < 0) {
        reply_hashed(r, content_type, out);
        return;
    }
    json_write_pretty(&pretty, tree);
    buf_putc(&pretty, '\n');
    reply_hashed(r, content_type, &pretty);
}

static void reply_root(struct api_request *r, struct buf *out, const struct catalog *all, bool core)
{
    if (r->accept.form == FORM_DISCOVERY) {
        char type[100];
        STR_MUST_FORMAT(type, sizeof type,
                        "application/json;g=apidiscovery.k8s.io;v=" STR_FMT ";as=APIGroupDiscoveryList",
                        STR_ARG(r->accept.version));
        write_aggregated(out, r->api, all, core, r->accept.version);
        reply_discovery(r, type, out);
        return;
    }
    if (core)
        json_format(out,
                    "{\"kind\":\"APIVersions\",\"versions\":[\"v1\"],\"serverAddressByClientCIDRs\":"
                    "[{\"clientCIDR\":"
                    "\"0.0.0.0/0\",\"serverAddress\":\"%s:%u\"}]}\n",
                    r->api->node_addr, (unsigned)r->api->port);
    else
        write_group_list(out, all);
    reply_discovery(r, "application/json", out);
}

static void reply_version(struct api_request *r, struct buf *out)
{
    json_format(
        out,
        "{\n  \"major\": \"1\",\n  \"minor\": \"" KUBERNETES_MINOR "\",\n"
        "  \"gitVersion\": \"" KUBERNETES_VERSION "+keelson\",\n"
        "  \"gitCommit\": \"%s\",\n  \"gitTreeState\": \"clean\",\n"
        "  \"buildDate\": \"1970-01-01T00:00:00Z\",\n  \"goVersion\": \"none\",\n"
        "  \"compiler\": \"gcc\",\n  \"platform\": \"linux/" ARCH_NAME "\"\n}",
        keelson_version);
    reply_bytes(r, 200, "application/json", buf_str(out));
}

/* ---- routes ---- */

static void reply_paths(struct api_request *r, struct buf *out, const struct catalog *all)
{
    buf_puts(out, "{\n  \"paths\": [\n    \"/api\",\n    \"/api/v1\",\n    \"/apis\"");
    for (size_t i = 0; i < all->version_count; i++) {
        struct schema_group_version gv = all->versions[i];
        if (gv.group[0])
            buf_printf(out, ",\n    \"/apis/%s\",\n    \"/apis/%s/%s\"", gv.group, gv.group,
                       gv.version);
    }
    buf_puts(out,
             ",\n    \"/healthz\",\n    \"/livez\",\n    \"/openapi/v2\",\n    \"/openapi/v3\",\n"
             "    \"/readyz\",\n    \"/version\"\n  ]\n}");
    reply_bytes(r, 200, "application/json", buf_str(out));
}

/* all: of the group in the path. */
static bool reply_group(struct api_request *r, struct buf *out, const struct catalog *all,
                        struct str path)
{
    struct str rest = path, part[3];
    size_t n = 0;
    while (n < 3 && str_split(&rest, '/', &part[n]))
        n++;
    if (rest.p || n == 0)
        return false;
    bool core = str_is(part[0], "api");
    if (n == 2 && !core) {
        if (!part[1].n || !all->version_count)
            return false;
        write_group(out, all, 0, true);
        buf_putc(out, '\n');
        reply_discovery(r, "application/json", out);
        return true;
    }
    if (n != (core ? 2 : 3))
        return false;
    for (size_t i = 0; i < all->version_count; i++) {
        struct schema_group_version gv = all->versions[i];
        if (str_is(core ? STR("") : part[1], gv.group) && str_is(part[n - 1], gv.version)) {
            write_resource_list(out, all, i);
            reply_discovery(r, "application/json", out);
            return true;
        }
    }
    return false;
}

static void on_resume(void *ctx)
{
    struct api_request *r = ctx;
    request_enter(r);
    if (!discovery_handle(r))
        fail_no_route(r);
    request_leave(r);
}

static void cancel_resume(struct api_request *r)
{
    next_turn_cancel(r->state);
}

static void resume_later(struct api_request *r)
{
    if (!r->state && !(r->state = arena_alloc(&r->arena, sizeof(struct next_turn)))) {
        fail_memory(r);
        return;
    }
    r->on_cancel = cancel_resume;
    next_turn_init(r->state, r->api->loop, on_resume, r);
    next_turn_schedule(r->state);
}

bool discovery_handle(struct api_request *r)
{
    struct str path = r->url.path, root, group = {NULL, 0};
    struct buf out CLEANUP_BUF;
    struct catalog all;
    buf_init(&out, DOCUMENT_BYTES);
    if (!cstr_eq(r->url.verb, "get") || !str_starts(path, STR("/")))
        return false;
    if (path.n > 1 && path.p[path.n - 1] == '/')
        path.n--;
    if (str_is(path, "/version")) {
        reply_version(r, &out);
        return true;
    }
    const struct str relative = str_make(path.p + 1, path.n - 1);
    struct str rest = relative;
    if (!str_split(&rest, '/', &root))
        root = STR("");
    const bool core = str_is(root, "api"), is_root = !rest.p;
    if (core)
        group = STR("");
    else if (str_is(root, "apis"))
        str_split(&rest, '/', &group);
    else if (relative.n && !str_is(root, "openapi"))
        return false;
    if (!core && !crds_loaded(r->api))
        resume_later(r);
    else if (str_is(root, "openapi"))
        return openapi_handle(r, path);
    else if (catalog_of_group(r->api, &r->arena, group, &all) < 0)
        fail_memory(r);
    else if (!relative.n)
        reply_paths(r, &out, &all);
    else if (is_root)
        reply_root(r, &out, &all, core);
    else
        return reply_group(r, &out, &all, relative);
    return true;
}
