/*
 * Invokes a CNI plugin chain in the sandbox (jail.h). The configuration is the first file of net.d
 * by name, re-read on each ADD. An attachment is recorded before its ADD, so DEL uses the same
 * chain even after a crash or a configuration change.
 */
#ifndef DRIVERS_CNI_PLUGINS_H
#define DRIVERS_CNI_PLUGINS_H

#include "lib/codec/cni.h"
#include "lib/codec/json.h"

struct cni_call {
    enum cni_verb verb;
    const char *dir;
    const struct json *host_paths; /* see jail.h; or NULL */
    const char *id;                /* ADD, DEL, CHECK: a plain file name */
    int namespace_fd;              /* or -1 */
    const char *args;              /* ADD: see cni_chain_bind */
    struct str capabilities;
    int ids_dir; /* GC: a folder with an entry for each id in use, made before its ADD */
};

/* Blocks: for a worker. GC and CHECK wait until no other call runs. GC also gives a DEL to each
 * attachment whose id is gone; DEL and CHECK of an unknown id are 0. After an ADD that succeeded
 * `said` has cni_result_addresses. */
int cni_call(const struct cni_call *call, struct err *said) MUST_CHECK;

#endif
