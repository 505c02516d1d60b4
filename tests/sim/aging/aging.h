/*
 * A cluster that ages, in one process. Its machines run the unmodified roles keys, control and
 * front, and workers run the kubelet's identity code, with real files, links, TLS and signatures.
 * Only the clocks, the network, random numbers and the supervisor are simulated. See aging_sim.c.
 */
#ifndef TESTS_SIM_AGING_AGING_H
#define TESTS_SIM_AGING_AGING_H

#include <pthread.h>
#include <semaphore.h>

#include "../world/streams.h"
#include "base/prng.h"
#include "client/https.h"
#include "link/role_env.h"
#include "store/store.h"

#define MS      1000000ll
#define SECOND  (1000 * MS)
#define HOUR_S  3600ll
#define DAY_S   (24 * HOUR_S)
#define YEAR_S  (365 * DAY_S)
#define START_S 1800000000ll /* January 2027, so that the run passes 2038 */

enum { PLANES = 3, WORKERS = 2, MACHINES = PLANES + WORKERS, API_PORT = 6443, PEERS_PORT = 2380 };
enum { PROCESSES = 3, PROCESS_FDS = 128, PATH_BYTES = 256, TOKEN_BYTES = 2048 };

struct process {
    struct machine *machine;
    enum role_id role;
    int (*run)(struct role_env *env, struct err *err); /* NULL: the machine has no such process */
    struct role_env env;
    bool running;
    uint64_t restarts;
    int supervisor_fd;
    int64_t wake_ns;   /* of its next timer; or, while it is not running, of its start */
    bool links_active; /* a message may be waiting on a real descriptor */
    struct descriptor {
        struct process *process; /* NULL: unused */
        int fd;
        unsigned events;
        void *tag;
    } fds[PROCESS_FDS];
    /* The thread only holds the stack of `run`. It and the simulator never run at the same time. */
    pthread_t thread;
    sem_t resume, yield;
    bool returned;
    int rc;
    struct err err;
};

struct machine {
    int host;
    unsigned incarnation; /* rises when it is replaced */
    char name[START_NAME], dir[PATH_BYTES];
    char token[JOIN_TOKEN]; /* join.token; "": none */
    char status[PATH_BYTES];
    enum join_role join;
    bool on;
    int64_t clock_error_s;
    struct process processes[PROCESSES];
    struct store *store;                     /* of a control plane node; NULL: not open */
    struct client *kubelet;                  /* of a worker; NULL: not connected */
    int64_t client_until_s, serving_until_s; /* of a worker's certificates */
    int64_t proxy_until_s;                   /* of a control plane node's front proxy certificate */
    uint64_t proxy_issuer_id;
    int64_t off_until_s;
};

struct world {
    struct prng prng;    /* the scenario */
    struct prng entropy; /* for everything else */
    int64_t now_ns;
    bool trace;
    struct streams *streams;
    struct machine machines[MACHINES], workstation;
    struct machine *current; /* whose clock libc reads */
    bool sent;               /* a message was sent over a link */
    char dir[PATH_BYTES / 2];
    struct buf kubeconfig; /* the newest that a node has written */
    struct arena arena;    /* for one round */
};

extern struct world world;

/* ---- aging_sim.c ---- */
int64_t now_s(void); /* the true time */
uint64_t below(uint64_t bound);
void trace(const char *format, ...) PRINTF_LIKE(1, 2);
_Noreturn void fail(const char *format, ...) PRINTF_LIKE(1, 2);

/* ---- process.c ---- */
int64_t machine_realtime_ns(const struct machine *m);
struct poll process_poll(struct process *p);
struct net process_net(struct process *p);
int process_listen(struct process *p, uint16_t port);
void process_start(struct process *p); /* its env is open */
bool process_run(struct process *p);   /* until it is idle; false: it has stopped its loop */
void process_end(struct process *p);
void processes_wake_for_network(struct machine *m);

/* ---- machine.c ---- */
void machine_install(struct machine *m, enum join_role join); /* on an empty disk */
void machine_power(struct machine *m, bool on);
void remove_directory(const char *path);
void run_for(int64_t ns);
/* As if all machines were suspended: each timer that falls due fires once. */
void skip(int64_t seconds);
int aging_store_open(const struct store_options *o, struct store **ret_store,
                     struct err *err) MUST_CHECK;

/* ---- kubelet.c ---- */
int kubelet_run(struct role_env *env, struct err *err);

/* ---- admin.c ---- */
struct response {
    int status; /* 0: there was none */
    const char *message;
    const struct json *body; /* in world.arena */
};
int admin_run(struct role_env *env, struct err *err);
void admin_renew_kubeconfig(void); /* if it has none, or it expires within a year */
/* Runs the world until the response is there. */
struct response request(struct client *c, const char *method, const char *path, const char *body);
struct client *admin_at(const struct machine *plane);
/* Fails unless the status is 2xx. */
const struct json *admin_do(const struct machine *plane, const char *method, const char *path,
                            const char *body);
/* The status of a GET with a bearer token, on a new connection. */
int bearer_get(const struct machine *plane, const char *token, const char *path);
struct machine *any_plane(void);                             /* that is on */
const char *text(const char *format, ...) PRINTF_LIKE(1, 2); /* in world.arena */
/* Runs the world until `why_not` returns NULL; fails with its last result after `seconds`. */
void await(int seconds, const char *(*why_not)(void *ctx), void *ctx);

/* ---- tokens.c ---- */
void tokens_issue_long_lived(void);
void tokens_issue_secret(void);
void tokens_delete_secret(void);
void tokens_rotate(bool revoke);
void tokens_check_at_lagging_member(void);
void tokens_before_removal(const struct machine *plane);
void tokens_after_removal(const struct machine *plane);
void tokens_clock_was_ahead(int64_t by_s);
size_t tokens_check(void); /* returns the number of keys */

#endif
