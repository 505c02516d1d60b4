/* Requests and responses of the service csi.v1.Node. Responses come from outside. No I/O. */
#ifndef NODE_CSI_MESSAGES_H
#define NODE_CSI_MESSAGES_H

#include "lib/net/http/grpc_status.h"
#include "node/kubelet/csi/csi.h"

enum csi_method {
    CSI_GET_INFO,
    CSI_GET_CAPABILITIES,
    CSI_STAGE,
    CSI_UNSTAGE,
    CSI_PUBLISH,
    CSI_UNPUBLISH,
    CSI_GET_STATS,
    CSI_EXPAND,
    CSI_METHODS,
};

enum csi_capability { /* bits, by the specification's numbers */
                      CSI_CAN_STAGE = 1 << 1,
                      CSI_CAN_GET_STATS = 1 << 2,
                      CSI_CAN_EXPAND = 1 << 3,
                      CSI_CAN_REPORT_CONDITION = 1 << 4,
                      CSI_CAN_MULTI_WRITE = 1 << 5,
                      CSI_CAN_MOUNT_GROUP = 1 << 6,
};

enum { CSI_NAME_MAX_BYTES = 63, CSI_NODE_ID_MAX_BYTES = 256 };

const char *csi_method_path(enum csi_method method); /* "/csi.v1.Node/NodeStageVolume" */
const char *csi_method_name(enum csi_method method); /* "NodeStageVolume" */
/* Whether a call that ended with this error is known not to be running any longer. */
bool csi_status_is_final(enum grpc_status status);
bool csi_driver_name_valid(struct str name);

struct csi_request { /* each method takes the members that it has; all may be zero */
    const char *volume_id, *staging_path, *target_path;
    const struct json *publish_context, *volume_context, *secrets; /* objects of strings */
    bool block, read_only;
    const char *fs_type, *mount_group;
    const struct json *mount_flags;
    struct str access_mode; /* Kubernetes' name; empty: ReadWriteOnce */
    unsigned capabilities;  /* the driver's */
    int64_t required_bytes;
};
void csi_request_encode(struct buf *out, enum csi_method method, const struct csi_request *r);

unsigned csi_capabilities_decode(struct str response);
/* {"nodeID", "labels": {}, "count" if there is a limit}, all valid for the API. -E_INVALID. */
int csi_info_decode(struct arena *a, struct str response, struct json **ret_info,
                    struct err *err) MUST_CHECK;
/* Returns the message of the volume's condition, a view of the response. */
struct str csi_stats_decode(struct str response, struct csi_stats *ret_stats);

/* Makes a driver's text fit for logs and events: valid UTF-8 without control characters, and with
 * asterisks for whatever it repeats of the secrets (an array of strings, or NULL). */
void csi_text_sanitize(struct str text, const struct json *secrets, struct err *ret_text);

#endif
