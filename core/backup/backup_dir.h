/*
 * The files of backups: their directory, and the thread that writes or removes one of them at a time,
 * so that nobody waits for the disk. A file bears its name only when all of it is durable, and has been
 * read back and verified.
 *
 * Names are BACKUP-TIME.backup: which Backup object it belongs to, and which of its times it is for, as in
 * nightly-20261218T013000Z.backup. So every control-plane node names its copy alike.
 */
#ifndef BACKUP_BACKUP_DIR_H
#define BACKUP_BACKUP_DIR_H

#include "loop/loop.h"
#include "store/backup/backup.h"

enum {
    BACKUP_FILE_NAME = 96,
    BACKUP_DIR_FILES = 10 * 1000,
    BACKUP_SPARE_BYTES = 32 * 1024 * 1024, /* no backup takes the disk's last ones: the store needs them */
};

struct backup_file {
    char name[BACKUP_FILE_NAME];
    int64_t time_s; /* that it is for */
    int64_t revision;
    uint64_t size_bytes;
    bool encrypted;
};

void backup_file_name(char name[BACKUP_FILE_NAME], struct str backup, int64_t time_s);
struct str backup_file_owner(const char *name);               /* the Backup's name; empty: it is no such file */
bool backup_file_time(const char *name, int64_t *ret_time_s); /* false: it is no such file */

struct backup_dir;

/* Takes the disk over, on failure too. */
int backup_dir_open(struct loop *loop, struct disk disk, struct backup_dir **ret_dir, struct err *err) MUST_CHECK;
/* Lists what is there: once, before the first job. Blocks for as long as reading the files' heads takes. */
int backup_dir_load(struct backup_dir *d, struct err *err) MUST_CHECK;
void backup_dir_stop(struct backup_dir *d); /* what is under way gives up: done is not called */
void backup_dir_free(struct backup_dir *d); /* accepts NULL */
struct disk *backup_dir_disk(struct backup_dir *d);

/* The nth newest of a Backup from `since_s` on, or, if older, of those before it; NULL: there are no more. */
const struct backup_file *backup_dir_file(const struct backup_dir *d, struct str backup, int64_t since_s, bool older,
                                          size_t n);
/* Calls fn with the name of the Backup of each file. */
void backup_dir_owners(const struct backup_dir *d, void (*fn)(void *ctx, struct str backup), void *ctx);

/* Runs once, from the loop. err is empty when rc is 0. */
typedef void backup_dir_done(void *ctx, int rc, const struct err *err);
struct backup_dir_order {
    struct str backup;
    int64_t time_s;
    uint64_t reserve_bytes; /* of the disk, that stay free; at least BACKUP_SPARE_BYTES do */
    bool encrypt_at_rest;   /* see sealed_backups.h */
};
/* Begins; nonzero: it did not, and done is not called: -E_BUSY: something is under way; -E_LIMIT. The
 * writer is one that has begun; it is taken over in any case. */
int backup_dir_write(struct backup_dir *d, const struct backup_dir_order *order, struct backup_writer *writer,
                     backup_dir_done *done, void *ctx) MUST_CHECK;
int backup_dir_remove(struct backup_dir *d, const struct backup_file *file, backup_dir_done *done, void *ctx) MUST_CHECK;
bool backup_dir_busy(const struct backup_dir *d);

#endif
