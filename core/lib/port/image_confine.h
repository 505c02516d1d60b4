/*
 * The processes that handle what strangers wrote: how they are started, and how each gives up what
 * it does not need.
 */
#ifndef PORT_IMAGE_CONFINE_H
#define PORT_IMAGE_CONFINE_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#include "lib/base/err.h"
#include "lib/port/confinement.h"

/* Runs this program again as the role. *ret_sock: our end of its socket, non-blocking, close-on-exec. */
int image_role_spawn(const char *role, int *ret_sock, pid_t *ret_pid, int *ret_pidfd, struct err *err) MUST_CHECK;
int image_role_kill(int pidfd) MUST_CHECK;
/* Never waits; false: it still runs. *ret_signal: 0 unless a signal killed it. */
bool image_role_reap(int pidfd, int *ret_status, int *ret_signal);

/* Both apply the rights. If root has started the process, they first change its root directory: for
 * `pull` to an empty one; for `unpack` to root_fd, which then refers to a nodev mount of itself. */
int image_confine_network(int empty_dir_fd, const struct confine *rights, struct err *err) MUST_CHECK;
int image_confine_files(int root_fd, const struct confine *rights, struct err *err) MUST_CHECK;

/* A file of an unpacked archive: links are followed inside the directory only. */
int image_file_open(int dir_fd, const char *path, int *ret_fd) MUST_CHECK;

#endif
