/* The newest backups among the objects of a bucket, from the pages of ListObjectsV2. Pure. */
#ifndef INSTALL_PAGE_BUCKET_LISTING_H
#define INSTALL_PAGE_BUCKET_LISTING_H

#include "lib/codec/json.h"

enum { BUCKET_LISTING_MAX_BACKUPS = 500, BUCKET_KEY_BYTES = 1025 };

struct bucket_backup {
    char key[BUCKET_KEY_BYTES];
    int64_t time_s, size_bytes;
};

struct bucket_listing { /* starts as all zeros */
    struct bucket_backup backups[BUCKET_LISTING_MAX_BACKUPS];
    size_t count;
    size_t omitted; /* older backups */
    size_t objects; /* of any kind */
};

/* Objects count as backups by their name (controlplane/backup/backup_dir.h). Pages may overlap. */
void bucket_listing_add_page(struct bucket_listing *l, struct str xml);
/* {backups: [{key, time, sizeBytes}], omitted}, newest first. */
struct json *bucket_listing_describe(struct bucket_listing *l, struct arena *a);

#endif
