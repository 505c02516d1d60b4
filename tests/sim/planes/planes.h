/*
 * Whole control planes in one process under one seed, shared by the files of this folder: machines
 * that run the role control (store, Raft, links between replicas, API, admission, controllers,
 * scheduler) as it is, on simulated clocks, disks and streams; kubelets and users are clients of their
 * APIs. See planes_sim.c.
 */
#ifndef TESTS_SIM_PLANES_PLANES_H
#define TESTS_SIM_PLANES_PLANES_H

#include "../world/simulation.h"
#include "../world/streams.h"
#include "api/local.h"
#include "base/list.h"
#include "base/map.h"
#include "client/cache.h"
#include "main/control/control.h"
#include "port/net_prefix.h"
#include "store/store.h"
#include "tests/unit/store/sim_disk.h"

enum { PLANES = 5, WORKERS = 3, USERS = 6, APPS = 2, PEERS_PORT = 2380, PATH = 256, JOB_COMPLETIONS = 3 };

struct world;
struct plane;

/* A client's connection to the API of some plane; it breaks when that goes down. */
struct session {
    struct world *world;
    struct plane *plane; /* NULL: not connected */
    struct list link;
    struct client client;
    struct client_call *call;    /* the one under way, or NULL */
    int64_t called_ns;
    void (*broken)(void *ctx, bool called); /* called: the outcome of a call is not known. May be NULL */
    client_reply_fn *done;
    void *ctx;
};

/* What a plane's API tells who watches everything. */
enum { SEEN_DEPLOYMENTS, SEEN_SETS, SEEN_PODS, SEEN_SERVICES, SEEN_SLICES, SEEN_QUOTAS, SEEN_CONFIGS, SEEN_CLAIMS,
       SEEN_VOLUMES, SEEN_JOBS, SEEN_STATEFULS, SEEN_DAEMONS, SEEN_BUDGETS, SEEN_ENDPOINTS, SEEN_COUNT };
struct observer {
    struct session session;
    struct cache *caches[SEEN_COUNT];
    struct cache_listener *listeners[SEEN_COUNT];
};

struct plane {
    struct world *world;
    int number;
    struct sim_disk *disk;
    int dir; /* the descriptor that stands for it */
    struct loop *loop;
    struct role_env env;
    struct url_client *urls; /* NULL until control asks for it */
    struct control *control; /* NULL: down */
    struct store *store;     /* control's, as long as that is there */
    struct api *api;         /* since it serves */
    struct list sessions;
    struct observer observer;
    bool full;  /* almost */
    bool joins; /* its disk, when new, waits to be added; else it founds */
    int64_t wake_ns, up_at_ns, paused_to_ns, slow_ns;
    int64_t stalled_to_ns, keepalive_ns; /* in a long step; when the keepalive thread wakes next */
    int64_t clock_off_ns, clock_from_ns, clock_drift; /* of its wall clock; drift in 1/1000 since then */
};

struct kubelet {
    struct world *world;
    char name[24];
    struct session session;
    struct cache *pods;
    struct map started; /* uid of a pod: its address */
    int64_t idle_revision; /* of pods, when there was nothing to do */
    int64_t due_ns, lease_ns, report_ns;
    struct net_prefix cidr; /* a /24; family 0: not known yet */
    uint8_t last_host;
    bool registered;
};

/* One who works on one Deployment with its Service, on ConfigMaps under a quota, on volumes and claims,
 * and on a Job of JOB_COMPLETIONS pods. */
struct sim_user {
    struct world *world;
    int number;
    struct session session;
    int64_t due_ns;
    enum { DO_CREATE, DO_SCALE, DO_ROLL, DO_DELETE, DO_READ, DO_SERVICE, DO_CONFIG, DO_UNCONFIG, DO_CLAIM, DO_VOLUME,
           DO_JOB, DO_COUNT } does;
    int64_t asked; /* what the call under way sets */
    /* What the Deployment must be, if the outcome of everything done to it is known (sure). When it is
     * not, a look after doubt_ns tells. */
    bool sure, exists;
    int64_t replicas, version, revision, doubt_ns;
    uint64_t done, refused, unknown;
};

enum { SCRAMBLES = 24 };
struct fleet { /* see fleet.c */
    struct session session, scramblers[SCRAMBLES];
    int64_t due_ns;
    size_t step;
    uint64_t version, evictions; /* evictions: still to be asked for in a row */
    uint64_t losses;             /* of pods that served, each held against what must stay */
    bool whole, node_lost, scrambled;
};

struct world {
    uint64_t seed;
    int seconds, pace; /* of faults; by how much all that is drawn lies further apart */
    bool faults, lossy, quiet; /* quiet: users only look */
    char failure[512];
    struct streams *streams;
    int plane_count;
    struct plane planes[PLANES];
    struct kubelet kubelets[WORKERS];
    struct sim_user users[USERS];
    struct fleet fleet;
    struct full_cluster *full; /* or NULL: see full.h */
    int64_t full_due_ns;
    int64_t checked;    /* revision */
    int64_t written_ns; /* when something else than a heartbeat was written last */
    char written[PATH]; /* and its key */
    struct map running; /* name of a pod that a kubelet has started and not stopped: its uid */
    struct session admin;
    enum { ADMIN_ADDS, ADMIN_LOOKS, ADMIN_REMOVES } admin_does;
    size_t admin_step;
    int64_t admin_due_ns, fault_due_ns, healed_ns;
    struct map placed; /* uid of a pod: the name of its node */
    uint64_t crashes, cuts, wiped, moves, events, story; /* story: a hash of all that was traced */
};

/* ---- the seed, the story (planes_sim.c) ---- */
void trace(struct world *w, const char *format, ...) __attribute__((format(printf, 2, 3)));
void fail(struct world *w, const char *format, ...) __attribute__((format(printf, 2, 3)));
void run_to(struct world *w, int64_t until_ns); /* or to the first failure */

/* ---- machines (machine.c) ---- */
void plane_open(struct plane *p);
void plane_down(struct plane *p, bool power);
void plane_wipe(struct plane *p);
void plane_turn(struct plane *p);
void plane_done(struct plane *p);
struct plane *leading(struct world *w); /* or NULL */
/* What control.c calls in place of store_open: the same, without a thread, and small. */
int simulated_store_open(const struct store_options *o, struct store **ret_store, struct err *err) MUST_CHECK;

/* ---- slow disks and long steps (slowdown.c) ---- */
void plane_slow_disk(struct plane *p, int64_t sync_ns);
void plane_stall(struct plane *p, int64_t duration_ns); /* its loop stops, its keepalive thread runs */
int64_t plane_keepalive_due(const struct plane *p);
void plane_keepalive(struct plane *p);
void slow_down(struct world *w); /* a full cluster without other faults */

/* ---- addresses (lan.c) ---- */
void lan_renumber(struct world *w); /* some or all machines lose power and get other addresses */
const char *lan_check(struct world *w); /* of a formed cluster; NULL: it knows every address */

/* ---- clients' connections (session.c) ---- */
/* To plane, or to any that serves when that is NULL. False: there is none. */
bool session_open(struct session *s, struct plane *plane, const char *user, const char *const *groups);
void session_close(struct session *s); /* harmless when there is none */
void session_call(struct session *s, const char *method, const char *path, const char *type, const char *body);
void sessions_break(struct plane *p);
/* Ends it when a call has had no answer for a while. */
void session_check(struct session *s);

/* ---- who uses the cluster ---- */
void kubelet_act(struct kubelet *k);
void kubelet_done(struct kubelet *k);
void user_act(struct sim_user *u);
void fleet_act(struct world *w);
bool fleet_founded(const struct world *w);
/* All at once: objects are deleted, orphaned, made up and given a false status. */
void fleet_scramble(struct world *w, size_t acts); /* at most SCRAMBLES */
/* Of a settled cluster: the leader is cut off just as it proposes to replace a pod. */
void fleet_depose_leader(struct world *w);
/* Of a settled cluster: the Nodes are deleted, and their kubelets register again in another order. */
void fleet_delete_nodes(struct world *w);
void observer_begin(struct plane *p);

/* ---- the full cluster (full.h); the checks return NULL, or what is still missing ---- */
void full_begin(struct world *w);
void full_act(struct world *w);
const char *full_check_installed(struct world *w);
void full_stop_writing(struct world *w);
void full_allow_defaults(struct world *w);
const char *full_check_end(struct world *w); /* after full_stop_writing */
void full_report(const struct world *w);

/* ---- what must hold (invariants.c, checks.c) ---- */
void check_revisions(struct plane *p); /* those that no plane had before */
bool pod_is_ready(const struct json *pod);
bool formed(struct world *w);
/* Everything is as the users left it, on all planes; else why not. */
const char *check_rest(struct world *w);

#endif
