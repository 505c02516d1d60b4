/* See messages.h. */
#include "node/kubelet/csi/messages.h"

#include <ctype.h>

#include "lib/base/str_buffer.h"
#include "lib/codec/names.h"
#include "lib/codec/utf8.h"
#include "node/kubelet/plugins/proto.h"

#define SERVICE "/csi.v1.Node/"

enum { UNIT_BYTES = 1, UNIT_INODES = 2 };
/* Shorter secrets match by chance. Of longer ones, every part of the window's length is hidden. */
enum { SECRET_MIN_BYTES = 4, SECRET_WINDOW_BYTES = 8 };

enum access_mode {
    SINGLE_NODE_WRITER = 1,
    MULTI_NODE_READER_ONLY = 3,
    MULTI_NODE_MULTI_WRITER = 5,
    SINGLE_NODE_SINGLE_WRITER = 6,
    SINGLE_NODE_MULTI_WRITER = 7,
};

static const struct layout { /* field numbers; 0: the request has no such field */
    const char *path;
    uint32_t volume_id, publish_context, staging_path, target_path, capability, read_only, secrets,
        volume_context, capacity_range;
} layouts[] = {
    [CSI_GET_INFO] = {SERVICE "NodeGetInfo"},
    [CSI_GET_CAPABILITIES] = {SERVICE "NodeGetCapabilities"},
    [CSI_STAGE] = {SERVICE "NodeStageVolume", .volume_id = 1, .publish_context = 2,
                   .staging_path = 3, .capability = 4, .secrets = 5, .volume_context = 6},
    [CSI_UNSTAGE] = {SERVICE "NodeUnstageVolume", .volume_id = 1, .staging_path = 2},
    [CSI_PUBLISH] = {SERVICE "NodePublishVolume", .volume_id = 1, .publish_context = 2,
                     .staging_path = 3, .target_path = 4, .capability = 5, .read_only = 6,
                     .secrets = 7, .volume_context = 8},
    [CSI_UNPUBLISH] = {SERVICE "NodeUnpublishVolume", .volume_id = 1, .target_path = 2},
    [CSI_GET_STATS] = {SERVICE "NodeGetVolumeStats", .volume_id = 1, .target_path = 2},
    [CSI_EXPAND] = {SERVICE "NodeExpandVolume", .volume_id = 1, .target_path = 2,
                    .capacity_range = 3, .staging_path = 4, .capability = 5, .secrets = 6},
};
_Static_assert(sizeof layouts / sizeof layouts[0] == CSI_METHODS, "one layout for each method");

const char *csi_method_path(enum csi_method method)
{
    return layouts[method].path;
}

const char *csi_method_name(enum csi_method method)
{
    return layouts[method].path + strlen(SERVICE);
}

bool csi_status_is_final(enum grpc_status status)
{
    return status != GRPC_CANCELLED && status != GRPC_DEADLINE_EXCEEDED &&
           status != GRPC_UNAVAILABLE && status != GRPC_RESOURCE_EXHAUSTED &&
           status != GRPC_ABORTED;
}

bool csi_driver_name_valid(struct str name)
{
    char lower[CSI_NAME_MAX_BYTES];
    if (name.n > sizeof lower)
        return false;
    for (size_t i = 0; i < name.n; i++)
        lower[i] = (char)tolower((unsigned char)name.p[i]);
    return name.n && !names_dns1123_subdomain(str_make(lower, name.n));
}

/* ---- requests ---- */

static enum access_mode access_mode_of(const struct csi_request *r)
{
    if (str_is(r->access_mode, "ReadOnlyMany"))
        return MULTI_NODE_READER_ONLY;
    if (str_is(r->access_mode, "ReadWriteMany"))
        return MULTI_NODE_MULTI_WRITER;
    if (!(r->capabilities & CSI_CAN_MULTI_WRITE))
        return SINGLE_NODE_WRITER;
    return str_is(r->access_mode, "ReadWriteOncePod") ? SINGLE_NODE_SINGLE_WRITER
                                                      : SINGLE_NODE_MULTI_WRITER;
}

static void put_capability(struct buf *out, uint32_t number, const struct csi_request *r)
{
    size_t start = buf_len(out);
    if (!r->block) {
        proto_put_text(out, 1, r->fs_type);
        proto_put_strings(out, 2, r->mount_flags);
        proto_put_text(out, 3, r->mount_group);
    }
    proto_wrap(out, r->block ? 1 : 2, start);
    size_t mode = buf_len(out);
    protowire_put_u64(out, 1, access_mode_of(r));
    proto_wrap(out, 3, mode);
    proto_wrap(out, number, start);
}

void csi_request_encode(struct buf *out, enum csi_method method, const struct csi_request *r)
{
    const struct layout *l = &layouts[method];
    proto_put_text(out, l->volume_id, l->volume_id ? r->volume_id : NULL);
    proto_put_map(out, l->publish_context, l->publish_context ? r->publish_context : NULL);
    proto_put_text(out, l->staging_path, l->staging_path ? r->staging_path : NULL);
    proto_put_text(out, l->target_path, l->target_path ? r->target_path : NULL);
    if (l->capability)
        put_capability(out, l->capability, r);
    protowire_put_bool(out, l->read_only, l->read_only && r->read_only);
    proto_put_map(out, l->secrets, l->secrets ? r->secrets : NULL);
    proto_put_map(out, l->volume_context, l->volume_context ? r->volume_context : NULL);
    if (l->capacity_range) {
        size_t start = buf_len(out);
        protowire_put_i64(out, 1, r->required_bytes);
        proto_wrap(out, l->capacity_range, start);
    }
}

/* ---- responses ---- */

unsigned csi_capabilities_decode(struct str response)
{
    unsigned bits = 0;
    for (struct str one; proto_next(&response, 1, &one);) {
        uint64_t type = proto_u64(proto_bytes(one, 1), 1);
        bits |= type < 32 ? 1u << type : 0;
    }
    return bits;
}

static int decode_topology(struct arena *a, struct str topology, struct json *labels,
                           struct err *err)
{
    enum { SEGMENTS_MAX = 256 };
    for (struct str segment; proto_next(&topology, 1, &segment);) {
        struct str key = proto_bytes(segment, 1), value = proto_bytes(segment, 2);
        const char *why = names_qualified(key) ? names_qualified(key) : names_label_value(value);
        if (why)
            return err_set(err, E_INVALID,
                           "the topology segment " STR_FMT "=" STR_FMT " is not a valid label: %s",
                           STR_ARG(key), STR_ARG(value), why);
        if (json_count(labels) == SEGMENTS_MAX)
            return err_set(err, E_INVALID, "the topology has more than %d segments", SEGMENTS_MAX);
        json_set_key(a, labels, key, json_new_str(a, value));
    }
    return 0;
}

int csi_info_decode(struct arena *a, struct str response, struct json **ret_info, struct err *err)
{
    struct str id = proto_bytes(response, 1);
    int64_t count = (int64_t)proto_u64(response, 2);
    if (!id.n || id.n > CSI_NODE_ID_MAX_BYTES || !utf8_valid(id) || str_find_byte(id, 0) >= 0)
        return err_set(err, E_INVALID, "the node ID must be text of 1 to %d bytes",
                       CSI_NODE_ID_MAX_BYTES);
    struct json *info = json_new(a, JSON_OBJECT);
    json_set_str(a, info, "nodeID", id);
    if (count > 0)
        json_set_i64(a, info, "count", count < INT32_MAX ? count : INT32_MAX);
    int rc = decode_topology(a, proto_bytes(response, 3), json_object_at(a, info, "labels"), err);
    if (rc == 0 && a->failed)
        rc = err_set(err, E_NOMEM, "out of memory");
    if (rc == 0)
        *ret_info = info;
    return rc;
}

static int64_t amount(struct str usage, uint32_t number)
{
    int64_t value = (int64_t)proto_u64(usage, number);
    return value > 0 ? value : 0;
}

struct str csi_stats_decode(struct str response, struct csi_stats *ret_stats)
{
    struct str condition = proto_bytes(response, 2);
    struct csi_stats s = {.has_condition = proto_has(response, 2),
                          .abnormal = proto_u64(condition, 1) != 0};
    for (struct str usage; proto_next(&response, 1, &usage);) {
        int64_t total = amount(usage, 2), unused = total - amount(usage, 3);
        uint64_t unit = proto_u64(usage, 4);
        if (unit == UNIT_BYTES) {
            s.usage.size_bytes = total;
            s.usage.free_bytes = unused;
            s.usage.available_bytes = amount(usage, 1);
        } else if (unit == UNIT_INODES) {
            s.usage.inodes = total;
            s.usage.inodes_free = unused;
        }
        s.has_usage |= unit == UNIT_BYTES || unit == UNIT_INODES;
    }
    *ret_stats = s;
    return proto_bytes(condition, 2);
}

/* ---- text ---- */

static void hide_secret(struct str text, struct str secret, char *out)
{
    secret = str_trim(secret);
    size_t window = secret.n < SECRET_WINDOW_BYTES ? secret.n : SECRET_WINDOW_BYTES;
    for (size_t i = 0; window >= SECRET_MIN_BYTES && i + window <= text.n; i++)
        if (str_find(secret, str_make(text.p + i, window)) >= 0)
            memset(out + i, '*', window);
}

void csi_text_sanitize(struct str text, const struct json *secrets, struct err *ret_text)
{
    char *out = ret_text->text;
    text.n = text.n < sizeof ret_text->text ? text.n : sizeof ret_text->text - 1;
    STR_MUST_COPY(out, sizeof ret_text->text, text);
    for (const struct json *secret = json_first(secrets); secret; secret = secret->next)
        hide_secret(text, json_str(secret), out);
    for (size_t i = 0, length; i < text.n; i += length ? length : 1) {
        length = utf8_length(out + i, text.n - i);
        if (!length || (unsigned char)out[i] < ' ' || out[i] == 0x7f)
            out[i] = length ? ' ' : '?';
    }
}
