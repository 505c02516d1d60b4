/*
 * Finds a cluster and its credentials by kubectl's rules:
 *
 *   1. the file that --kubeconfig names, which must exist; else
 *   2. the files that $KUBECONFIG lists, of which missing ones are skipped; else
 *   3. ~/.kube/config.
 *
 * The first file that sets current-context, or has a cluster, user or context of some name, decides
 * it. Paths are relative to the file that contains them. Flags override all files. If nothing names
 * a server, a pod uses its service account.
 */
#ifndef CLI_KUBECONFIG_H
#define CLI_KUBECONFIG_H

#include "lib/codec/json.h"

enum { KUBECONFIG_MAX_BYTES = 16 * 1024 * 1024 };

struct kubeconfig_flags { /* NULL or "": not given */
    const char *kubeconfig, *context, *cluster, *user;
    const char *server, *certificate_authority, *tls_server_name, *token, *as;
    bool insecure;
};

struct kubeconfig_origin { /* of an entry of `clusters` or `users` */
    const char *name, *file;
    uint32_t index; /* in that file's list */
};

struct kubeconfig {      /* in the arena; a string that is not set is "" */
    const char *context; /* its name */
    const char *ns;      /* its namespace */
    struct kubeconfig_origin cluster, user;
    const char *server; /* a URL without a final slash */
    const char *tls_server_name, *proxy_url;
    bool insecure;
    struct str ca_pem, cert_pem, key_pem;
    const char *token, *token_file; /* the file takes precedence, and may change */
    const char *username, *password;
    const char *as, *as_uid;
    const struct json *as_groups, *as_extra; /* or NULL */
    const struct json *exec;                 /* the credential plugin, or NULL */
    const char *exec_command;
    const struct json *exec_extension; /* the cluster's settings for the plugin, or NULL */
};

int kubeconfig_load(struct arena *a, const struct kubeconfig_flags *flags,
                    struct kubeconfig *ret_config, struct err *err) MUST_CHECK;

extern const struct json_options kubeconfig_yaml_options;

/* The steps of kubeconfig_load. */

#define KUBECONFIG_ORIGIN "keelson-origin" /* {file, index}, added to each merged entry */

/* Adds a file to `merged`, which starts as an empty object. path: for messages and relative paths.
 */
int kubeconfig_merge(struct arena *a, struct json *merged, const char *path, struct str text,
                     struct err *err) MUST_CHECK;
/* Adds the files that the rules above name. flag: --kubeconfig. Returns how many there were. */
int kubeconfig_merge_files(struct arena *a, struct json *merged, const char *flag,
                           struct err *err) MUST_CHECK;
/* Reads no file. -E_NOT_FOUND: nothing names a server. */
int kubeconfig_select(struct arena *a, const struct json *merged,
                      const struct kubeconfig_flags *flags, struct kubeconfig *ret_config,
                      const char *ret_pem_paths[3], struct err *err) MUST_CHECK;

#endif
