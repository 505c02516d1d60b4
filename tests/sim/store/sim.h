/* One simulated cluster, shared by the files of the simulator; see store_sim.c. */
#ifndef TESTS_SIM_SIM_H
#define TESTS_SIM_SIM_H

#include "history.h"
#include "controlplane/store/peers/peers.h"
#include "controlplane/store/store_int.h" /* for the report of a failure */
#include "../world/simulation.h"
#include "../world/streams.h"
#include "tests/unit/controlplane/store/sim_disk.h"

enum { NODES_MAX = 7, CLIENTS = 10, NONE = -1, PEERS_PORT = 2380, LARGE_VALUE_BYTES = 256 * 1024 };
/* Messages and clients come at multiples of this, so that a node's turn takes in several, as it does
 * where turns take time; who is first among those of one instant is drawn. */
#define GRID (MS / 5)

struct cluster;

struct message {
    struct message *next;
    int64_t due_ns;
    uint64_t from;
    int to;
    size_t size;
    char bytes[];
};

/* From one node to another: in order, or lost. */
struct pipe {
    struct message *first, *last;
    int64_t last_due_ns;
    bool cut;
};

struct node {
    struct cluster *sim;
    int number;
    struct sim_disk *disk;
    struct loop *loop;
    struct store *store; /* NULL: down */
    struct peers *peers; /* when there are streams */
    struct store_watch *watch, *late; /* from its opening; from some revision in the past */
    int64_t late_told;
    uint64_t id; /* 0: not known yet */
    bool joins, fatal, fresh;
    bool full, flipped; /* its disk is almost full; a bit of it changed since it was last open */
    bool suspect; /* its disk may not hold all that it confirmed */
    struct raft_members told_members; /* what its transport was told last */
    struct raft_hard promised; /* what was durable when it was last open */
    uint64_t persisted;
    uint64_t elected_term; /* the last one in which it led */
    int64_t told_revision; /* by its watch */
    int64_t inbox_ns; /* no message to it is due before; INT64_MAX: there is none */
    int64_t wake_ns, up_at_ns, paused_to_ns, slow_ns;
    int64_t stalled_to_ns, keepalive_ns; /* in a long step; when the keepalive thread wakes next */
    int64_t read_floor; /* of reads from here since it was opened */
    uint64_t opened;
    char fatal_text[256];
};

struct client {
    struct cluster *sim;
    struct node *node;
    int64_t due_ns;
    bool busy;
    struct history_op op;
    int64_t seen[HISTORY_KEYS]; /* modification revision last read */
};

struct cluster {
    uint64_t seed;
    int64_t stamp_ns;
    int node_count;
    bool faults, lossy;
    int storm; /* faults follow one another the more quickly */
    struct node nodes[NODES_MAX];
    /* Between the replicas are either plain messages, which is quicker, or the real links, over a
     * network of streams. */
    struct pipe pipes[NODES_MAX][NODES_MAX];
    struct streams *streams; /* or NULL */
    struct client clients[CLIENTS];
    struct node *clients_at; /* NULL: at any node */
    struct log *history;
    uint64_t value;
    int64_t calm_ns; /* some seconds after the last fault */
    int64_t fault_due_ns, admin_due_ns;
    bool changing;
    bool settled; /* every node votes, and no log holds another membership */
    uint64_t messages, crashes, wiped, flipped, repaired, failed_requests;
    uint32_t election_timeout_ms;
    uint64_t quota_bytes; /* not 0: files also have their default sizes */
    unsigned large_values; /* that many of the next ones have LARGE_VALUE_BYTES */
    char failure[512];
};

/* ---- the seed, the story (nodes.c) ---- */
int64_t draw_due(int64_t within_ns); /* a moment of the grid */
int64_t stamp(struct cluster *s); /* now, but later than any stamp before */
void fail(struct cluster *s, const char *format, ...) __attribute__((format(printf, 2, 3)));

extern const struct poll_ops sim_clock_ops; /* of a struct node */

/* ---- replicas, their clocks, disks and network (nodes.c) ---- */
struct node *node_of(struct cluster *s, uint64_t id);
void node_address(int number, char ret_text[NET_ADDR_TEXT]);
void pipe_clear(struct pipe *p);
void net_cut(struct cluster *s, int from, int to, bool cut);
void node_open(struct node *n);
void node_down(struct node *n, bool power);
void node_wipe(struct node *n);
void node_stall(struct node *n, int64_t duration_ns); /* one step of its loop takes that long */
void node_turn(struct node *n);
void key_text(int key, char text[8]);
uint64_t number_of(struct store_value *v);

/* ---- clients and the administrator, who wants every node a voter (clients.c) ---- */
void client_act(struct client *c);
struct node *leader_of(struct cluster *s);
bool all_well(struct cluster *s);
bool all_settled(struct cluster *s);
int suspects(const struct cluster *s);
void admin_act(struct cluster *s);

/* ---- what goes wrong (faults.c) ---- */
void cut_all(struct cluster *s, bool cut);
void fault(struct cluster *s);
void heal(struct cluster *s);

/* ---- one failure among three healthy members, and a bound on its pause (failover.c) ---- */
enum outage {
    LEADER_KILLED = 1,
    LEADER_LOSES_POWER,
    LEADER_PAUSED,
    LEADER_ISOLATED,
    LEADER_CANNOT_RECEIVE,
    LEADER_CANNOT_SEND,
    ONE_LINK_CUT,
    FOLLOWER_DISK_FULL,
    LEADER_LOOP_STUCK,
    LEADER_DISK_STUCK,
    FOLLOWER_DISK_STUCK,
    OUTAGES_END
};
void failover(struct cluster *s, enum outage outage);
/* The leader is paused and replaced. It wakes to new requests and to responses from its own term.
 * Needs plain messages. */
void delay_responses(struct cluster *s);
/* Forwarded commands reach the leader after it has lost and regained leadership. Needs plain messages. */
void delay_commands(struct cluster *s);

/* ---- what slows a cluster down, but must cause no election and no error (slowdown.c) ---- */
enum slowdown {
    SLOW_DISKS = 1,
    SLOW_LEADER_DISK,
    SLOW_FOLLOWER_DISKS,
    SLOW_NETWORK,
    SLOW_DISKS_AND_NETWORK,
    LONG_STEPS,
    PAUSES, /* with an election timeout of PAUSES_TIMEOUT_MS */
    BACKLOG, /* large values, while one member's disk takes none */
    BURST, /* more large values than a slow follower buffers */
    SLOW_LEARNER,
    SLOW_SUCCESSOR,
    SLOWDOWNS_END
};
enum { PAUSES_TIMEOUT_MS = 3000 };
void slow_down(struct cluster *s, enum slowdown slowdown);

void advance(struct cluster *s); /* to the next event (store_sim.c) */

#endif
