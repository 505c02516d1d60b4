/*
 * Requests below /logs/: the node log query of upstream's kubelet (KEP-2258), with its options and
 * its errors, and a directory of files that are generated from the same log. Pure.
 *
 *   /logs/?query=NAME...       sinceTime, untilTime, tailLines, pattern, boot
 *   /logs/, /logs/boot-N/      the files of this boot, and of the Nth before it
 *   /logs/[boot-N/]NAME.log    also as ?query=/[boot-N/]NAME.log
 *
 * NAME is `kernel`, `keelson` (all processes), `all`, a process, or `kubelet` for `node`.
 */
#ifndef LOGS_LOG_QUERY_H
#define LOGS_LOG_QUERY_H

#include "kube/logs/log_record.h"
#include "lib/base/arena.h"

enum { LOG_QUERY_NAMES_MAX = 4, LOG_QUERY_TAIL_MAX = 100000, LOG_QUERY_PATTERN_MAX_BYTES = 1024 };

struct regex;

struct log_query {
    struct str names[LOG_QUERY_NAMES_MAX];
    size_t name_count; /* 0: the directory listing */
    bool is_file;
    int64_t boot;               /* 0 or negative */
    int64_t since_us, until_us; /* inclusive; INT64_MIN and INT64_MAX if not given */
    int64_t tail_lines;         /* -1: all */
    struct regex *pattern;      /* or NULL */
};

/* path: what follows "/logs"; query: the URL's, still encoded. The result lives in the arena.
 * -E_BAD_REQUEST: a malformed option; -E_NOT_ACCEPTABLE: an invalid value or combination;
 * -E_NOT_FOUND: no such file; -E_NOMEM. */
int log_query_parse(struct arena *a, struct str path, struct str query, struct log_query *ret_query,
                    struct err *err) MUST_CHECK;
/* Everything of one boot. */
struct log_query log_query_all(int64_t boot);

/* Appends the matching lines as "TIME LEVEL SOURCE: message", without credentials (redact.h) and
 * with control characters escaped. -E_UNSUPPORTED: the log lacks what the query needs;
 * -E_NOT_ACCEPTABLE: the pattern is too expensive; -E_TOO_LARGE. */
int log_query_run(const struct log_query *q, const struct boot_log *log, struct buf *out,
                  struct err *err) MUST_CHECK;
/* Appends the directory listing, as HTML. */
void log_query_list(const struct boot_log *log, unsigned earlier_boots, struct buf *out);

/* Is it one of the NAMEs above? */
bool log_query_name_known(struct str name);

#endif
