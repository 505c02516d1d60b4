/*
 * The appliance's log on the state partition, in lines of LOG_FORMAT_STORED (log_record.h).
 *
 *   console.log, console.log.1    this boot's newer and older messages, up to 1 MiB each
 *   boot-N.log, boot-N.log.1      those of an earlier boot; the highest N is the latest
 *   boot-N.panic                  that boot's last kernel messages, of LOG_FORMAT_PSTORE
 *
 * Each boot has its own files, so that a flood of messages cannot displace an earlier boot. The
 * first line of a file names its boot. A file without that line is of release 0.1.0.
 */
#ifndef LOGS_LOG_FILES_H
#define LOGS_LOG_FILES_H

#include "kube/logs/log_record.h"
#include "lib/base/arena.h"

enum { LOG_FILE_MAX_BYTES = 1024 * 1024, LOG_EARLIER_BOOTS_MAX = 4, LOG_BOOT_ID_BYTES = 64 };

struct log_files {
    int dir_fd; /* stays the caller's */
    char boot_id[LOG_BOOT_ID_BYTES];
    /* Of the writer. */
    int fd;
    size_t size_bytes;
};

void log_files_init(struct log_files *f, int dir_fd, struct str boot_id);
void log_files_done(struct log_files *f);

/* Moves an earlier boot's files aside, removes the oldest boots, and opens console.log. Completes
 * what a power cut has interrupted. Returns the last sequence number that is stored, or -1. */
int log_files_open(struct log_files *f, int64_t *ret_sequence, struct err *err) MUST_CHECK;
/* Appends whole lines, or nothing. */
int log_files_append(struct log_files *f, struct str lines, struct err *err) MUST_CHECK;
int log_files_sync(struct log_files *f, struct err *err) MUST_CHECK;
/* Stores a panic with the boot that was running at time_s. -E_NOT_FOUND: no boot is stored. */
int log_files_add_panic(struct log_files *f, struct str text, int64_t time_s,
                        struct err *err) MUST_CHECK;

unsigned log_files_earlier_boots(const struct log_files *f);
/* Adds up to three parts to `log`, with their text in the arena. boot: 0, -1, ... -E_NOT_FOUND. */
int log_files_read(const struct log_files *f, int64_t boot, struct arena *a, struct boot_log *log,
                   struct err *err) MUST_CHECK;

/* Reads the whole lines within the last max_bytes of a regular file into the arena. */
int log_file_read_tail(int fd, size_t max_bytes, struct arena *a, struct str *ret_text,
                       struct err *err) MUST_CHECK;

#endif
