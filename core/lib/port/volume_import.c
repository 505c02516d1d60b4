/* See volume_import.h. */
#include "lib/port/volume_import.h"

#define FORMATS "expected a tar archive, optionally compressed with gzip or zstd"

void volume_import_init(struct volume_import *i, struct tar *tar, bool allow_incomplete)
{
    *i = (struct volume_import){.tar = tar};
    volume_archive_check_init(&i->own);
    i->own.allow_incomplete = allow_incomplete;
}

int volume_import_feed(struct volume_import *i, struct str bytes, struct err *err)
{
    i->ordinary = i->ordinary || volume_archive_check_feed(&i->own, bytes, NULL) < 0;
    const int rc = tar_feed(i->tar, bytes, err);
    return rc == -E_SYNTAX && !tar_progress(i->tar).has_entries ? err_wrap(err, rc, FORMATS) : rc;
}

int volume_import_finish(struct volume_import *i, struct err *err)
{
    const struct tar_progress progress = tar_progress(i->tar);
    if (!i->ordinary) {
        struct volume_archive_notes notes;
        const int rc = volume_archive_check_finish(&i->own, &notes, err);
        return rc < 0 ? rc : tar_finish(i->tar, err);
    }
    if (!progress.ended)
        return err_set(err, E_INVALID, "the archive is truncated: it has no end mark%s",
                       progress.has_entries ? "" : "; " FORMATS);
    if (progress.has_trailing_data)
        return err_set(err, E_INVALID,
                       "the archive is damaged, or several are concatenated: data follows its end");
    /* That is what tar writes when it cannot find its files. */
    if (!progress.has_entries)
        return err_set(err, E_INVALID, "the archive has no entries");
    return tar_finish(i->tar, err);
}

int volume_import_parse_strip(struct str text, unsigned *ret_count, struct err *err)
{
    uint64_t count = 0;
    if (text.n && (str_to_u64(text, &count) < 0 || count > VOLUME_IMPORT_STRIP_MAX))
        return err_set(err, E_INVALID, "the components to strip must be a number from 0 to %d",
                       VOLUME_IMPORT_STRIP_MAX);
    *ret_count = (unsigned)count;
    return 0;
}
