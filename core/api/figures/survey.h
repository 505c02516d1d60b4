/*
 * A request that reads many objects of one revision, in steps of bounded work with turns of the
 * loop between them, and may answer with metrics as fast as its client reads.
 *
 * Samples are gathered by family. Past SURVEY_HELD_BYTES what is there is sent, and a family comes
 * in several runs: the alternatives are to decode each object once for each family, or to hold the
 * whole answer. Out of memory in an arena or buffer of a survey fails its request after the step.
 */
#ifndef API_FIGURES_SURVEY_H
#define API_FIGURES_SURVEY_H

#include "api/request.h"

enum { SURVEY_FAMILIES = 64, SURVEY_HELD_BYTES = 8 * 1024 * 1024 };

struct survey;
typedef void survey_step_fn(struct survey *s);
typedef void survey_object_fn(struct survey *s, const struct json *object);

struct survey { /* the first member of its user's state, which is request->state */
    struct api_request *request;
    struct arena scratch;           /* cleared after each object and step */
    struct buf labels;              /* of the next sample */
    int64_t revision;               /* at which the object that is looked at was written */
    bool failed;                    /* out of memory elsewhere */
    void (*done)(struct survey *s); /* frees what the user added; may be NULL */

    struct store_snapshot *snapshot;
    struct loop_timer timer;
    survey_step_fn *next;
    survey_object_fn *each; /* NULL: no walk is under way */
    struct str from, to;
    char resume[STORE_KEY_MAX + 1];
    size_t read_bytes, held_bytes;
    bool sending, stopped;
    struct survey_family {
        const char *name, *help; /* help NULL: it was written */
        struct buf text;
    } families[SURVEY_FAMILIES];
};

/* size_bytes: of the user's state, which is zeroed. NULL: the request was answered. */
struct survey *survey_new(struct api_request *r, size_t size_bytes);
/* Each of these three goes on in a later turn. prefix: of keys, "/core/pods". */
void survey_walk(struct survey *s, const char *prefix, survey_object_fn *each,
                 survey_step_fn *then);
void survey_then(struct survey *s, survey_step_fn *then);
void survey_send(struct survey *s, survey_step_fn *then); /* all samples so far */
void survey_end(struct survey *s);                        /* a step: the metrics are complete */
/* Another object of the same revision, in scratch; or NULL. */
const struct json *survey_load(struct survey *s, const char *prefix, struct str ns,
                               struct str name);

/* The texts are kept. A name that ends in _total is a counter's, any other a gauge's. */
void survey_family(struct survey *s, size_t family, const char *name, const char *help);
void survey_label(struct survey *s, struct str name, struct str value);
void survey_sample(struct survey *s, size_t family, double value); /* the labels stay */

/* A number, boolean or quantity; anything else is 0. */
double survey_number(const struct json *j);

#endif
