/* Reads, sets and removes the conditions of an API object, by type. The first of a type counts.
 * Objects and lists may be NULL or malformed. */
#ifndef CODEC_CONDITION_H
#define CODEC_CONDITION_H

#include "lib/codec/json.h"

/* In the object's status.conditions. NULL if there is none. */
struct json *condition_find(const struct json *object, const char *type);
/* False if the condition is "False", "Unknown" or missing. */
bool condition_is_true(const struct json *object, const char *type);
/* False if the condition is "True", "Unknown" or missing. */
bool condition_is_false(const struct json *object, const char *type);

/* The same in a list of conditions. */
struct json *condition_list_find(const struct json *list, const char *type);
bool condition_list_is_true(const struct json *list, const char *type);

/* The time that some kinds' conditions have beside lastTransitionTime. */
enum condition_time {
    CONDITION_NO_OTHER_TIME,
    CONDITION_UPDATE_TIME,     /* lastUpdateTime */
    CONDITION_HEARTBEAT_TIME,  /* lastHeartbeatTime */
    CONDITION_PROBE_TIME,      /* lastProbeTime */
    CONDITION_NULL_PROBE_TIME, /* lastProbeTime: null, as in a pod */
};

struct condition_update {
    const char *type;
    const char *status;           /* "True", "False" or "Unknown" */
    const char *reason, *message; /* NULL: the member is left out */
    int64_t generation;           /* observedGeneration; 0 leaves it as it is */
    const char *now;              /* RFC 3339; NULL: no time is set, for the API server to add */
    enum condition_time other_time;
    bool refresh; /* counts as a change, so that other_time moves */
    /* For a patch or a status that is built from nothing: the stored condition, or NULL. */
    const struct json *stored;
    bool null_if_empty; /* reason and message, so that a patch removes the stored ones */
};

static inline const char *condition_status(bool holds)
{
    return holds ? "True" : "False";
}

/* Sets a condition in status.conditions, where `status` is the object that has the list. A new one
 * is appended; an existing one keeps its position and its other members. lastTransitionTime moves
 * only when the condition's status changes, and other_time with any change. Returns whether there
 * was a change; an empty reason or message equals a missing one. Out of memory: a->failed. */
bool condition_set(struct arena *a, struct json *status, const struct condition_update *update);
/* Removes all conditions of the type, and the list if it is then empty. */
void condition_remove(struct json *status, const char *type);

#endif
