/* The parts of replica.h. Each failure sets job->err. */
#ifndef DRIVERS_REPLICA_REPLICA_INT_H
#define DRIVERS_REPLICA_REPLICA_INT_H

#include "drivers/replica/replica.h"
#include "lib/port/drbd_status.h"

enum { REPLICA_MIB = 1 << 20, REPLICA_DRBD_MAJOR = 147, REPLICA_WORD_BYTES = 80 };
/* For what the kernel or a killed process completes by itself. */
enum { REPLICA_WAIT_ROUNDS = 100, REPLICA_WAIT_US = 50 * 1000 };

enum replica_file { REPLICA_METADATA, REPLICA_DATA, REPLICA_FILES };

/* ---- host.c ---- */

/* -E_UNSUPPORTED, with the remedy. */
int replica_host_check(const struct replica_job *job) MUST_CHECK;
bool replica_host_has_own_module(void); /* loaded as the next function does it */
int replica_host_load_module(const struct replica_job *job) MUST_CHECK;
int replica_host_find(const struct replica_job *job, const char *tool,
                      char ret_path[REPLICA_WORD_BYTES]) MUST_CHECK;
/* Runs a tool with the words of a command line, which are separated by one space. Appends its
 * output to `out`, unless that is NULL. -E_IO: its status is not 0. */
int replica_host_run(const struct replica_job *job, struct buf *out, const char *format, ...)
    PRINTF_LIKE(3, 4) MUST_CHECK;

/* ---- copy.c: DIRECTORY/NAME ---- */

struct replica_copy {
    int dir_fd, fds[REPLICA_FILES]; /* -1: absent */
    bool exists;
    size_t state_bytes;
    char state[REPLICA_STATE_MAX_BYTES + 2];
};

void replica_copy_close(struct replica_copy *copy);
#define REPLICA_COPY(name)                                                                 \
    __attribute__((cleanup(replica_copy_close))) struct replica_copy name = {.dir_fd = -1, \
                                                                             .fds = {-1, -1}}

/* Without `create`, a missing copy is no error. With it, that gets empty files and no state. */
int replica_copy_open(const struct replica_job *job, bool create,
                      struct replica_copy *copy) MUST_CHECK;
/* To device_bytes, durably. After a failure `data` has its earlier size. */
int replica_copy_grow(const struct replica_job *job, const struct replica_copy *copy) MUST_CHECK;
void replica_copy_fill_holes(const struct replica_job *job, const struct replica_copy *copy);
int64_t replica_copy_size(const struct replica_copy *copy, enum replica_file file);
int replica_copy_store_state(const struct replica_job *job,
                             const struct replica_copy *copy) MUST_CHECK;

/* ---- device.c ---- */

/* Appends /proc/drbd. */
int replica_device_read_all(struct buf *out, struct err *err) MUST_CHECK;
int replica_device_status(const struct replica_job *job, struct drbd_status *ret_status) MUST_CHECK;
/* -E_EXISTS: the minor belongs to another volume. */
int replica_device_check_name(const struct replica_job *job) MUST_CHECK;
/* Returns the status that follows. Both are for any state of the device, also for none. */
int replica_device_disconnect(const struct replica_job *job,
                              struct drbd_status *ret_status) MUST_CHECK;
int replica_device_down(const struct replica_job *job) MUST_CHECK;
/* Of a suspended device. -E_BUSY: requests to its disk do not end. */
int replica_device_detach(const struct replica_job *job,
                          const struct drbd_status *status) MUST_CHECK;
/* Of a device that is down: creates what call->create asks for, stores the state, and attaches the
 * disk. For REPLICA_PROMOTE that is without fencing, and only if the disk can be promoted. */
int replica_device_attach(const struct replica_job *job,
                          const struct replica_copy *copy) MUST_CHECK;
/* To the size of `data`. It must be attached and StandAlone. */
int replica_device_grow(const struct replica_job *job, const struct replica_copy *copy) MUST_CHECK;

enum { REPLICA_ID_CURRENT, REPLICA_ID_BITMAP, REPLICA_ID_HISTORY, REPLICA_IDS };
/* DRBD's generation IDs, without their role bits. */
int replica_device_ids(const struct replica_job *job, uint64_t ret_ids[REPLICA_IDS]) MUST_CHECK;

/* ---- file_system.c ---- */

int replica_mount(const struct replica_job *job) MUST_CHECK;

/* ---- users.c ---- */

/* 1 if the device is mounted in DATA/REPLICA_MOUNTS, else 0. Does not wait for the device. */
int replica_is_mounted(const struct replica_job *job) MUST_CHECK;
/* Returns the number of the processes, which may still be exiting. */
int replica_kill_users(const struct replica_job *job) MUST_CHECK;
int replica_unmount(const struct replica_job *job) MUST_CHECK;

#endif
