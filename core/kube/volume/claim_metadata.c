/* See claim_metadata.h. */
#include "kube/volume/claim_metadata.h"

#include "kube/volume/storage.h"
#include "kube/volume/volume_backup.h"
#include "kube/volume/volume_copy.h"
#include "kube/volume/volume_encryption.h"
#include "lib/base/limits.h"
#include "lib/port/deleted_volume_metadata.h"

enum { SHORT_VALUE_BYTES = 256, FRAME_BYTES = 64 };

struct selection {
    const struct json *claim;
    size_t room_bytes;
    int64_t omitted;
    bool failed;
};

static bool is_left_out(const struct selection *s, const struct json *annotation)
{
    static const char *const prefixes[] = {"pv.kubernetes.io/", "volume.kubernetes.io/",
                                           "volume.beta.kubernetes.io/"};
    const struct str key = annotation->key, value = json_str(annotation);
    struct storage_copy_options options;
    for (size_t i = 0; i < sizeof prefixes / sizeof prefixes[0]; i++)
        if (str_starts(key, str_of(prefixes[i])))
            return true;
    if (str_is(key, STORAGE_COPY_MODE) || str_is(key, STORAGE_MAX_PAUSE_SECONDS))
        return storage_copy_options(s->claim, &options, NULL) < 0;
    if (str_is(key, STORAGE_ENCRYPTED))
        return !str_is(value, "true") && !str_is(value, "false");
    return str_is(key, VOLUME_RESTORE_HOLD);
}

static void add_entry(struct selection *s, const struct json *entry, struct buf *members)
{
    CLEANUP_BUF struct buf text;
    buf_init(&text, LIMIT_BODY_BYTES);
    const bool may_fit = entry->key.n + json_str(entry).n < s->room_bytes;
    if (may_fit) {
        buf_puts(&text, buf_len(members) ? "," : "");
        json_write_string(&text, entry->key);
        buf_putc(&text, ':');
        json_write_string(&text, json_str(entry));
    }
    s->failed |= text.failed;
    if (!may_fit || buf_len(&text) > s->room_bytes) {
        s->omitted++;
        return;
    }
    s->room_bytes -= buf_len(&text);
    buf_append_str(members, buf_str(&text));
}

static void add_annotations(struct selection *s, bool long_values, struct buf *members)
{
    for (const struct json *m = json_first(json_path(s->claim, "metadata.annotations")); m;
         m = m->next)
        if ((json_str(m).n > SHORT_VALUE_BYTES) == long_values && !is_left_out(s, m))
            add_entry(s, m, members);
}

struct str storage_claim_metadata(struct arena *a, const struct json *claim)
{
    struct selection s = {claim, .room_bytes = DELETED_VOLUME_METADATA_MAX_BYTES - FRAME_BYTES};
    CLEANUP_BUF struct buf labels, annotations;
    buf_init(&labels, LIMIT_BODY_BYTES);
    buf_init(&annotations, LIMIT_BODY_BYTES);
    for (const struct json *m = json_first(json_path(claim, "metadata.labels")); m; m = m->next)
        add_entry(&s, m, &labels);
    add_annotations(&s, false, &annotations);
    add_annotations(&s, true, &annotations);
    a->failed |= s.failed || labels.failed || annotations.failed;
    if (!buf_len(&labels) && !buf_len(&annotations) && !s.omitted)
        return STR("");
    return str_of(arena_printf(
        a, "{\"labels\":{" STR_FMT "},\"annotations\":{" STR_FMT "},\"omitted\":%lld}",
        STR_ARG(buf_str(&labels)), STR_ARG(buf_str(&annotations)), (long long)s.omitted));
}
