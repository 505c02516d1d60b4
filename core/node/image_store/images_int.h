/* Shared by images.c (calls), image_job.c (one pull or load) and image_child.c (its processes). */
#ifndef IMAGE_IMAGES_INT_H
#define IMAGE_IMAGES_INT_H

#include "lib/base/limits.h"
#include "node/image_store/images.h"
#include "lib/ipc/imsg.h"
#include "lib/loop/liveness.h"
#include "lib/net/pool_notes.h"
#include "lib/port/image_store.h"
#include "kube/registry/reference.h"

enum { IMAGES_CONFIG_BYTES = 4 * 1024 * 1024 };
enum { IMAGE_WORKERS = 3, IMAGES_AT_ONCE = 5 };

enum layer_state { LAYER_WANTED, LAYER_FETCHING, LAYER_FETCHED, LAYER_UNPACKING, LAYER_UNPACKED, LAYER_KEPT };

/* A short-lived role. */
struct image_child {
    struct images *images;
    const char *role;
    struct loop_fd sock, exit; /* exit: its pidfd */
    void (*message)(void *ctx, struct imsg_in *m);
    void (*gone)(void *ctx); /* the socket closed without image_child_end */
    void *ctx;
    bool ended, in_message;
    bool lost;          /* `gone` was called */
    int status, signal; /* once it is reaped */
    pid_t pid;
    struct loop_timer timer; /* until it is reaped or found stuck */
    struct liveness liveness;
    struct list link; /* in images->children */
};

/* What a pull or an archive says about an image. */
struct image_plan {
    char id[IMAGE_DIGEST_TEXT];
    char **names, **repo_digests; /* str_lists */
    char diff_ids[LIMIT_IMAGE_LAYERS][IMAGE_DIGEST_TEXT];
    char digests[LIMIT_IMAGE_LAYERS][PULL_DIGEST_BYTES]; /* "" from archives */
    uint64_t sizes[LIMIT_IMAGE_LAYERS];
    enum layer_state states[LIMIT_IMAGE_LAYERS];
    uint64_t endpoint, login;
    int layer_fds[LIMIT_IMAGE_LAYERS];                   /* fetched, to be unpacked; -1 */
    size_t layer_count, digest_count;
    size_t claimed; /* so many of the lowest layers are there, or this job's to fetch and unpack */
    bool held_up;   /* the next one is somebody else's */
    int64_t size_bytes;
    char *config;
    size_t config_bytes;
};

struct image_worker {
    struct image_job *job;
    struct image_child *child; /* or NULL */
    bool busy;
    size_t layer;
};

struct image_job {
    struct images *images;
    struct list link;
    /* what was asked */
    char *name;         /* pull: as the pod spells it */
    uint64_t registry;  /* pull: a hash of its name */
    char *auth, *neighbors; /* pull; or NULL */
    char **records;     /* pull: runtime_pull.records, a str_list */
    int64_t max_bytes;  /* pull; or 0 */
    int archive_fd;     /* load, or -1 */
    runtime_image_fn *done;
    void *ctx;
    struct holder_name holder; /* "": it is not for a pod */
    /* how far it is */
    struct share_claim claim; /* while it is active, if it has a holder */
    struct image_worker sources[IMAGE_WORKERS]; /* pull; the first may be unpack reading the archive */
    struct image_worker unpackers[IMAGE_WORKERS];
    int scratch_fd; /* their directory, or -1 */
    struct image_plan *plan; /* of the image at work, or NULL */
    size_t handed; /* layers that the archive has given */
    char loaded[IMAGE_DIGEST_TEXT]; /* the last image that was put */
    char **loaded_names;            /* load: its names in the archive, a str_list; or NULL */
};

struct images {
    struct images_options o; /* strings are not used after images_new */
    char *registries;
    struct image_store *store;
    struct list waiting; /* jobs */
    struct list active;
    struct client_pool pulls;
    struct loop_timer backlog; /* armed while jobs wait */
    struct loop_task next, sweep;
    struct loop_timer tidy; /* armed while failed pulls have left something */
    struct image_child *sweeper; /* empties a removed layer */
    char sweeping[IMAGE_DIGEST_TEXT];
    struct list children;
    bool closing, tidy_due;
    unsigned char buffer[LIMIT_IMSG_BYTES];
};

/* ---- image_child.c ---- */
int image_child_start(struct images *im, const char *role, void (*message)(void *ctx, struct imsg_in *m),
                      void (*gone)(void *ctx), void *ctx, struct image_child **ret_child, struct err *err) MUST_CHECK;
int image_child_send(struct image_child *c, const struct imsg_out *m, struct err *err) MUST_CHECK;
void image_child_pause(struct image_child *c, bool paused); /* messages wait in the socket */
/* Kills it unless it has ended; it is reaped and freed by itself. NULL is fine. */
void image_child_end(struct image_child *c);
void image_child_free(struct image_child *c); /* at once, when the loop ends */

/* ---- image_plan.c ---- */
int image_plan_take(struct imsg_in *m, struct image_plan **ret_plan, struct err *err) MUST_CHECK;
void image_plan_free(struct image_plan *p);

/* ---- image_job.c ---- */
void image_job_start(struct image_job *j);
void image_job_free(struct image_job *j);
/* Answers, frees, and lets the next one start. */
void image_job_finish(struct image_job *j, int rc, const char *message);
void image_job_role_failed(struct image_job *j, const struct imsg_in *m); /* finishes it */
void image_job_advance(struct image_job *j);                              /* may finish it */
/* The record to add to image i (NULL: a new one) after a pull with that login; NULL: none is needed. */
const char *image_job_record(const struct image_job *j, const struct image *i, uint64_t login);
int image_job_start_pull(struct image_worker *w, struct err *err) MUST_CHECK;

/* ---- image_layers.c ---- */
bool image_layer_needless(const struct image_job *j, size_t i); /* there already, or the same as a lower one */
/* By a job that is under way; with `claimed` only while it is to bring that layer. */
bool image_layer_wanted(struct images *im, const char *diff_id, bool claimed);
/* Begins what can be begun. 1: all are in the store; 0: not yet. */
int image_layers_work(struct image_job *j, struct err *err) MUST_CHECK;
void image_layers_abort(struct image_job *j, bool to_resume);

/* ---- image_present.c ---- */
/* Adds PRESENT to a pull's request. */
void image_present_offer(const struct image_job *j, struct imsg_out *m);
/* Handles IMAGE_PRESENT: gives the image the job's name and finishes the job. */
void image_present_accept(struct image_job *j, const struct imsg_in *m);

/* ---- image_policy.c ---- */
/* The keys for an image of that name, and the mark that it gets when checked; NULL: it needs no signature. */
const struct json *image_policy_keys(const struct images *im, const char *name, char ret_mark[PULL_DIGEST_BYTES]);
bool image_policy_allows(const struct images *im, const struct image *i, const char *asked);

/* ---- images.c ---- */
void images_answer(runtime_image_fn *done, void *ctx, const struct image *i, const char *asked);
void images_sweep(struct images *im);
void images_tidy(struct images *im, bool now); /* or when the next tries have had their time */

#endif
