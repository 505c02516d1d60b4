/*
 * One attempt to copy a backup file into a bucket and to apply the retention there.
 *
 *   hash the file -> PUT it -> list the directory, page by page -> DELETE the oldest, one by one
 *
 * The file is read in pieces, one for each turn of the loop. Nothing is deleted unless the listing
 * shows the new object, and then only objects in the same directory that are named like files of
 * the same Backup. An object that the server refuses to delete because it is locked is skipped.
 */
#ifndef BACKUP_UPLOAD_H
#define BACKUP_UPLOAD_H

#include "controlplane/backup/backup_dir.h"
#include "controlplane/backup/s3.h"

struct upload;

struct upload_result {
    int rc;
    bool stored;   /* the object is in the bucket, whatever rc is */
    size_t locked; /* objects beyond `keep` that could not be deleted yet */
    struct err err;
};

struct upload_options {
    struct loop *loop;
    struct disk *disk;
    struct s3_bucket *bucket; /* taken over, on failure too */
    struct backup_file file;
    const char *directory; /* of the object, with a final slash; copied */
    size_t keep;           /* 0: all, and the bucket is not listed */
    bool stored;           /* by an earlier attempt: only the retention is left */
    /* Once, from the loop. It may free the upload. */
    void (*done)(void *ctx, const struct upload_result *result);
    void *ctx;
};

/* -E_TOO_LARGE: the file exceeds what one PUT may carry. */
int upload_start(const struct upload_options *o, struct upload **ret_upload,
                 struct err *err) MUST_CHECK;
/* Only lists the directory once, to test the settings before there is a file. Uses neither disk,
 * keep nor stored, and of the file only its name. */
int upload_probe(const struct upload_options *o, struct upload **ret_upload,
                 struct err *err) MUST_CHECK;
void upload_free(struct upload *u); /* cancels it; accepts NULL */

#endif
