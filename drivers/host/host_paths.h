/*
 * The writable directories of the appliance, which hostPath volumes expect of a Linux host.
 *
 * Each of /etc, /var, /mnt, ... is a bind mount of the same path below STATE/host. The files that
 * the image has in /etc are mounted read-only on top, so they follow the release. Those that
 * describe the running machine are mounted from HOST_RUN_DIR instead.
 */
#ifndef DRIVERS_HOST_HOST_PATHS_H
#define DRIVERS_HOST_HOST_PATHS_H

#include "lib/base/str.h"

#define HOST_STATE_DIR "host" /* below STATE */

/* A file here replaces the image's file of the same name in /etc. Rewrite it in place: a mount
 * does not follow a rename. */
#define HOST_RUN_DIR "/run/host"

/* Mounts all that is not mounted yet. A directory that fails stays read-only and does not stop the
 * others; the first error is returned. */
int host_paths_mount(const char *state_dir, struct err *err) MUST_CHECK;

/* Creates HOST_RUN_DIR if necessary and sets the content of /etc/resolv.conf. Writes only to
 * memory, so it neither blocks nor allocates. */
int host_paths_set_resolv_conf(struct str text, struct err *err) MUST_CHECK;

#endif
