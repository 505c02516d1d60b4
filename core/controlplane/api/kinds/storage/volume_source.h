/* The sources of PersistentVolumes and of the volumes of pods: hostPath, nfs, csi ... */
#ifndef API_KINDS_STORAGE_VOLUME_SOURCE_H
#define API_KINDS_STORAGE_VOLUME_SOURCE_H

#include "controlplane/api/request.h"
#include "controlplane/api/write.h"

void volume_source_default(struct arena *a, struct json *spec);
/* f: of the spec; volume: the name of the PersistentVolume. */
void volume_source_validate(struct field_errors *e, const struct field *f, const struct json *spec,
                            struct str volume);
/* One source of a pod's volume, of a name that volumes of both have. False: it is none of these. */
bool pod_volume_source_validate(struct field_errors *e, const struct field *f, const char *name,
                                const struct json *source);
/* May an annotation give mount options? */
bool volume_source_mount_options(const struct json *spec);
/* Warns of sources that nodes serve no longer. */
void volume_source_warn(struct api_request *r, const struct json *spec);
/* The same of a pod's volume. */
void pod_volume_source_warn(struct api_request *r, const struct field *f, const struct json *volume);
/* Is the name that an initiator would get from volume and portal too long? */
bool portal_too_long(const struct json *volume, struct str name);
extern const char portal_text[];
/* The spec's sources and nothing else. */
struct json *volume_source_of(struct arena *a, const struct json *spec);
/* The name of a CSI driver. */
void driver_name_validate(struct field_errors *e, const struct field *f, struct str name);

#endif
