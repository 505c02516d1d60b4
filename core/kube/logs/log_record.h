/*
 * One line of a node's log, and the formats that it is read from. Pure.
 *
 * The `journal` process stores a message of /dev/kmsg as
 *
 *   2026-12-26T07:34:12.123456Z 5.678901 #1234 <14> info node: text
 *
 * with the time, the seconds since the kernel started, the kernel's sequence number and the syslog
 * priority. Release 0.1.0 stored only the seconds, the level and the text.
 */
#ifndef LOGS_LOG_RECORD_H
#define LOGS_LOG_RECORD_H

#include "lib/base/buf.h"

enum log_format {
    LOG_FORMAT_STORED,
    LOG_FORMAT_KMSG,     /* 14,1234,5678901,-;text */
    LOG_FORMAT_PSTORE,   /* <0>[    5.678901] text */
    LOG_FORMAT_JOURNALD, /* journalctl --output=short-unix --no-hostname */
    LOG_FORMAT_STDERR,   /* lib/base/log.h */
    LOG_FORMAT__COUNT
};

/* The source of a line in the kernel's buffer that a program other than Keelson wrote. */
#define LOG_SOURCE_OTHER "other"

struct log_record {
    int64_t time_us;   /* since 1970; 0: unknown */
    int64_t uptime_us; /* -1: unknown */
    int64_t sequence;  /* -1: unknown */
    unsigned priority; /* syslog's facility * 8 + level */
    struct str text;   /* as it was logged */
    struct str level;  /* "error", "warning", "info", "debug"; empty: unknown */
    struct str source; /* "kernel", a process's name, or LOG_SOURCE_OTHER */
    struct str message;
};

/* line has no newline, and the record points into it. False: it is not a message. */
bool log_record_parse(enum log_format format, struct str line, struct log_record *ret_record);
/* Appends a record of LOG_FORMAT_KMSG, whose time has been set, as a line of LOG_FORMAT_STORED. */
void log_record_store(const struct log_record *r, struct buf *out);

enum { BOOT_LOG_PARTS_MAX = 4 };

/* The messages of one boot, in parts that may overlap, oldest first. */
struct boot_log {
    struct boot_log_part {
        enum log_format format;
        struct str text;
    } parts[BOOT_LOG_PARTS_MAX];
    size_t part_count;
    int64_t now_us, uptime_us; /* when the LOG_FORMAT_KMSG part was read */
    bool kernel_overrun;       /* messages before that part were lost */
    /* Why the kernel's or the processes' messages are not available; NULL: they are. */
    const char *kernel_missing, *processes_missing;
};

/* Reads each message once, and reports a gap in the sequence numbers as a warning of `journal`. */
struct log_reader {
    const struct boot_log *log;
    size_t next_part;
    struct str rest;
    struct log_record last, before_part, after_gap;
    bool has_after_gap;
    char gap_text[96];
};

void log_reader_init(struct log_reader *r, const struct boot_log *log);
bool log_reader_next(struct log_reader *r, struct log_record *ret_record);

#endif
