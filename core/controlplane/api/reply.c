/*
 * Objects in the form that the client asked for: as they are (a copy of the stored bytes with
 * apiVersion, kind and resourceVersion spliced in), as metadata only, or as a Table. JSON, YAML, and
 * objects also as protobuf (reply_protobuf.c).
 */
#include <stdio.h>
#include <stdlib.h>

#include "controlplane/api/audit/audit.h"
#include "controlplane/api/object.h"
#include "controlplane/api/redaction.h"
#include "controlplane/api/reply.h"
#include "controlplane/api/server.h"
#include "controlplane/api/status.h"
#include "controlplane/api/verbs/watch.h"
#include "lib/codec/json_format.h"
#include "lib/codec/yaml/yaml.h"
#include "kube/schema/printers/printers.h"
#include "kube/schema/protobuf/protobuf.h"

enum { SPLICED_BYTES = 128 }; /* usual size of kind, apiVersion and resourceVersion */

/* ---- Accept ---- */

static bool parse_form(struct accept *to, struct str as)
{
    bool v1 = str_is(to->version, "v1");
    if (!as.n)
        return true;
    if (str_is(to->group, "meta.k8s.io") && (v1 || str_is(to->version, "v1beta1"))) {
        to->form = str_is(as, "Table") ? FORM_TABLE : FORM_PARTIAL;
        return str_is(as, "Table") || str_is(as, "PartialObjectMetadata") ||
               str_is(as, "PartialObjectMetadataList");
    }
    to->form = FORM_DISCOVERY;
    return str_is(to->group, "apidiscovery.k8s.io") && str_is(as, "APIGroupDiscoveryList") &&
           (str_is(to->version, "v2") || str_is(to->version, "v2beta1"));
}

static bool parse_one(struct str entry, struct accept *ret)
{
    struct accept to = {MEDIA_JSON, FORM_OBJECT, false, STR(""), STR("")};
    struct str part, as = STR("");
    if (!str_split(&entry, ';', &part))
        return false;
    part = str_trim(part);
    if (str_eq_nocase(part, STR("application/yaml")))
        to.media = MEDIA_YAML;
    else if (str_eq_nocase(part, STR("application/vnd.kubernetes.protobuf")))
        to.media = MEDIA_PROTOBUF;
    else if (!str_eq_nocase(part, STR("application/json")) && !str_is(part, "*/*") &&
             !str_is(part, "application/*"))
        return false;
    while (str_split(&entry, ';', &part)) {
        part = str_trim(part);
        if (str_starts(part, STR("as=")))
            as = str_make(part.p + 3, part.n - 3);
        else if (str_starts(part, STR("v=")))
            to.version = str_make(part.p + 2, part.n - 2);
        else if (str_starts(part, STR("g=")))
            to.group = str_make(part.p + 2, part.n - 2);
        else if (str_starts(part, STR("stream=")) && part.n > 7 && !str_is(part, "stream=watch"))
            return false;
    }
    if (!parse_form(&to, as) || (to.media == MEDIA_PROTOBUF && to.form != FORM_OBJECT && to.form != FORM_PARTIAL))
        return false;
    *ret = to;
    return true;
}

/* What is asked and answered in one breath is no thing to be shown as a row. */
static bool form_allowed(const struct api_request *r, const struct accept *one, bool is_resource)
{
    if (!is_resource)
        return one->form == FORM_OBJECT || one->form == FORM_DISCOVERY;
    if (one->form == FORM_TABLE && reviews_owns(r->resource))
        return false;
    return one->form != FORM_DISCOVERY;
}

/* People who look at answers themselves get them indented, unless they say otherwise. */
static bool is_pretty(const struct api_request *r)
{
    static const char *const people[] = {"curl", "Wget", "Mozilla/5.0"};
    if (url_param(&r->url, "pretty").n)
        return url_flag(&r->url, "pretty");
    for (size_t i = 0; i < sizeof people / sizeof people[0]; i++)
        if (str_starts(r->user_agent, str_of(people[i])))
            return true;
    return false;
}

/* RFC 9110, section 12.4.2. */
static double weight_of(struct str entry)
{
    struct str part;
    char text[16];
    while (str_split(&entry, ';', &part))
        if (str_starts(str_trim(part), STR("q=")) && str_copy(text, sizeof text, str_trim(part)))
            return strtod(text + 2, NULL);
    return 1;
}

bool accept_parse(struct api_request *r, bool is_resource)
{
    struct str rest = str_trim(r->accept_header), entry;
    bool pretty = is_pretty(r);
    bool found = !rest.n;
    r->accept = (struct accept){MEDIA_JSON, FORM_OBJECT, pretty, STR(""), STR("")};
    for (double best = -1; best < 1 && str_split(&rest, ',', &entry);) {
        struct accept one;
        if (weight_of(entry) > best && parse_one(entry, &one) && form_allowed(r, &one, is_resource) &&
            (one.media != MEDIA_PROTOBUF || (is_resource && (one.form == FORM_PARTIAL || protobuf_supports(schema_resource_type(r->resource)))))) {
            r->accept = one;
            best = weight_of(entry);
            found = true;
        }
    }
    r->accept.pretty = pretty;
    /* Documents that are no objects choose their own media type, and so does who is behind a proxy. */
    return found || !is_resource || resource_connects(r->resource);
}

int accept_check_table(struct api_request *r)
{
    struct str include = r->accept.form == FORM_TABLE ? url_param(&r->url, "includeObject") : STR("");
    if (!include.n || str_is(include, "None") || str_is(include, "Metadata") || str_is(include, "Object"))
        return 0;
    return fail_bad_request(r, "Unable to convert to Table as requested: includeObject: Invalid value: \"" STR_FMT
                               "\": must be 'Metadata', 'Object', 'None', or empty", STR_ARG(include));
}

const char *reply_content_type(const struct api_request *r)
{
    if (r->accept.media == MEDIA_YAML)
        return "application/yaml";
    if (r->accept.media == MEDIA_PROTOBUF)
        return r->watching ? "application/vnd.kubernetes.protobuf;stream=watch"
                        : "application/vnd.kubernetes.protobuf";
    if (r->accept.form == FORM_TABLE && str_is(r->accept.version, "v1"))
        return "application/json;as=Table;g=meta.k8s.io;v=v1";
    return "application/json";
}

const char *form_name(const struct api_request *r)
{
    static const char *const names[] = {"object", "table", "partial", "discovery"};
    if (r->accept.media == MEDIA_PROTOBUF)
        return r->accept.form == FORM_PARTIAL ? "protobuf/partial" : "protobuf";
    struct str include = url_param(&r->url, "includeObject");
    const char *name =
        arena_printf((struct arena *)&r->arena, "%s/" STR_FMT "/" STR_FMT, names[r->accept.form],
                     STR_ARG(r->accept.version), STR_ARG(include.p ? include : STR("")));
    return name ? name : "";
}

/* ---- the answer ---- */

/* A quoted string of HTTP: what may not stand in a header becomes a space. */
static void write_quoted(struct buf *out, struct str s)
{
    buf_putc(out, '"');
    for (size_t i = 0; i < s.n; i++) {
        if (s.p[i] == '"' || s.p[i] == '\\')
            buf_putc(out, '\\');
        buf_putc(out, (unsigned char)s.p[i] < 0x20 || s.p[i] == 0x7f ? ' ' : s.p[i]);
    }
    buf_putc(out, '"');
}

bool reply_head(struct api_request *r, int status, const char *content_type, int64_t length)
{
    NOT_ZEROED struct api_header headers[WARNINGS_MOST + 10];
    size_t n = 0;
    char digits[24], seconds[12];
    headers[n++] = (struct api_header){STR("cache-control"), STR("no-cache, private")};
    headers[n++] = (struct api_header){STR("content-type"), str_of(content_type)};
    if (length >= 0) {
        struct buf text = {.data = digits, .cap = sizeof digits, .max_bytes = sizeof digits};
        buf_put_i64(&text, length);
        headers[n++] = (struct api_header){STR("content-length"), buf_str(&text)};
    }
    if (r->watching && status == 200)
        headers[n++] = (struct api_header){STR(API_HEADER_WATCH), r->accept.media == MEDIA_JSON ? STR("text") : STR("binary")};
    /* Secrets are mostly random or compressed already. */
    if ((length >= REPLY_LARGE_BYTES || length == REPLY_LENGTH_LARGE) && !str_is(r->url.resource, "secrets"))
        headers[n++] = (struct api_header){STR(API_HEADER_LARGE), STR("1")};
    if (r->flow_schema_uid) {
        headers[n++] =
            (struct api_header){STR("x-kubernetes-pf-flowschema-uid"), str_of(r->flow_schema_uid)};
        headers[n++] =
            (struct api_header){STR("x-kubernetes-pf-prioritylevel-uid"), str_of(r->flow_level_uid)};
    }
    if (r->retry_after) {
        snprintf(seconds, sizeof seconds, "%d", r->retry_after);
        headers[n++] = (struct api_header){STR("retry-after"), str_of(seconds)};
        headers[n++] = (struct api_header){STR("x-content-type-options"), STR("nosniff")};
    }
    if (audit_id(r))
        headers[n++] = (struct api_header){STR("audit-id"), str_of(audit_id(r))};
    for (size_t i = 0; i < r->warning_count; i++) {
        struct buf text CLEANUP_BUF;
        buf_init(&text, 32 * 1024);
        buf_puts(&text, "299 - ");
        write_quoted(&text, str_of(r->warnings[i]));
        struct str value = arena_str(&r->arena, buf_str(&text));
        if (value.p)
            headers[n++] = (struct api_header){STR("warning"), value};
    }
    r->head_sent = true;
    r->status = status;
    audit_head(r);
    if (r->ops->head(r->ctx, status, headers, n))
        return true;
    request_gone(r);
    return false;
}

void reply_bytes(struct api_request *r, int status, const char *content_type, struct str bytes)
{
    if (status < 300 && r->write && r->work.failed) { /* see request_txn */
        fail_memory(r);
        return;
    }
    r->sent_bytes = bytes.n;
    r->status = status;
    audit_answer(r, content_type, bytes);
    if (!reply_head(r, status, content_type, (int64_t)bytes.n))
        return;
    if (bytes.n && !cstr_eq(r->method, "HEAD") && r->ops->body(r->ctx, bytes) < 0)
        request_gone(r);
    else
        request_end(r);
}

static void write_media(const struct api_request *r, struct buf *out, const struct json *tree)
{
    if (r->accept.media == MEDIA_YAML) {
        yaml_write(out, tree);
        return;
    }
    if (r->accept.pretty)
        json_write_pretty(out, tree);
    else
        json_write(out, tree);
    buf_putc(out, '\n');
}

void reply_tree(struct api_request *r, int status, const struct json *tree)
{
    struct buf out CLEANUP_BUF;
    buf_init(&out, LIMIT_REQUEST_ARENA);
    if (r->accept.media == MEDIA_PROTOBUF && protobuf_put_tree(&out, tree) == -E_UNSUPPORTED)
        r->accept.media = MEDIA_JSON;
    if (r->accept.media != MEDIA_PROTOBUF)
        write_media(r, &out, tree);
    if (out.failed && status < 500)
        fail_memory(r);
    else if (out.failed)
        request_end(r);
    else
        reply_bytes(r, status, reply_content_type(r), buf_str(&out));
}

/* ---- forms ---- */

static void put_type_meta(struct buf *out, const char *kind, const struct schema_resource *res)
{
    const char *group = schema_resource_group(res);
    json_format(out, "\"kind\":\"%s\",\"apiVersion\":\"%s%s%s\",", kind, group, group[0] ? "/" : "",
                schema_resource_version(res));
}

static const struct schema_resource *main_of(const struct schema_resource *res)
{
    return schema_resource_main(res);
}

static void put_spliced(struct buf *out, struct str stored, size_t end, int64_t revision)
{
    buf_puts(out, "\"metadata\":{");
    if (revision > 0) {
        buf_puts(out, "\"resourceVersion\":\"");
        buf_put_i64(out, revision);
        buf_puts(out, "\",");
    }
    buf_append(out, stored.p + OBJECT_PREFIX_SIZE, end - OBJECT_PREFIX_SIZE);
}

static struct json *tree_of(struct api_request *r, struct arena *a,
                            const struct schema_resource *res, struct str stored, int64_t revision)
{
    struct json *o = NULL;
    int rc = r->accept.form == FORM_PARTIAL ? object_metadata(a, stored, revision, &o)
             : r->accept.form == FORM_TABLE ? object_decode(a, res, stored, revision, &o)
                                            : object_decode_lazily(a, res, stored, revision, &o);
    if (rc < 0)
        return NULL;
    redaction_apply(r, a, o);
    return a->failed ? NULL : o;
}

static struct printers_options table_options(struct api_request *r)
{
    struct str include = url_param(&r->url, "includeObject");
    return (struct printers_options){.now_ms = api_now_us(r->api) / 1000,
                                     .include = str_is(include, "None")     ? PRINTERS_NONE
                                                : str_is(include, "Object") ? PRINTERS_OBJECT
                                                                            : PRINTERS_METADATA};
}

static int write_parsed(struct api_request *r, struct buf *out, const struct schema_resource *res,
                        struct str stored, int64_t revision, bool media)
{
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    struct json *o = tree_of(r, &a, res, stored, revision);
    if (o && r->accept.form == FORM_TABLE) {
        struct printers_options options = table_options(r);
        o = printers_table(&a, main_of(res), o, &options);
        if (o && str_is(r->accept.version, "v1beta1"))
            json_set_cstr(&a, o, "apiVersion", "meta.k8s.io/v1beta1");
        if (o && watch_omits_columns(r))
            json_set(&a, o, "columnDefinitions", json_new(&a, JSON_NULL));
    }
    if (!o)
        return -E_NOMEM;
    if (media)
        write_media(r, out, o);
    else
        json_write(out, o);
    return out->failed || a.failed ? -E_NOMEM : 0;
}

/* Only the items of custom resources name their type. */
static int write_converted_item(struct api_request *r, struct buf *out, const struct schema_resource *res,
                                struct str stored, int64_t revision)
{
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    struct json *o = tree_of(r, &a, res, stored, revision);
    json_remove(o, "kind");
    json_remove(o, "apiVersion");
    json_write(out, o);
    return !o || out->failed || a.failed ? -E_NOMEM : 0;
}

int form_write(struct api_request *r, struct buf *out, const struct schema_resource *res,
               struct str stored, int64_t revision, bool item)
{
    if (item && r->accept.form == FORM_OBJECT && object_converted(res) && schema_resource_type(res))
        return write_converted_item(r, out, res, stored, revision);
    if (r->accept.form == FORM_TABLE || r->redacts ||
        (object_converted(res) && r->accept.form != FORM_PARTIAL))
        return write_parsed(r, out, res, stored, revision, false);
    if (r->accept.form == FORM_PARTIAL) {
        buf_puts(out, "{\"kind\":\"PartialObjectMetadata\",\"apiVersion\":\"meta.k8s.io/v1\",");
        put_spliced(out, stored, OBJECT_PREFIX_SIZE - 1 + object_metadata_size(stored), revision);
        buf_putc(out, '}');
    } else {
        buf_putc(out, '{');
        if (!item)
            put_type_meta(out, schema_resource_kind(main_of(res)), res);
        put_spliced(out, stored, stored.n, revision);
    }
    return out->failed ? -E_NOMEM : 0;
}

bool reply_takes_stored(const struct api_request *r)
{
    return r->ops->stored && r->accept.media == MEDIA_JSON && !r->accept.pretty &&
           (r->accept.form == FORM_PARTIAL || (r->accept.form == FORM_OBJECT && !object_converted(r->resource)));
}

int64_t reply_pass_stored(struct api_request *r, struct store_value *v, int64_t revision, bool deleted)
{
    return r->ops->stored(r->ctx, r->accept.form == FORM_PARTIAL ? NULL : r->resource, v, revision, deleted);
}

void reply_stored(struct api_request *r, int status, const struct schema_resource *res,
                  struct str stored, int64_t revision)
{
    struct buf out CLEANUP_BUF;
    buf_init(&out, LIMIT_REQUEST_ARENA);
    (void)!buf_reserve(&out, stored.n + SPLICED_BYTES);
    int rc;
    if (r->accept.media == MEDIA_PROTOBUF) {
        rc = protobuf_put_stored(r, &out, res, stored, revision);
    } else if (r->accept.media == MEDIA_YAML || r->accept.pretty) {
        rc = write_parsed(r, &out, res, stored, revision, true);
    } else {
        rc = form_write(r, &out, res, stored, revision, false);
        buf_putc(&out, '\n');
    }
    if (rc < 0 || out.failed)
        fail_memory(r);
    else
        reply_bytes(r, status, reply_content_type(r), buf_str(&out));
}

void reply_view(struct api_request *r, const struct json *view)
{
    struct printers_options options = table_options(r);
    if (r->accept.form == FORM_TABLE)
        view = printers_table(&r->arena, r->resource, view, &options);
    if (view)
        reply_tree(r, 200, view);
    else
        fail_memory(r);
}

/* ---- lists ---- */

static void put_list_meta(struct buf *out, int64_t revision, const char *next, int64_t remaining)
{
    buf_printf(out, "\"metadata\":{\"resourceVersion\":\"%lld\"", (long long)revision);
    if (next)
        json_format(out, ",\"continue\":\"%s\"", next);
    if (next && remaining >= 0)
        buf_printf(out, ",\"remainingItemCount\":%lld", (long long)remaining);
    buf_puts(out, "},");
}

static int put_list_head(struct api_request *r, struct buf *out, const struct schema_resource *res,
                         const struct list_meta *meta, const struct json *columns)
{
    if (r->accept.form == FORM_OBJECT) {
        buf_putc(out, '{');
        put_type_meta(out, schema_resource_list_kind(res), res);
    } else {
        json_format(out, "{\"kind\":\"%s\",\"apiVersion\":\"meta.k8s.io/" STR_FMT "\",",
                    r->accept.form == FORM_TABLE ? "Table" : "PartialObjectMetadataList",
                    STR_ARG(r->accept.version));
    }
    put_list_meta(out, meta->revision, meta->next, meta->remaining);
    if (r->accept.form == FORM_TABLE) {
        if (!columns)
            return -E_NOMEM;
        buf_puts(out, "\"columnDefinitions\":");
        json_write(out, columns);
        buf_puts(out, ",\"rows\":[");
    } else {
        buf_puts(out, "\"items\":[");
    }
    return out->failed ? -E_NOMEM : 0;
}

int form_list_head(struct api_request *r, struct buf *out, const struct schema_resource *res,
                   int64_t revision, const char *next, int64_t remaining)
{
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    return put_list_head(r, out, res, &(struct list_meta){revision, next, remaining},
                         r->accept.form == FORM_TABLE ? printers_columns(&a, res) : NULL);
}

int form_table_head(struct api_request *r, struct buf *out, const struct json *columns)
{
    return put_list_head(r, out, r->resource, &(struct list_meta){0, NULL, -1}, columns);
}

int form_list_item(struct api_request *r, struct buf *out, const struct schema_resource *res,
                   struct str stored, int64_t revision)
{
    if (r->accept.media == MEDIA_PROTOBUF)
        return protobuf_put_item(r, out, res, stored, revision, NULL);
    if (r->accept.form != FORM_TABLE)
        return form_write(r, out, res, stored, revision, true);
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    struct printers_options options = table_options(r);
    struct json *o = tree_of(r, &a, res, stored, revision);
    struct json *row = o ? printers_row(&a, res, o, &options) : NULL;
    if (!row)
        return -E_NOMEM;
    json_write(out, row);
    return out->failed ? -E_NOMEM : 0;
}

int form_list_value(struct api_request *r, struct buf *out, const struct store_value *v)
{
    if (!v->delta_size)
        return form_list_item(r, out, r->resource, store_value_bytes(v), v->mod_revision);
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    const struct str text = store_value_text(v, &a);
    return text.p ? form_list_item(r, out, r->resource, text, v->mod_revision) : -E_NOMEM;
}

void reply_made_list(struct api_request *r, struct buf *list)
{
    struct json *tree;
    struct list_meta meta = {0, NULL, -1};
    if (r->accept.media != MEDIA_PROTOBUF)
        buf_puts(list, "]}\n");
    struct str items = buf_str(list);
    if (list->failed)
        fail_memory(r);
    else if (r->accept.media == MEDIA_PROTOBUF)
        protobuf_reply_list(r, &meta, items);
    else if (r->accept.media == MEDIA_JSON && !r->accept.pretty)
        reply_bytes(r, 200, reply_content_type(r), items);
    else if (json_parse(&r->work, items, NULL, &tree, NULL) < 0)
        fail_memory(r);
    else
        reply_tree(r, 200, tree);
}
