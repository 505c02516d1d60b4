/*
 * The node configuration file, keelson.yaml. Every key has a default; without a file the node is a
 * single-node cluster. The keys are the table of config_keys.h.
 */
#ifndef CONFIG_CONFIG_H
#define CONFIG_CONFIG_H

#include <stdio.h>

#include "kube/machine_api/configuration_rules.h"
#include "lib/codec/json.h"
#include "lib/ipc/start_msg.h"

enum { CONFIG_FILE_MOST = 768 * 1024, CONFIG_CA = 16384, CONFIG_OUTBOUND = 65536 };
enum { CONFIG_INSTALL = 1024, CONFIG_IMPORTED = 1024, CONFIG_AUDIT_WEBHOOK = 32768 };
enum { CONFIG_NODE_IP = 128, CONFIG_AUTH_WEBHOOKS = 32768 };

/* The sections of the settings for which the supervisor starts a child, if they are present. */
struct config_sections {
    bool kernel, firewall;
    bool no_watchdog; /* kernel.watchdog is false */
};

/* What the supervisor needs itself, and what it passes to the roles unparsed. */
struct config {
    char name[START_NAME]; /* or "" */
    char endpoint[START_ENDPOINT];
    char ca_pem[CONFIG_CA]; /* certificate and key, or "" */
    struct start_join join;
    char join_token[JOIN_TOKEN];        /* or "" */
    char passphrase[CONFIG_PASSPHRASE]; /* of backups, or "" */
    char restore[START_PATH];           /* or "" */
    char install[CONFIG_INSTALL];       /* compact JSON, or "" */
    char imported[CONFIG_IMPORTED];     /* likewise */
    struct config_network network;
    char node_ip[CONFIG_NODE_IP]; /* or "" */
    struct cluster_net cluster;
    char registries[CONFIG_REGISTRIES]; /* compact JSON, or "" */
    char bgp_peers[CONFIG_BGP_PEERS];   /* likewise */
    char outbound[CONFIG_OUTBOUND];     /* likewise */
    uint64_t fronts;                    /* 0: by the number of CPUs */
    bool web_console;                   /* api.web_console */
    struct net_addr etcd_listen;        /* family 0: none */
    char datastore[CONFIG_DATASTORE];   /* store.etcd as compact JSON, or "" */
    uint64_t quota_bytes;               /* 0: by this machine's memory */
    char settings[START_SETTINGS];      /* see role_start */
    struct config_sections sections;

    char audit_webhook[CONFIG_AUDIT_WEBHOOK]; /* compact JSON, or "" */
    char auth_webhooks[CONFIG_AUTH_WEBHOOKS]; /* likewise */

    /* The first mistake that earlier releases accepted, if `problem` has a code. A node starts in
     * spite of it; commands and the API refuse it. It is not sent to the supervisor. */
    struct configuration_fault tolerated;
};

void config_default(struct config *c);
/* Defaults the endpoint to the virtual IP, if there is one. */
void config_virtual_endpoint(struct role_start *start);
/* Sets all of start that the configuration decides. Allocates nothing. */
void config_apply(const struct config *c, struct role_start *start);
/* role_start.settings as a tree in the arena, with the presets of keys that are not given. */
int config_settings(struct arena *a, const char *text, const struct json **ret_settings,
                    struct err *err) MUST_CHECK;
int config_add_presets(struct arena *a, struct json *root, struct err *err) MUST_CHECK;
/* Appends every key with its description, default and former name. */
void config_describe_keys(struct buf *out);
struct yaml_marks;
/* yaml_parse for every reader of keelson.yaml: where a key takes text, a plain scalar keeps its
 * spelling, as in `passphrase: 001234567890`. Validates nothing. */
int config_parse_yaml(struct arena *a, struct str text, struct json **ret_root,
                      struct yaml_marks *marks, struct err *err) MUST_CHECK;
/* file: its name, for messages: "keelson.yaml: line 3, column 5: ...". On failure *ret_config is
 * unchanged. */
int config_parse(const char *file, struct str text, struct config *ret_config,
                 struct err *err) MUST_CHECK;
/* The same for callers that need the tree, which has its secrets, the keys' current names and
 * normalized values. After a failure c is of no use. */
int config_read_text(struct arena *a, const char *file, struct str text, struct config *c,
                     struct json **ret_root, struct err *err) MUST_CHECK;
/* Likewise from a tree in the arena, which is normalized in place. */
int config_read_tree(struct arena *a, struct json *root, struct config *c,
                     struct configuration_fault *fault) MUST_CHECK;
/* Sets fault->field to the path of a value in the tree. */
void config_fault_locate(struct configuration_fault *fault, const struct json *root,
                         const struct json *culprit);

/* All but the secrets. After a failure c is of no use. */
void config_put(struct imsg_out *m, const struct config *c);
int config_get(const struct imsg_in *m, struct config *c) MUST_CHECK;
/* Secrets travel as files in memory, whose descriptors stay open until the process ends. */
int config_put_secrets(struct imsg_out *m, const struct config *c, struct err *err) MUST_CHECK;
/* The next one's descriptor, now the caller's; -1 at the end. at starts as {0}. */
int config_take_secret(struct imsg_in *m, struct imsg_cursor *at, enum role_socket *ret_which);

/* A part of join:, also as a flag of `keelson run` gives it (endpoints by commas). False: it is not
 * what config_join_expected says. */
enum config_join_part {
    CONFIG_JOIN_ENDPOINTS,
    CONFIG_JOIN_TOKEN,
    CONFIG_JOIN_CA_HASH,
    CONFIG_JOIN_ROLE
};
const char *config_join_expected(enum config_join_part part);
bool config_join_set(struct start_join *join, char token[JOIN_TOKEN], enum config_join_part part,
                     struct str text);

/* The values of an enumerated key or flag, in canonical case. */
#define CONFIG_CHOICES(...) ((const char *const[]){__VA_ARGS__, NULL})
/* The element of choices that equals text in any letter case, or NULL. */
const char *config_choice(const char *const *choices, struct str text);

bool config_endpoint_ok(struct str text); /* HOST:PORT */
/* A loopback address with a port, for the etcd API. */
bool config_etcd_ok(struct str text, struct net_addr *ret_addr);
bool config_name_ok(struct str name); /* a DNS label (RFC 1123), lower case */
/* A label or a fully qualified name. It must fit into the value of the label
 * kubernetes.io/hostname. */
bool config_node_name_ok(struct str name);
#define CONFIG_NODE_NAME_EXPECTED \
    "a host name of lower-case letters, digits, '-' and '.', at most 63 characters"

#endif
