/*
 * The latest events, oldest first, for watches that begin in the past. They are numbered by
 * `sequence`, which is this process's own and never on disk.
 *
 * Keys are partitioned by /GROUP/RESOURCE/, or else by their first byte. Each partition records what
 * it has lost, so a watch expires only if events of its own resource are gone. Beyond max_bytes, the
 * largest partition loses its oldest events. Beyond max_events, the oldest of all go, unless they are
 * younger than age_ms.
 *
 * With an age_ms, a partition also loses the events that are older, down to HISTORY_QUIET_BYTES, and
 * after HISTORY_QUIET_AGES times as long the rest. That of etcd's clients does not.
 * The newest revision, and what a watch still needs (`pinned`), always stay.
 */
#ifndef STORE_HISTORY_H
#define STORE_HISTORY_H

#include "lib/base/map.h"
#include "controlplane/store/store.h"

enum { HISTORY_QUIET_BYTES = 32 * 1024, HISTORY_QUIET_AGES = 9 };
enum { HISTORY_MARKS = 16, HISTORY_LARGE_BYTES = 64 * 1024, HISTORY_BURST_MAX_BYTES = 48 * 1024 * 1024 };

struct history_partition {
    struct history_partition *next;
    uint64_t bytes;        /* 0: it has no events */
    size_t oldest, newest; /* positions in entries */
    int64_t compacted;     /* all its events after this revision are here */
    struct str name;
};

struct history_entry {
    struct store_event event;            /* holds its references */
    struct history_partition *partition; /* NULL: dropped or staged */
    size_t later;                        /* position of the partition's next event */
};

/* Tells which events have reached an age, without a time in each. */
struct history_age {
    /* How far the history had come at some times, each a HISTORY_MARKS-th of the age or more after the one before. */
    struct history_mark {
        int64_t at_ms;
        uint64_t next;
    } marks[HISTORY_MARKS];
    unsigned mark;    /* the oldest */
    uint64_t reached; /* by the events before this sequence */
};

/* Notes that the events before `next` exist by now. False: the last mark is too recent for another. */
bool history_age_mark(struct history_age *a, int64_t age_ms, uint64_t next, int64_t now_ms);

struct history {
    struct history_entry *entries;
    size_t begin, end, capacity; /* published: [begin, end) */
    uint64_t count;              /* of those, not dropped */
    uint64_t next;               /* sequence of the next event */
    uint64_t staged;             /* behind end, of the command being applied */
    uint64_t bytes, large_bytes;
    uint64_t max_events, max_bytes;
    uint64_t burst_bytes; /* room beyond max_bytes for young events of large values */
    int64_t age_ms;
    struct map partitions;
    struct history_partition unsorted; /* heads their list; takes keys for which none could be made */
    struct history_age old, expired; /* age_ms, and HISTORY_QUIET_AGES times that */
    int64_t compacted; /* all events after this revision are here */
    int64_t aged;      /* the last revision that was dropped as the oldest of all */
};

void history_init(struct history *h, const struct store_options *o, int64_t compacted);
void history_done(struct history *h);

int history_reserve(struct history *h, uint64_t more) MUST_CHECK;
/* Within what was reserved; takes the references. */
void history_stage(struct history *h, struct store_event e);
void history_unstage(struct history *h); /* drops all staged */
void history_publish(struct history *h); /* staged ones become part of it */
/* Drops events by age and beyond the caps, none at or behind sequence `pinned`. What was reserved may go. */
void history_trim(struct history *h, uint64_t pinned, int64_t now_ms);

/* The first event that is kept from that sequence on, or NULL. */
const struct store_event *history_at(const struct history *h, uint64_t sequence);
const struct store_event *history_after(const struct history *h, const struct store_event *e);
/* The sequence from which to look for events of the prefix with a revision greater than after. */
uint64_t history_find(const struct history *h, struct str prefix, int64_t after);
/* All events of the prefix after this revision are here. */
int64_t history_compacted(const struct history *h, struct str prefix);

#endif
