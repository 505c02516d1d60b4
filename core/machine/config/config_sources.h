/*
 * Everything that a node's configuration is made from. The supervisor keeps it as a file in memory,
 * which it never reads, so that a change and its revert start from the keelson.yaml that the node
 * started with, and need no disk.
 *
 * The layers are a JSON document, {revision, layers: [{name, uid, generation, config}]}. Once it is
 * confirmed, the same text is stored as CONFIG_STORED_FILE in the data directory.
 */
#ifndef CONFIG_CONFIG_SOURCES_H
#define CONFIG_CONFIG_SOURCES_H

#include "machine/config/config_layers.h"

#define CONFIG_STORED_DIR "configuration"
#define CONFIG_INSTALL_ON_HOST                                                                   \
    "keelson.yaml: install: only the appliance installs itself to a disk; remove this key on a " \
    "Linux host"
#define CONFIG_STORED_NAME "applied.json"
#define CONFIG_STORED_FILE CONFIG_STORED_DIR "/" CONFIG_STORED_NAME
/* Beside it: the secrets that were taken out of keelson.yaml (config_import.h). */
#define CONFIG_IMPORTED_NAME "imported.json"
/* In the data directory of a Linux host: the name that the node keeps. */
#define NODE_NAME_FILE "node-name"
/* And the interface that has its IP (machine/node_ip/home.h); empty until the node has had an
 * address. */
#define NODE_INTERFACE_FILE "node-interface"
#define NODE_IPS_FILE       "node-ips"

enum { CONFIG_LAYERS_MAX_BYTES = 1024 * 1024, CONFIG_SOURCES_MAX_BYTES = 2 * 1024 * 1024 };

enum config_state {
    CONFIG_CONFIRMED,
    CONFIG_TRIAL,
    CONFIG_TRIAL_ADDRESSING, /* and it changes a key with `addressing` */
    CONFIG_STORED_UNUSABLE,  /* the node runs without its stored layers */
};

struct config_sources { /* any may be empty */
    struct str path;    /* of keelson.yaml */
    struct str file;    /* its text */
    struct str flags;   /* JSON with the keys that flags set */
    struct str layers;
    struct str problem; /* why the last trial was reverted, or why the stored layers are unusable */
    struct str problem_reason; /* of a revert: a name of kube/machine_api/trial_reason.h */
    enum config_state state;
    bool checks_pods;        /* the trial must show that pod traffic still works */
    bool needs_confirmation; /* by an administrator, because the trial has a new firewall */
};

/* A new file in memory. */
int config_sources_write(const struct config_sources *s, int *ret_fd, struct err *err) MUST_CHECK;
/* The same with only the path of keelson.yaml, which may be NULL, and the flags of `keelson run`.
 * -E_INVALID: a flag's value. */
struct config_flag {
    const char *key;   /* NULL ends the list */
    const char *value; /* NULL: not given */
};
/* path: the absolute one of keelson.yaml, or NULL. */
int config_sources_of_host(const char *path, const struct config_flag *flags, int *ret_fd,
                           struct err *err) MUST_CHECK;
/* Reads one into the arena without moving its offset. An empty file has no sources. */
int config_sources_read(struct arena *a, int fd, struct config_sources *ret_sources,
                        struct err *err) MUST_CHECK;

/* Puts --disable into c. The supervisor applies the other flags itself. */
int config_sources_apply_flags(struct arena *a, const struct config_sources *s, struct config *c,
                               struct err *err) MUST_CHECK;
/* The configuration of a host without keelson.yaml. fd: of config_sources_of_host. */
int config_sources_default(int fd, struct config *c, struct err *err) MUST_CHECK;

struct config_resolved {
    struct config_merge merge;
    const struct json *file; /* the normalized tree of keelson.yaml, or NULL */
    struct json *document;   /* of the layers; NULL: there are none */
    struct config *config;   /* with no flag but --disable; in the arena */
};
int config_sources_resolve(struct arena *a, const struct config_sources *s,
                           struct config_resolved *ret_resolved, struct err *err) MUST_CHECK;

#endif
