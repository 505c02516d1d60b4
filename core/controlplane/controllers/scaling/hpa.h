/* What the files of the HorizontalPodAutoscaler share. */
#ifndef CTL_SCALING_HPA_H
#define CTL_SCALING_HPA_H

#include "lib/base/buf.h"
#include "kube/client/selector_index.h"
#include "controlplane/controllers/scaling/target.h"

#define HPA_COMPONENT "horizontal-pod-autoscaler"

enum { HPA_PERIOD_S = 15 };

struct hpas {
    struct ctl_unit unit;
    struct cache *hpas, *pods, *definitions, *api_services;
    struct cache *nodes; /* index "unreachable": its name, if it has stopped reporting */
    struct map states;   /* key -> struct hpa_state */
    struct selector_index selectors; /* of struct hpa_state */
};

/* A question to the API, whose answer stays until the look is over. */
struct hpa_ask {
    const char *path, *otherwise; /* otherwise: asked when that is not found; or NULL */
    const char *body;             /* not NULL: it is a PUT */
    bool front;                   /* only a front can fetch it, from kubelets */
    int metric;                   /* of the spec, by number; -1: what pods use, for all that want it */
    int rc;
    const char *message; /* when it failed */
    struct json *answer;
    struct hpa_state *state;
    struct client *via;
    struct client_call *call;
};

enum hpa_step { HPA_RESTS, HPA_ASKS_RESOURCE, HPA_ASKS_SCALE, HPA_ASKS_METRICS, HPA_WRITES_SCALE };

/* What is remembered of an autoscaler between reconciles. */
struct hpa_state {
    struct hpas *ctl;
    struct buf said, raised, lowered; /* of struct hpa_record: recommendations; changes made */
    int64_t next_s;     /* when it is looked at again */
    uint64_t spec_hash; /* or at once, when the spec is another */
    enum hpa_step step;
    struct arena arena; /* of the questions */
    struct hpa_ask *asks;
    size_t ask_count, asked, in_flight;
    struct { /* while the scale is written; in the arena */
        int64_t replicas;
        const char *why;
        const struct json *status;
    } decided;
    bool scaled_to_zero; /* as the condition says, should it fail to be written */
    char *selector;      /* of its target's pods, or NULL */
    struct selector_index_entry *selector_entry;
    char key[];
};

struct hpa_record {
    int64_t time_s, value;
};

/* One look at an autoscaler whose questions are answered. */
struct hpa_look {
    struct hpas *ctl;
    struct hpa_state *state;
    struct arena *arena;
    struct plan *plan;
    const char *ns;
    struct json *hpa, *status;
    const struct json *spec, *scale;
    struct ctl_list pods;                /* that the target selects */
    int64_t current, observed, min, max; /* observed: pods that there are, says the target */
    double up, down;                     /* tolerances */
};

void hpa_condition_set(struct hpa_look *l, const char *type, bool is_true, const char *reason, const char *message);
void hpa_event(struct hpa_look *l, const char *type, const char *reason, const char *message);

/* ---- hpa_pods.c ---- */
/* Fills in l->pods. NULL: good; or what is wrong, which the condition ScalingActive then says too. */
const char *hpa_select_pods(struct hpa_look *l);
void hpa_selector_forget(struct hpa_state *s);

/* ---- hpa_ask.c: requests, several at once; when all are answered, the key comes back ---- */
/* asked: of them are answered already. */
void hpa_ask_begin(struct hpa_state *s, enum hpa_step step, struct hpa_ask *asks, size_t asked, size_t count);
void hpa_state_clear(struct hpa_state *s); /* of questions and answers */
void hpa_state_free(void *state);

/* ---- hpa_metrics.c: what each metric of the spec asks, and proposes ---- */
/* The questions of all metrics, in the state's arena. */
struct hpa_ask *hpa_metric_asks(struct hpa_look *l, size_t *ret_count);
struct hpa_proposal {
    int64_t replicas;
    const char *name;    /* of the metric, for messages */
    struct json *status; /* an element of currentMetrics */
    const char *reason, *message; /* why there is none; reason NULL: there is one */
};
struct hpa_proposal hpa_metric_propose(struct hpa_look *l, const struct json *metric, int number);

/* ---- hpa_replicas.c: how many pods make the use what it should be ---- */
struct hpa_sample { /* of one pod; thousandths */
    const struct json *pod;
    int64_t value, request, time_s, window_s;
    bool found;
};
struct hpa_aim {
    int64_t value;   /* thousandths for each pod, or percent of the requests */
    bool by_request, cpu;
};
/* *ret_use: in the unit of the aim; *ret_average: thousandths for each pod. NULL: good; or what is wrong. */
const char *hpa_replicas_by_pods(struct hpa_look *l, struct hpa_sample *samples, size_t count, const struct hpa_aim *aim,
                                 int64_t *ret_replicas, int64_t *ret_use, int64_t *ret_average);
/* By one number for all: what is to be divided by the ready pods, or (each) for each pod that there is.
 * -1: there are no pods to divide it by. */
int64_t hpa_replicas_by_value(struct hpa_look *l, int64_t value, int64_t aim, bool each);

/* ---- hpa_pace.c: what the behaviour allows of a wish ---- */
struct hpa_limit {
    int64_t replicas;
    bool stabilized, limited;
    const char *stable_reason, *stable_message, *reason, *message;
};
struct hpa_limit hpa_pace(struct hpa_look *l, int64_t wish);
void hpa_pace_begin(struct hpa_look *l);                  /* the first recommendation is the current size */
void hpa_pace_note(struct hpa_look *l, int64_t replicas); /* the target was scaled to this */

#endif
