/*
 * The array of `restic snapshots --json`, read as a stream. No I/O. It keeps only what
 * restic_snapshots.h needs, which is under 500 bytes of a usual snapshot.
 */
#ifndef CODEC_RESTIC_LISTING_H
#define CODEC_RESTIC_LISTING_H

#include "lib/codec/json.h"

#define RESTIC_TAG_UNFINISHED "unfinished"
#define RESTIC_TAG_CLUSTER    "cluster="
#define RESTIC_TAG_VOLUME     "volume="  /* the PersistentVolume */
#define RESTIC_TAG_ATTEMPT    "attempt=" /* ID/BACKUP/TIME */
#define RESTIC_TAG_RETRY      "retry"    /* an earlier attempt of that run has failed */
/* The commit adds these. */
#define RESTIC_TAG_BACKUP     "backup="
#define RESTIC_TAG_TIME       "time="      /* of the Backup's file, RFC 3339 in UTC */
#define RESTIC_TAG_COMMITS    "commits="   /* the short IDs that it replaces, joined by `+` */
#define RESTIC_TAG_INCOMPLETE "incomplete" /* some files were unreadable */

enum { RESTIC_SHORT_ID_BYTES = 8 };

struct restic_snapshot {          /* texts are terminated, and empty if unknown */
    struct str id, original;      /* original: the ID that a commit has replaced */
    struct str path, second_path; /* the first is its claim's */
    struct str volume;
    struct str cluster, backup, time; /* its run */
    struct str attempt_id;            /* for 0.4.0, its own time */
    int64_t read_s;
    bool committed, unfinished, incomplete, retry;
    struct restic_snapshot *next;
};

struct restic_listing {
    struct arena arena;
    struct restic_snapshot *first; /* in no particular order */
    size_t count;
};

void restic_listing_init(struct restic_listing *l, size_t max_bytes);
void restic_listing_done(struct restic_listing *l); /* accepts a zeroed one */
#define CLEANUP_RESTIC_LISTING __attribute__((cleanup(restic_listing_done)))

/* Copies from one element of the array, unless it has no valid ID. -E_NOMEM. */
int restic_listing_add(struct restic_listing *l, const struct json *snapshot) MUST_CHECK;
/* ids: an array. -E_NOMEM, and then nothing is removed. */
int restic_listing_remove(struct restic_listing *l, const struct json *ids) MUST_CHECK;

struct restic_listing_reader {
    struct restic_listing *listing;
    struct buf pending;
    enum {
        RESTIC_LISTING_START,
        RESTIC_LISTING_FIRST_ELEMENT,
        RESTIC_LISTING_ELEMENT,
        RESTIC_LISTING_SEPARATOR,
        RESTIC_LISTING_END,
    } expects;
    int rc; /* the first failure, after which the input is ignored */
};

void restic_listing_reader_init(struct restic_listing_reader *r, struct restic_listing *l);
/* Takes the text in pieces of any size. */
void restic_listing_reader_feed(struct restic_listing_reader *r, struct str bytes);
/* Frees the reader. -E_NOMEM: the listing is full. -E_SYNTAX: also if the text is cut
 * short, or an element exceeds 1 MiB. */
int restic_listing_reader_finish(struct restic_listing_reader *r) MUST_CHECK;

#endif
