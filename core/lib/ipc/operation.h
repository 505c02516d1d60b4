/*
 * The rules of privileged operations (lib/port/machine_operation.h), and their transport.
 *
 *   caller --MSG_OPERATION--> supervisor --> child `setup operation NAME` --MSG_DONE--> supervisor
 *          <--MSG_OPERATION--
 *
 * Request: the message's ID, VALUE: the operation; descriptors: the arguments, then an input file.
 * Response: the same ID, VALUE: 0 or E_*, TEXT; descriptors: the result, then an output file.
 * Arguments and result are files in memory, which the supervisor passes on without reading them.
 * A string that is a member of the arguments themselves need not be UTF-8.
 */
#ifndef LINK_OPERATION_H
#define LINK_OPERATION_H

#include "lib/ipc/role_env.h"
#include "lib/port/machine_operation.h"

/* Readers of logs and repairs have lower limits, which leave four to the machine agent. */
enum { OPERATIONS_RUNNING_MAX = 10 };

/* A row of OPERATION_TABLE, which spells the callers as BY_NODE and the flags as ON_HOST. */
struct operation {
    const char *name;
    uint32_t callers;   /* 1 << role_id */
    bool on_host;       /* also under `keelson run`; otherwise it is refused there by name */
    bool exclusive;     /* writes to the boot disk: -E_BUSY while another such operation runs */
    bool with_settings; /* its handler gets the supervisor's role_start.settings */
    bool with_key;      /* and the disk key, if there is one */
    bool with_sources;  /* and, as its input, the running configuration
                           (machine/config/config_sources.h) */
    bool irreversible;  /* acts on the settings for good: -E_BUSY while they are on trial */
    int limit_s;        /* then it is killed */
};

/* NULL if there is no such operation. */
const struct operation *operation_get(uint64_t id);
enum machine_operation operation_find(const char *name); /* OPERATION_NONE when unknown */

/* The caller's side. */
struct operation_client {
    struct role_env *env;
    uint32_t last_id;
    struct operation_pending {
        uint32_t id; /* 0: free */
        operation_done_fn *done;
        void *ctx;
    } pending[OPERATIONS_RUNNING_MAX];
};

struct machine_operations operation_client_init(struct operation_client *c, struct role_env *env);
/* For the function of role_env_on_message. False: the message is not a response of an operation. */
bool operation_client_receive(struct operation_client *c, struct imsg_in *m);

/* Parses a file of arguments or results. */
int operation_read_json(struct arena *a, int fd, struct json **ret_root,
                        struct err *err) MUST_CHECK;
/* Creates one of a result, which may have four times OPERATION_JSON_MAX_BYTES. root NULL: an empty
 * object. */
int operation_write_json(const struct json *root, int *ret_fd, struct err *err) MUST_CHECK;

#endif
