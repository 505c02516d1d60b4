/*
 * `keelson dev`: disposable clusters on this host. lib/port/dev_cluster.h runs them.
 *
 *   dev.c            stop, start, kubeconfig, down and list
 *   dev_up.c         up
 *   dev_config.c     the nodes' keelson.yaml
 *   dev_settings.c   a cluster's directory, flags and cluster.json
 *   dev_wait.c       waits until a cluster can be used
 *
 * A cluster exists while its directory has cluster.json. That file is written first, and renamed
 * before the data is removed, so the next command recognizes what a killed one has left.
 */
#ifndef CLI_DEV_H
#define CLI_DEV_H

#include "cmd/cli/access.h"
#include "cmd/cli/session.h"
#include "lib/port/dev_cluster.h"

enum { DEV_TIMEOUT_MS = 2 * 60 * 1000 };

struct dev_cluster {
    struct arena *arena;
    const char *name, *context;
    const char *dir;
    int dir_fd; /* -1, or the locked directory */
    /* {nodes, publish, hostPorts, mountSource, mountTarget, moreMounts, keepId, config, apiPort,
     * formerApiPorts, kubeconfigs}, where the ports are the flags' text. NULL: the cluster does not
     * exist. */
    struct json *settings;
};

/* The directory of the caller's clusters. */
int dev_home(struct arena *a, const char **ret_path, struct err *err) MUST_CHECK;
/* Their names, sorted. Returns how many there are. */
int dev_find_names(struct arena *a, const char ***ret_names, struct err *err) MUST_CHECK;
/* The name that the command was given, or the default. NULL after a message. */
const char *dev_take_name(const struct args *a);

enum dev_lock { DEV_LOCK_CREATE, DEV_LOCK_WAIT, DEV_LOCK_TRY };
/* Locks the directory, and reads the settings. dir_fd stays -1 if there is no directory, or with
 * DEV_LOCK_TRY if another command has it. -E_EXISTS: it has files of something else.
 * -E_CORRUPT: the settings are damaged. Close it also after a failure. */
int dev_cluster_open(struct dev_cluster *c, struct arena *a, const char *name, enum dev_lock lock,
                     struct err *err) MUST_CHECK;
int dev_cluster_save(const struct dev_cluster *c, struct err *err) MUST_CHECK;
/* Kills its processes, and empties its directory. */
int dev_cluster_erase(struct dev_cluster *c, struct err *err) MUST_CHECK;
/* Removes the directory if it is empty. */
void dev_cluster_close(struct dev_cluster *c);

/* [HOST-PORT:]CLUSTER-PORT[/tcp|/udp], separated by commas. */
int dev_parse_ports(const char *text, struct dev_ports *ret_ports, struct err *err) MUST_CHECK;

/* The keys of --config, or none for "". */
int dev_config_read(struct arena *a, const char *path, struct json **ret_keys,
                    struct err *err) MUST_CHECK;
/* Gives new keys the `cluster` section with which c was created. -E_CONFLICT: theirs differs. */
int dev_config_inherit(const struct dev_cluster *c, struct json *keys, struct err *err) MUST_CHECK;
/* The text for node1, or with a token for the workers. keys may be NULL. */
int dev_config_format(struct arena *a, const struct json *keys, const char *token,
                      const char **ret_text, struct err *err) MUST_CHECK;

struct access_context dev_cluster_context(const struct dev_cluster *c);
/* Opens the session as the cluster's administrator, without a request. -E_NOT_FOUND: node1 has not
 * written its kubeconfig yet. */
int dev_session_open(const struct dev_cluster *c, struct session *s, struct err *err) MUST_CHECK;
/* Puts that session's credential into a kubeconfig; see access_add_context. */
int dev_add_context(const struct dev_cluster *c, const struct session *s, const char *path,
                    struct err *err) MUST_CHECK;

/* The directory in which a kubeconfig is replaced. NULL: out of memory. */
const char *dev_kubeconfig_directory(struct arena *a, const char *path);
/* Locks the directory of a kubeconfig against other clusters' commands. */
int dev_lock_kubeconfig(struct arena *a, const char *path, bool create, int *ret_fd,
                        struct err *err) MUST_CHECK;

/* Opens the session as the cluster's administrator, and returns once every node that is not stopped
 * is Ready, or with network.cni responds, and pods can be created. channel: of dev_start, with the
 * workers' token; -1 for a running cluster. */
int dev_wait(const struct dev_cluster *c, struct session *s, int channel, const char *token,
             int64_t timeout_ms, struct err *err) MUST_CHECK;

#endif
