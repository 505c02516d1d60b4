/*
 * Decides what one receiver is told about the problems of `keelson health`, and when. Pure: the
 * caller supplies the findings and the time.
 *
 * An alert stands for all problems with the same reason and object.
 *
 *              in 3 checks            delivered, and absent for its hold time
 *   Pending ---------------> Firing -----------------------------------------> Resolved
 *                              ^                  in 3 checks                     |
 *                              +--------------------------------------------------+
 *
 * The checks need not be consecutive, so a problem that comes and goes fires too. The hold time
 * grows with each return, so it then stays Firing. A change of its messages, other than of their
 * digits, is sent again with the same growing delay. An alert is forgotten only when the receiver
 * knows its state.
 *
 * While a check only counts some workloads, none of them is taken to be absent.
 */
#ifndef API_NOTIFY_ALERTS_H
#define API_NOTIFY_ALERTS_H

#include "lib/base/list.h"
#include "lib/codec/json.h"

enum {
    ALERTS_CHECK_MS = 15 * 1000,
    ALERTS_MAX = 256,           /* and one that counts the problems without room */
    ALERTS_WORKLOADS_MAX = 128, /* of those, so that tenants leave room for the cluster's */
    ALERT_MESSAGE_BYTES = 1024,
};

enum alert_state { ALERT_PENDING, ALERT_FIRING, ALERT_RESOLVED };

struct alert {
    struct list link;
    enum alert_state state;
    bool unsent;          /* the receiver does not know this state or message yet */
    unsigned problems;    /* in the last check */
    unsigned recurrences; /* how often it has fired again after it was resolved */
    int64_t start_s;      /* Unix time */
    char reason[64], kind[64], namespace[64], name[256];
    char message[ALERT_MESSAGE_BYTES]; /* one line; "" if it was loaded and not seen since */

    unsigned checks, updates;
    uint32_t digest, sent_digest;
    int64_t seen_ms, counted_ms, sent_ms;
};

struct alerts {
    struct list all;
    size_t count;
};

struct alerts_check {
    const struct json *problems; /* as in kube/health/report.h; or NULL */
    bool partial;                /* a problem that is missing may still exist */
    int64_t now_ms;              /* monotonic */
    int64_t unix_s;
};

void alerts_init(struct alerts *t);
/* Forgets all but those with this reason, which may be NULL. */
void alerts_clear(struct alerts *t, const char *kept_reason);

/* Not between making a message and alerts_delivered. -E_NOMEM: some problems were skipped. */
int alerts_observe(struct alerts *t, const struct alerts_check *check) MUST_CHECK;
/* The receiver has accepted a message about all unsent alerts. */
void alerts_delivered(struct alerts *t, int64_t now_ms);
size_t alerts_unsent(const struct alerts *t);
size_t alerts_firing(const struct alerts *t);
int64_t alert_hold_ms(const struct alert *alert);

/* A Notifier's status.alerts, which changes only with the alerts' states. */
struct json *alerts_save(const struct alerts *t, struct arena *a);
/* Adds those that it lacks. Their hold times start again. -E_NOMEM. */
int alerts_load(struct alerts *t, const struct json *saved, int64_t now_ms) MUST_CHECK;

#endif
