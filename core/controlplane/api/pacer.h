/*
 * Produces long responses in steps, so that together they take a bounded part of each turn of the
 * loop and a bounded amount of memory. Cost is counted in bytes, never in time.
 *
 *   ready    waits for its next step; responses take turns
 *   blocked  its client has enough to read; api_request_drained makes it ready
 *   starved  its next object is large, and unsent objects already take PACER_UNSENT_BYTES
 *   resting  has nothing to do until paced_wake
 *
 * While that memory is used up, a response that holds some of it and stays blocked is aborted.
 * A client that holds much less than the largest holder does not wait behind that one's responses.
 */
#ifndef API_PACER_H
#define API_PACER_H

#include "controlplane/api/request.h"
#include "controlplane/store/value_set.h"

enum {
    PACER_LARGE_BYTES = 16 * 1024, /* of an object */
    PACER_PIECE_BYTES = 56 * 1024, /* with the object that passes it, mostly one message to front */
    PACER_UNSENT_BYTES = 32 * 1024 * 1024,
    PACER_STALLED_S = 3,
    /* Copying a byte costs 1. */
    PACER_PARSE_COST = 8,  /* decoding and encoding a byte */
    PACER_VISIT_COST = 48, /* looking at an object */
    PACER_TURN_COST = 1024 * 1024,
};

struct pacer {
    struct loop *loop;
    struct list ready, blocked, starved;
    struct loop_timer timer;
    struct loop_task task;
    struct value_set values; /* that are being sent */
    size_t buffer_bytes;
    size_t credit;
    size_t direct_cost; /* of this turn's work that did not queue */
    int64_t direct_ns;
};

/* Text of a stored value that is sent from where it is. */
struct paced_text {
    struct store_value *value; /* NULL: none */
    struct str text;
    bool base64; /* it is decoded on the way */
};

/* One response. A step appends to `out`, which is sent once the head has been. */
struct paced {
    struct api_request *request;
    void (*step)(struct api_request *r);
    struct buf out;
    size_t cost; /* of this step; the verb adds to it */
    bool rests;  /* set by a step that has nothing more to do for now */

    struct list link, *queue;
    struct paced_text inserted;
    size_t inserted_at, counted_bytes;
    struct share_claim claim;
    int64_t blocked_ms;
    bool last, starves, has_priority;
};

void pacer_init(struct pacer *pacer, struct loop *loop);
void pacer_done(struct pacer *pacer); /* after all requests */
void pacer_tick(struct pacer *pacer);
/* Whether this turn has room for work outside a step. If so, it is counted. */
bool pacer_take(struct pacer *pacer, size_t cost);

/* It begins resting. Sets r->paced and r->on_drained; r->on_cancel must call paced_done. */
void paced_init(struct paced *p, struct api_request *r, void (*step)(struct api_request *r));
void paced_done(struct paced *p);
void paced_start(struct api_request *r); /* the first step may run inside this call */
void paced_wake(struct api_request *r);  /* the next step runs later */
/* Lets the next turn do more, for a response that is ready and must gain on new work. */
void paced_credit(struct paced *p, size_t cost);

/* If either is false, the step returns and is called again later. */
bool paced_has_time(const struct paced *p);
bool paced_has_room(struct paced *p, const struct store_value *v);

/* Appends without a copy, at most once after paced_has_time. */
void paced_insert(struct paced *p, struct paced_text text);
size_t paced_unsent_bytes(const struct paced *p);
bool paced_is_idle(const struct paced *p); /* it rests, and its client takes more */
/* These two work inside and outside a step, and may end the request. */
void paced_write(struct paced *p, struct str bytes);
void paced_finish(struct paced *p); /* the response ends when all is sent */
/* Breaks off a response whose head was sent, and logs why. */
void paced_abort(struct api_request *r, const char *why);

#endif
