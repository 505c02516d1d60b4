/*
 * The Container Device Interface (specifications 0.3 to 1.0): names like "vendor.com/gpu=0" become
 * edits, and edits change a container's OCI specification.
 */
#ifndef NODE_PLUGINS_CDI_H
#define NODE_PLUGINS_CDI_H

#include "lib/base/buf.h"
#include "lib/codec/json.h"

/* A device plugin's ContainerAllocateResponse as containerEdits, with one member more: "cdi", the
 * names of CDI devices that it asks for. Its mounts have "create": as with containerd, a missing
 * source becomes a directory. */
struct json *cdi_edits_of_allocation(struct arena *a, struct str response);

/* A device plugin, unlike a CDI specification, may name a directory as a device. edits: an array of
 * its containerEdits. The first writes the input of RUNTIME_DEVICE_DIRECTORIES; the second takes
 * the result, and replaces each directory with the devices below it. */
void cdi_device_paths(const struct json *edits, struct buf *out);
int cdi_expand_directories(struct arena *a, struct str listing, struct json *edits,
                           struct err *err) MUST_CHECK;

/* files: as RUNTIME_CDI_SPECS gives them; a malformed one matters only if a name is not found.
 * Appends the edits of each name, and once those of its file, to the array. -E_NOT_FOUND. */
int cdi_resolve(struct arena *a, struct str files, const struct json *names, struct json *edits,
                struct err *err) MUST_CHECK;

/* root: a specification as node/kubelet/containers/spec.h has it. What a device node lacks is read
 * from the machine's. -E_UNSUPPORTED names an edit that cannot be carried out; -E_INVALID,
 * -E_NOT_FOUND.
 */
int cdi_apply(struct arena *a, const struct json *edits, struct json *root,
              struct err *err) MUST_CHECK;

#endif
