/*
 * Control groups (cgroup v2): one tree /kubepods as upstream lays it out, processes only in leaves.
 * A controller that this machine does not give to cgroup2 is done without.
 */
#ifndef DRIVERS_RUNTIME_CGROUP_H
#define DRIVERS_RUNTIME_CGROUP_H

#include "lib/port/container.h"

/* The root of cgroup2, wherever it is mounted (or nowhere). */
int cgroup_root_open(int *ret_fd, struct err *err) MUST_CHECK;
/* Turns a controller on for the children. -E_NOT_FOUND: the cgroup does not have it; else -E_* by errno. */
int cgroup_enable(int fd, const char *controller) MUST_CHECK;
/* Only the machine's root cgroup may have both processes and controllers for its children. If this
 * root is a container's, moves its processes to the child "init" and turns its controllers on. */
int cgroup_vacate(int root_fd, struct err *err) MUST_CHECK;
/* Makes path ("kubepods/burstable/pod…") with its parents, and turns their controllers on. A refusal
 * is an error, except in the root, where host_probes.h reports it. */
int cgroup_make(int root_fd, const char *path, int *ret_fd, struct err *err) MUST_CHECK;
/* The same below parents of other programs, which may refuse. A limit then finds no file. */
int cgroup_make_among_others(int root_fd, const char *path, int *ret_fd, struct err *err) MUST_CHECK;
/* Unknown controllers are skipped; a value that the kernel refuses is an error. */
int cgroup_apply(int fd, const struct container_resources *r, struct err *err) MUST_CHECK;
/* Out of memory ends all of the group's processes, not one of them. */
void cgroup_end_whole(int fd);
/* Asks the kernel to stop or resume all in it and below. -E_NOT_FOUND: it has been removed. */
int cgroup_freeze(int fd, bool frozen) MUST_CHECK;
/* SIGKILL to all in it and below. */
int cgroup_kill(int root_fd, const char *path) MUST_CHECK;
/* Removes path and what is below it. -E_BUSY while processes are still leaving. */
int cgroup_remove(int root_fd, const char *path) MUST_CHECK;
/* A number from a file: whole of it, or behind "key " of one line. -1: not there. */
int64_t cgroup_read(int fd, const char *file, const char *key);
/* Its memory without the cache that is not in use. -1: not counted here. */
int64_t cgroup_working_set(int fd);

#endif
