/*
 * `volume_dir` of lib/port/runtime.h: what CSI and NFS volumes need of the kubelet's directory.
 *
 * Paths are relative to RUNTIME_KUBELET_DIR, start with "pods/" or "plugins/", and have no empty,
 * "." or ".." component. No symbolic link is followed. The pod need not exist in the runtime.
 *
 * Each call runs in a worker process. If that hangs, the call fails with -E_TIMEOUT and its outcome
 * is unknown. Until the worker has exited, the same action on the same path fails with -E_TIMEOUT
 * at once. Calls are not ordered among themselves.
 *
 * A container mounts such a volume by its absolute path: see "existing:" in lib/port/runtime.h.
 * pod_remove leaves the directories of the plugins kubernetes.io~csi and kubernetes.io~nfs alone.
 */
#ifndef PORT_VOLUME_DIR_H
#define PORT_VOLUME_DIR_H

#include <stdbool.h>
#include <stdint.h>

#include "lib/base/str.h"

#define VOLUME_DIR_RECORD  "vol_data.json"
#define VOLUME_DIR_MOUNTED "mounted"

enum { VOLUME_DIR_RECORD_MAX_BYTES = 64 * 1024 };

enum volume_dir_action {
    /* mkdir -p, mode 0750. A mount point at `path` is not entered. With `record`, replaces
     * VOLUME_DIR_RECORD in it, atomically and durably. The response's message is the absolute path
     * for drivers and containers. It is below RUNTIME_KUBELET_DIR unless another node has that. */
    VOLUME_DIR_CREATE,
    /* In `path`, a component "*" matches any name. streams->out is a file of fields
     * (lib/base/field.h), three for each match, tagged with enum volume_dir_field. Enters no mount.
     * The message is the absolute path that all paths are relative to. */
    VOLUME_DIR_LIST,
    /* The message is VOLUME_DIR_MOUNTED if `path` is a mount point, else "". Does not enter it, so
     * this also works while the server is gone. */
    VOLUME_DIR_IS_MOUNTED,
    /* Removes `path` if it holds only directories, symbolic links, empty files and records, and
     * then the parents that became empty. Records go last. 0 if it does not exist.
     * -E_BUSY: something is mounted at or below it. -E_CONFLICT: it holds data. */
    VOLUME_DIR_REMOVE,
    /* Applies fsGroup to the tree at `path`, as upstream's SetVolumeOwnership. */
    VOLUME_DIR_SET_GROUP,
    /* Mounts a file system at `path`, which is created. 0 if it is a mount point already. The
     * message is the absolute path. If the kernel refuses, the message is errno in decimal, a
     * space, and the kernel's explanation; other failures do not begin with a digit. */
    VOLUME_DIR_MOUNT,
    /* Unmounts all that is stacked at `path`. 0 if nothing is, and at the deadline if the mount is
     * gone and only the kernel's release of it hangs. */
    VOLUME_DIR_UNMOUNT,
    /* Creates or replaces a symbolic link to `source`, with its directories: for
     * pods/UID/volumeDevices/PLUGIN/NAME. */
    VOLUME_DIR_LINK,
};

enum volume_dir_field {
    VOLUME_DIR_FIELD_PATH = 1,
    VOLUME_DIR_FIELD_MOUNTED, /* u64: whether it is a mount point */
    VOLUME_DIR_FIELD_CONTENT, /* of a regular file that is no mount point; else empty */
};

struct volume_dir_call {
    enum volume_dir_action action;
    const char *path;
    uint32_t timeout_ms; /* 0: two minutes, and no limit while SET_GROUP makes progress */
    struct str record;   /* CREATE */
    int64_t fs_group;    /* SET_GROUP */
    bool group_once;     /* SET_GROUP: fsGroupChangePolicy OnRootMismatch */
    bool read_only;      /* SET_GROUP: the group gets no write permission. MOUNT: "ro" */
    bool force;          /* UNMOUNT: also if it is in use (MNT_DETACH) */
    /* MOUNT. options: comma-separated; generic ones (ro, noatime, nosuid ...) become flags. */
    const char *type, *source, *options;
};

#endif
