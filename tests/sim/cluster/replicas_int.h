/* What replicas.c, replica_links.c and replica_files.c share. */
#ifndef TESTS_SIM_CLUSTER_REPLICAS_INT_H
#define TESTS_SIM_CLUSTER_REPLICAS_INT_H

#include "tests/sim/cluster/machines.h"
#include "tests/sim/cluster/replicas.h"

enum { FILES_BLOCK, PODS_BLOCK };

/* The file `data` of a copy has its index in `replica_copies`, so a copy follows its directory. */
struct replica_copy {
    struct drbd_model_node model;
    struct replica_volume *volume;
    int machine;
    const char *directory; /* its own */
    uint16_t port;
    bool discarded;      /* the owner has promoted another */
    int64_t old_peer_ns; /* when its disk failed as it connected to a peer that is behind; or 0 */

    struct net_addr address, peer_address;
    struct replica_copy *peer;
    int64_t notice_ns, connect_ns, resync_ns; /* when each is due; 0: it is not */

    const char *mount; /* NULL: it is not mounted */
    int64_t mounted_bytes, next_write_ns;
    struct str files;                    /* as last seen */
    uint32_t pending[DRBD_MODEL_BLOCKS]; /* a value that is not acknowledged yet; or 0 */
    bool failed;                         /* the file system has seen an I/O error */
};

extern struct replica_copy replica_copies[];
extern size_t replica_copy_count;

#define EACH_COPY(c) \
    for (struct replica_copy *c = replica_copies; c < replica_copies + replica_copy_count; c++)

static inline bool copy_is_configured(const struct replica_copy *c)
{
    return c->model.device.link != DRBD_UNCONFIGURED;
}

static inline struct drbd_model_node *copy_peer(const struct replica_copy *c)
{
    return c->peer ? &c->peer->model : NULL;
}

/* replica_links.c: what happens by itself. */
void replica_link_advance(struct replica_copy *c);
int64_t replica_draw_ns(int64_t min_ms, int64_t max_ms);

/* replica_files.c */
void replica_files_advance(struct replica_copy *c);
bool replica_files_hang(const struct replica_copy *c);
int replica_files_mount(struct replica_copy *c, const struct replica_call *call, struct err *err);
void replica_files_unmount(struct replica_copy *c);
void replica_files_kill_users(struct replica_copy *c, const struct replica_call *call);
void replica_files_check_promotion(struct replica_copy *c, bool forced);
bool replica_files_are_current(const struct replica_copy *c);
struct replica_files replica_files_sync(int machine, const char *path);

#endif
