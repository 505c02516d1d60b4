/*
 * port/runtime.h as messages: each call, answer and event as fields (link/imsg). Text is decoded
 * into the caller's arena, terminated; a text with a NUL inside is refused. Order matters where
 * things repeat: a VOLUME file is its path followed by mode and content, a service is followed by
 * its backends.
 */
#ifndef LINK_RUNTIME_MSG_H
#define LINK_RUNTIME_MSG_H

#include "lib/base/arena.h"
#include "lib/base/field.h"
#include "lib/ipc/imsg.h"
#include "lib/port/disk_space.h"
#include "lib/port/policy.h"
#include "lib/port/rules.h"
#include "lib/port/runtime.h"
#include "lib/port/volume_copy_call.h"
#include "lib/port/volume_dir.h"

enum runtime_msg_type {
    RUNTIME_NOTHING = 0, /* ignored */
    /* node -> runtime; the answer carries the same id */
    RUNTIME_STATE = 1, RUNTIME_POD_CREATE, RUNTIME_POD_REMOVE, RUNTIME_POD_FILE, RUNTIME_CONTAINER_CREATE,
    RUNTIME_CONTAINER_START, RUNTIME_CONTAINER_KILL, RUNTIME_CONTAINER_REMOVE, RUNTIME_CONTAINER_UPDATE,
    RUNTIME_EXEC, RUNTIME_ATTACH, RUNTIME_RESIZE, RUNTIME_SESSION_CLOSE, RUNTIME_DIAL, RUNTIME_LOG_OPEN,
    RUNTIME_COUNTERS,
    RUNTIME_LOG_ROTATE, RUNTIME_TERMINATION_OPEN, RUNTIME_VOLUME_SET, RUNTIME_HOST_PATH, RUNTIME_IMAGE_PULL,
    RUNTIME_IMAGE_GET, RUNTIME_IMAGE_LIST, RUNTIME_IMAGE_REMOVE, RUNTIME_IMAGE_LOAD, RUNTIME_USAGE,
    RUNTIME_RULES_APPLY, RUNTIME_NETWORK_SETUP, RUNTIME_ROUTES_APPLY, RUNTIME_VOLUME_REMOVE, RUNTIME_VOLUME_ROOM,
    RUNTIME_POD_STOP, RUNTIME_VOLUME_OPEN,
    RUNTIME_POLICY_APPLY, RUNTIME_ANNOUNCER_OPEN,
    RUNTIME_PLUGIN_OPEN, RUNTIME_LAYER_OPEN, RUNTIME_VOLUME_DIR, RUNTIME_DISK_SPACE,
    RUNTIME_CHECK_ATTACH, RUNTIME_CHECK_SOCKET, RUNTIME_DELETED_VOLUME, RUNTIME_VOLUME_COPY,
    /* runtime -> node: parts of an answer, answers */
    RUNTIME_PART_POD = 64, RUNTIME_PART_CONTAINER, RUNTIME_PART_IMAGE, RUNTIME_PART_REJECTED, RUNTIME_ANSWER,
    /* events, id 0 */
    RUNTIME_EVENT_EXITED = 80, RUNTIME_EVENT_DIED, RUNTIME_EVENT_EXEC_EXITED, RUNTIME_EVENT_NETWORK_CHANGED,
    RUNTIME_EVENT_FIREWALL_CHECKED,
    RUNTIME_EVENT_HOST_CHECKED,
};

enum runtime_msg_tag {
    RT_RC = 1, RT_TEXT, RT_UID, RT_NAMESPACE, RT_NAME, RT_HOSTNAME, RT_CGROUP, RT_FLAGS, RT_ADDR, RT_SYSCTL,
    RT_ID = 15, RT_ATTEMPT, RT_IMAGE, RT_SPEC, RT_LOG_PATH, RT_ARG,
    RT_TIMEOUT, RT_SESSION, RT_KIND, RT_SIZE, RT_GROUP, RT_FILE, RT_MODE, RT_CONTENT, RT_AUTH, RT_DIGEST,
    RT_STATE, RT_CODE, RT_SIGNAL, RT_STARTED, RT_FINISHED, RT_SERVICE, RT_BACKEND, RT_FREE, RT_DNS,
    RT_PORT, RT_COLUMNS, RT_ROWS, RT_PATH, RT_TYPE, RT_STREAMS, RT_USAGE,
    RT_PODS, RT_CLUSTER, RT_ROUTE, RT_VIA, RT_INSIDE, RT_SOURCE, RT_PARTIAL, RT_ENTRY, RT_OWNER, RT_INDEX,
    RT_STOP_REASON,
    RT_BULK = 255, /* the fields are in the descriptor that comes along; u64: how many bytes */
};

/* ---- fields in a growing buffer, as link/imsg lays them out ---- */
void runtime_put(struct buf *out, uint8_t tag, struct str bytes);
void runtime_put_cstr(struct buf *out, uint8_t tag, const char *s); /* NULL: nothing */
void runtime_put_list(struct buf *out, uint8_t tag, const char *const *list); /* NULL-terminated, or NULL */
void runtime_put_addr(struct buf *out, uint8_t tag, const struct net_addr *a);
void runtime_put_prefix(struct buf *out, uint8_t tag, const struct net_prefix *p); /* family 0: nothing */
/* Decoding: of a message whose fields may come from a peer without rights. */
int runtime_get_cstr(struct arena *a, const struct imsg_in *m, uint8_t tag, const char **ret_text) MUST_CHECK;
int runtime_get_list(struct arena *a, const struct imsg_in *m, uint8_t wanted, const char *const **ret_list) MUST_CHECK;
uint64_t runtime_get_u64(const struct imsg_in *m, uint8_t tag, uint64_t otherwise);
int runtime_get_addr(struct str bytes, struct net_addr *ret_addr) MUST_CHECK;
int runtime_get_prefix(struct str bytes, struct net_prefix *ret_prefix) MUST_CHECK;

/* ---- the structs ---- */
void runtime_put_pod(struct buf *out, const struct runtime_pod *p);
int runtime_get_pod(struct arena *a, const struct imsg_in *m, struct runtime_pod *ret_pod) MUST_CHECK;
void runtime_put_container(struct buf *out, const struct runtime_container *c);
int runtime_get_container(struct arena *a, const struct imsg_in *m, struct runtime_container *ret_c) MUST_CHECK;
void runtime_put_exec(struct buf *out, const struct runtime_exec *x);
int runtime_get_exec(struct arena *a, const struct imsg_in *m, struct runtime_exec *ret_exec) MUST_CHECK;
void runtime_put_volume(struct buf *out, const struct runtime_volume *v);
int runtime_get_volume(struct arena *a, const struct imsg_in *m, struct runtime_volume *ret_volume) MUST_CHECK;
void runtime_put_volume_dir(struct buf *out, const struct volume_dir_call *call);
int runtime_get_volume_dir(struct arena *a, const struct imsg_in *m, struct volume_dir_call *ret_call) MUST_CHECK;
void runtime_put_pull(struct buf *out, const struct runtime_pull *p);
int runtime_get_pull(struct arena *a, const struct imsg_in *m, struct runtime_pull *ret_pull) MUST_CHECK;
void runtime_put_image(struct buf *out, const struct runtime_image *i);
int runtime_get_image(struct arena *a, const struct imsg_in *m, struct runtime_image *ret_image) MUST_CHECK;
void runtime_put_exit(struct buf *out, const struct runtime_exit *e);
void runtime_get_exit(const struct imsg_in *m, struct runtime_exit *ret_exit);
void runtime_put_usage(struct buf *out, const struct runtime_usage *u);
void runtime_get_usage(const struct imsg_in *m, struct runtime_usage *ret_usage);
void runtime_put_room(struct buf *out, const struct runtime_room *room);
int runtime_get_room(const struct imsg_in *m, struct runtime_room *ret_room) MUST_CHECK;
void runtime_put_disk_request(struct buf *out, const struct disk_space_request *request);
int runtime_get_disk_request(struct arena *a, const struct imsg_in *m, struct disk_space_request *ret_request) MUST_CHECK;
void runtime_put_disk_space(struct buf *out, const struct disk_space *space);
int runtime_get_disk_space(const struct imsg_in *m, struct disk_space *ret_space) MUST_CHECK;
void runtime_put_volume_copy(struct buf *out, const struct volume_copy_call *call);
int runtime_get_volume_copy(struct arena *a, const struct imsg_in *m, struct volume_copy_call *ret_call) MUST_CHECK;
void runtime_put_rules(struct buf *out, const struct rules_table *t);
void runtime_put_network(struct buf *out, const struct runtime_network *n);
int runtime_get_network(const struct imsg_in *m, struct runtime_network *ret_network) MUST_CHECK;
void runtime_put_routes(struct buf *out, const struct runtime_routes *routes);
int runtime_get_routes(struct arena *a, const struct imsg_in *m, struct runtime_routes *ret_routes) MUST_CHECK;
void runtime_put_policy(struct buf *out, const struct policy_table *t);
int runtime_get_policy(struct arena *a, const struct imsg_in *m, struct policy_table *ret_table) MUST_CHECK;
int runtime_get_rules(struct arena *a, const struct imsg_in *m, struct rules_table *ret_table) MUST_CHECK;

#endif
