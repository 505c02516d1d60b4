/*
 * Incremental scan of many objects at one revision, for a request that may stream metrics. Each
 * turn of the event loop does a bounded amount of work, and output follows the client's read speed.
 *
 * Samples are buffered by family. Beyond OBJECT_SCAN_HELD_BYTES the buffers are flushed, so a
 * family can appear in several runs; the alternatives are to decode each object once per family, or
 * to buffer the whole response. An allocation failure in the scan's arena or buffers fails the
 * request after the current step.
 */
#ifndef API_METRICS_OBJECT_SCAN_H
#define API_METRICS_OBJECT_SCAN_H

#include "controlplane/api/request.h"

enum { OBJECT_SCAN_FAMILIES = 64, OBJECT_SCAN_HELD_BYTES = 8 * 1024 * 1024 };

struct object_scan;
typedef void object_scan_step_fn(struct object_scan *s);
typedef void object_scan_object_fn(struct object_scan *s, const struct json *object);

struct object_scan { /* the first member of its user's state, which is request->state */
    struct api_request *request;
    struct arena scratch;                /* cleared after each object and step */
    struct buf labels;                   /* of the next sample */
    int64_t revision;                    /* at which the object that is looked at was written */
    bool failed;                         /* out of memory elsewhere */
    void (*done)(struct object_scan *s); /* frees what the user added; may be NULL */

    struct store_snapshot *snapshot;
    struct loop_timer timer;
    object_scan_step_fn *next;
    object_scan_object_fn *each; /* NULL: no walk is in progress */
    struct str from, to;
    char resume[STORE_KEY_MAX + 1];
    size_t read_bytes, held_bytes;
    bool sending, stopped;
    struct object_scan_family {
        const char *name, *help; /* help NULL: it was written */
        struct buf text;
    } families[OBJECT_SCAN_FAMILIES];
};

/* size_bytes: of the user's state, which is zeroed. NULL: the request was answered. */
struct object_scan *object_scan_new(struct api_request *r, size_t size_bytes);
/* Each of these three goes on in a later turn. prefix: of keys, "/core/pods". */
void object_scan_walk(struct object_scan *s, const char *prefix, object_scan_object_fn *each,
                      object_scan_step_fn *then);
void object_scan_then(struct object_scan *s, object_scan_step_fn *then);
void object_scan_send(struct object_scan *s, object_scan_step_fn *then); /* all samples so far */
void object_scan_end(struct object_scan *s); /* a step: the metrics are complete */
/* Another object of the same revision, in scratch; or NULL. */
const struct json *object_scan_load(struct object_scan *s, const char *prefix, struct str ns,
                                    struct str name);

/* The texts are kept. A name that ends in _total is a counter's, any other a gauge's. */
void object_scan_family(struct object_scan *s, size_t family, const char *name, const char *help);
void object_scan_label(struct object_scan *s, struct str name, struct str value);
void object_scan_sample(struct object_scan *s, size_t family, double value); /* the labels stay */

/* A number, boolean or quantity; anything else is 0. */
double object_scan_number(const struct json *j);

#endif
