/*
 * The record of a Backup's files, status.files, merged with what one member has on its disk. No
 * I/O, and no clock: all members must reach the same result.
 *
 *  1. A file is identified by its name and digest. A recorded digest never changes.
 *  2. A member lists itself as a holder exactly while it has verified a file with that digest.
 *  3. Any member records a file that only it knows of. The store orders competing updates.
 *  4. The `keep` files with the highest revisions stay. A lost file does not count, but remains
 *     listed until it would have been deleted, so that its name is not used again.
 *
 * Before stored format 4 there are neither digests nor holders, and any file of the name counts:
 * up to 0.3.0, each member wrote its own. Such a file gets its digest once all members hold one.
 */
#ifndef BACKUP_RECORD_H
#define BACKUP_RECORD_H

#include "controlplane/backup/backup_dir.h"
#include "lib/codec/json.h"

struct backup_entry {
    struct backup_file file;        /* as recorded; sha256 may be empty */
    struct json *json;              /* the element of status.files */
    const struct backup_file *held; /* this member's intact copy, or NULL */
    bool lost;                      /* no member has one */
    bool wanted;                    /* it is within this member's share of its disk */
};

struct backup_record {
    struct backup_entry *entries; /* newest first */
    size_t count;
    const struct backup_entry *newest;  /* of those that are not lost, or NULL */
    const struct backup_file *obsolete; /* a local file to delete, or NULL */
    bool pruned;                        /* a former member was dropped from the holders */
};

struct backup_record_input {
    const struct json *backup;
    const struct backup_file *const *files; /* the Backup's on this member, newest first */
    size_t file_count;
    const char *node_name;
    const struct json *members; /* as from problem_reports_members */
    bool prune;                 /* holders that are not among the members */
    bool has_holders;           /* the stored format allows GATE_BACKUP_HOLDERS */
    int64_t store_revision;
    int64_t create_revision; /* of the Backup; 0: unknown */
    uint64_t max_bytes;      /* this member's share; 0: no limit */
};

/* The result is in the arena, and refers to the files. -E_NOMEM. */
int backup_record_merge(const struct backup_record_input *in, struct arena *a,
                        struct backup_record *ret_record) MUST_CHECK;
bool backup_entry_has_holder(const struct backup_entry *e, struct str member);

#endif
