/*
 * The record of one crash or endless loop of a controller or the scheduler. It has a fixed size and
 * no pointers, so that a signal handler can write it to a file.
 */
#ifndef CRASH_CRASH_H
#define CRASH_CRASH_H

#include "lib/base/version.h"
#include "lib/codec/json.h"

enum { CRASH_DESCRIPTION_BYTES = 512 };

/* See lib/loop/activity.h. Absent texts are empty. */
struct crash {
    char release[VERSION_TEXT_BYTES]; /* first: the rest is read only by the same release */
    char component[64], cause[32], index[32];
    char key[640], resource[400], namespace[64], name[256];
    int64_t revision; /* a later version of the object has not crashed yet */
    int64_t time_us;
};

/* "controller job crashed (SIGSEGV) on jobs default/a". Allocates nothing. */
void crash_describe(const struct crash *c, char ret_text[CRASH_DESCRIPTION_BYTES]);
/* The key of its object in the store; empty if it has no object, or the arena has failed. */
struct str crash_store_key(const struct crash *c, struct arena *a);

/* Whether all texts are terminated, and it names a component. */
bool crash_is_valid(const struct crash *c);
struct json *crash_to_json(const struct crash *c, struct arena *a);
bool crash_from_json(const struct json *j, struct crash *ret_crash) MUST_CHECK;

#endif
