/*
 * Schedules of CronJobs, as the parser that upstream uses (robfig/cron v3, ParseStandard) reads
 * them: five fields (minute, hour, day of month, month, day of week) of lists, ranges, steps and
 * names, or a descriptor ("@daily", "@every 1h30m"), both by the clock of a time zone. What the clock skips
 * in spring does not happen that day; what it shows twice in autumn happens twice.
 */
#ifndef CODEC_CRON_H
#define CODEC_CRON_H

#include "lib/codec/zone.h"

struct cron {
    uint64_t minute, hour, day, month, weekday; /* bit n: at n; the top bit: any (a star) */
    int64_t every_s;                            /* of "@every"; 0: by the fields above */
    const struct zone *zone;                    /* that the text named ("TZ=Europe/Berlin ..."), or NULL */
};

/* -E_INVALID, worded as upstream's; -E_UNSUPPORTED: see zone_find. A zone that the text names lives in a. */
int cron_parse(struct str text, const struct zone_files *files, struct arena *a, struct cron *ret,
               struct err *err) MUST_CHECK;
/* The same, and "HH:MM" is that time of each day. */
int cron_parse_daily(struct str text, const struct zone_files *files, struct arena *a, struct cron *ret,
                     struct err *err) MUST_CHECK;
/* The first time after a given one, both in Unix microseconds, by the clock of a zone (NULL: UTC) unless the
 * schedule named its own. -E_NOT_FOUND: not within five years. */
int cron_next(const struct cron *c, int64_t after_us, const struct zone *zone, int64_t *ret_us) MUST_CHECK;

/* The last time after a given one and not after now; "@every" is counted from `after`. -E_NOT_FOUND: there
 * was none. */
int cron_last(const struct cron *c, int64_t after_us, int64_t now_us, const struct zone *zone,
              int64_t *ret_us) MUST_CHECK;

#endif
