/* See bucket_listing.h. */
#include "machine/install/page/bucket_listing.h"

#include <stdlib.h>

#include "controlplane/backup/backup_dir.h"
#include "controlplane/backup/s3_xml.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/time.h"
#include "lib/codec/utf8.h"

static int newest_first(const void *a, const void *b)
{
    const struct bucket_backup *x = a, *y = b;
    return x->time_s != y->time_s ? (x->time_s < y->time_s) - (x->time_s > y->time_s)
                                  : strcmp(x->key, y->key);
}

static void keep(struct bucket_listing *l, const struct bucket_backup *backup)
{
    struct bucket_backup *oldest = l->backups;
    for (struct bucket_backup *b = l->backups; b < l->backups + l->count; b++) {
        if (newest_first(b, backup) == 0)
            return;
        if (newest_first(b, oldest) > 0)
            oldest = b;
    }
    if (l->count < BUCKET_LISTING_MAX_BACKUPS) {
        l->backups[l->count++] = *backup;
        return;
    }
    l->omitted++;
    if (newest_first(backup, oldest) < 0)
        *oldest = *backup;
}

static void add_object(struct bucket_listing *l, struct str contents)
{
    CLEANUP_BUF struct buf key;
    struct bucket_backup backup = {0};
    buf_init(&key, (size_t)2 * BUCKET_KEY_BYTES);
    s3_xml_unescape(&key, s3_xml_first(contents, "Key"));
    l->objects++;
    if (key.failed || !utf8_valid(buf_str(&key)) ||
        !str_copy(backup.key, sizeof backup.key, buf_str(&key)))
        return;
    const char *slash = strrchr(backup.key, '/');
    if (str_to_i64(s3_xml_first(contents, "Size"), &backup.size_bytes) < 0)
        backup.size_bytes = 0;
    if (backup_file_time(slash ? slash + 1 : backup.key, &backup.time_s))
        keep(l, &backup);
}

void bucket_listing_add_page(struct bucket_listing *l, struct str xml)
{
    const struct str end = STR("</Contents>");
    for (ptrdiff_t at; (at = str_find(xml, end)) >= 0;) {
        add_object(l, str_make(xml.p, (size_t)at));
        xml = str_make(xml.p + at + end.n, xml.n - (size_t)at - end.n);
    }
}

struct json *bucket_listing_describe(struct bucket_listing *l, struct arena *a)
{
    struct json *result = json_new(a, JSON_OBJECT), *list = json_array_at(a, result, "backups");
    char time[TIME_TEXT];
    qsort(l->backups, l->count, sizeof l->backups[0], newest_first);
    for (const struct bucket_backup *b = l->backups; b < l->backups + l->count; b++) {
        struct json *entry = json_append(a, list, json_new(a, JSON_OBJECT));
        time_format(b->time_s * 1000000, time);
        json_set_cstr(a, entry, "key", b->key);
        json_set_cstr(a, entry, "time", time);
        json_set_i64(a, entry, "sizeBytes", b->size_bytes);
    }
    json_set_i64(a, result, "omitted", (int64_t)l->omitted);
    return result;
}
