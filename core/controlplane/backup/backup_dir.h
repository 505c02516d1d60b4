/*
 * The files of backups: their directory, and the thread that writes, checks or removes them, one job at a time,
 * so that nobody waits for the disk. A file bears its name only when all of it is durable, and has been
 * read back and verified.
 *
 * Names are BACKUP-TIME.backup: which Backup object it belongs to, and which of its times it is for, as in
 * nightly-20261218T013000Z.backup.
 */
#ifndef BACKUP_BACKUP_DIR_H
#define BACKUP_BACKUP_DIR_H

#include "lib/loop/loop.h"
#include "controlplane/store/backup/backup.h"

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
    bool damaged;
    char sha256[2 * SHA256_BYTES + 1]; /* "": it is damaged, or has not been read yet */
    int64_t verify_ms;                 /* when it is read again; monotonic */
};

void backup_file_name(char name[BACKUP_FILE_NAME], struct str backup, int64_t time_s);
struct str backup_file_owner(const char *name);               /* the Backup's name; empty: it is no such file */
bool backup_file_time(const char *name, int64_t *ret_time_s); /* false: it is no such file */

struct arena;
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
/* All of a Backup, newest first, valid until the next turn. NULL, and the arena has failed: out of memory. */
const struct backup_file **backup_dir_files(const struct backup_dir *d, struct str backup, struct arena *a, size_t *ret_count);
/* Calls fn with the name of the Backup of each file. */
void backup_dir_owners(const struct backup_dir *d, void (*fn)(void *ctx, struct str backup), void *ctx);

/* Runs once, from the loop. err is empty when rc is 0. */
typedef void backup_dir_done(void *ctx, int rc, const struct err *err);
struct backup_dir_order {
    struct str backup;
    int64_t time_s;
    uint64_t reserve_bytes; /* of the disk, that stay free; at least BACKUP_SPARE_BYTES do */
    bool encrypt_at_rest;   /* see sealed_backups.h */
    bool no_clear_text;     /* so is a copy without a passphrase, which was written under an earlier spec */
};
/* Begins; nonzero: it did not, and done is not called: -E_BUSY: something is under way; -E_LIMIT. The
 * writer is one that has begun; it is taken over in any case. */
int backup_dir_write(struct backup_dir *d, const struct backup_dir_order *order, struct backup_writer *writer,
                     backup_dir_done *done, void *ctx) MUST_CHECK;
struct backup_dir_piece {
    struct backup_file expected; /* its size, and its digest if that is known */
    uint64_t at;
    struct str bytes; /* borrowed until done; the first piece has at least the backup's header */
    bool last;        /* then the file is verified, and replaces any of its name */
};
/* Writes a copy piece by piece, with no other job in between. A failure discards all of it. */
int backup_dir_append(struct backup_dir *d, const struct backup_dir_order *order, const struct backup_dir_piece *piece,
                      backup_dir_done *done, void *ctx) MUST_CHECK;
/* Drops the files that are gone. Verifies those that are new, suspected, of another size, or were last read a day
 * ago. -E_NOT_FOUND: there are no files, and done is not called. */
int backup_dir_check(struct backup_dir *d, backup_dir_done *done, void *ctx) MUST_CHECK;
/* Whether the file was taken to be intact. */
bool backup_dir_suspect(struct backup_dir *d, const char *name);
int backup_dir_remove(struct backup_dir *d, const struct backup_file *file, backup_dir_done *done, void *ctx) MUST_CHECK;
bool backup_dir_busy(const struct backup_dir *d);

#endif
