/*
 * A CSI driver for fake_world.h, reached over real gRPC, with the kubelet's directory and an
 * attach/detach controller. It aborts when the kubelet breaks a rule of the CSI specification or of
 * the attach protocol.
 *
 * Volume N has the handle "vol-N", the PersistentVolume "pv-N" and the claim "claim-N".
 */
#ifndef TESTS_FAKE_CSI_H
#define TESTS_FAKE_CSI_H

#include "fake_world.h"
#include "node/kubelet/csi/messages.h"

#define FAKE_CSI_DRIVER "fake.example.com"
#define FAKE_CSI_SECRET "hunter2-of-the-array"
#define FAKE_CSI_ROOT   "/k"

enum { FAKE_CSI_VOLUMES = 256, FAKE_CSI_BACKLOG = 256 };

enum fake_csi_fault {
    FAKE_CSI_WORKS,
    FAKE_CSI_REJECTS,      /* a final error, without an effect */
    FAKE_CSI_FAILS_AFTER,  /* a final error, although it has had its effect */
    FAKE_CSI_LOSES_RESULT, /* Unavailable, after its effect */
    FAKE_CSI_IS_SLOW,      /* the call takes slow_ms, and goes on when the caller has given up */
    FAKE_CSI_CRASHES,      /* after its effect; the driver is down until `down` is cleared */
    FAKE_CSI_FAULTS,
};

struct fake_csi_volume {
    bool exists, block, attached, staged;
    unsigned attachments; /* so far */
};

struct fake_csi {
    struct world *world;
    unsigned capabilities;
    int64_t max_volumes;
    bool attaches;     /* else the CSIDriver says attachRequired: false */
    int attach_error;  /* a gRPC status; 0: attaching works */
    bool down;         /* its socket refuses connections */
    bool lists_fail;   /* VOLUME_DIR_LIST */
    int reject_status; /* of FAKE_CSI_REJECTS */
    int64_t slow_ms;
    enum fake_csi_fault faults[CSI_METHODS];
    unsigned fault_percent; /* of calls to the driver and the runtime that fail at random */
    uint64_t random;
    bool trace;

    unsigned calls[CSI_METHODS], dir_calls;
    struct fake_csi_volume volumes[FAKE_CSI_VOLUMES];
    struct map files;   /* relative path -> content; "" for a directory or link */
    struct map mounted; /* relative path -> its volume's handle */

    /* private */
    struct runtime_ops ops;
    const struct runtime_ops *plain_ops;
    struct net_ops net_ops;
    struct grpc_server *server;
    int listener, registry[2], backlog[FAKE_CSI_BACKLOG];
    size_t backlog_count;
    unsigned registration; /* identity of its socket; 0: none */
    unsigned registrations;
    struct list responses, running;
    struct loop_timer controller;
    int64_t controller_revision;
};

extern struct fake_csi fake_csi;

/* Between world_init and world_start_node. */
void fake_csi_init(struct world *w);
void fake_csi_done(void); /* before world_done */
uint64_t fake_csi_random(uint64_t bound);
void fake_csi_fail(const char *fmt, ...) PRINTF_LIKE(1, 2) __attribute__((noreturn));

void fake_csi_register(bool registered);
void fake_csi_restart_node(void);
void fake_csi_reboot(void); /* pods, mounts and the registration are lost; files stay */

/* spec: more JSON members of the CSIDriver's spec, each with a leading comma. */
void fake_csi_put_driver(const char *spec);
void fake_csi_put_volume(unsigned index, bool block, const char *access_mode);
/* Its container has the pod's name. volume -1: an inline volume. spec: as above. */
void fake_csi_put_pod(const char *name, int volume, const char *spec);
bool fake_csi_is_published(const char *pod, int volume);

/* ---- between the files of the fake ---- */
void fake_csi_driver_stop(void); /* calls in progress are lost */
int fake_csi_connect(void);
void fake_csi_controller_sync(void *unused);
bool fake_csi_chance(void); /* fault_percent */

#endif
