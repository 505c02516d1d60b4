/* What the commands of `keelson access` share. */
#ifndef CLI_ACCESS_H
#define CLI_ACCESS_H

#include "cmd/cli/session.h"
#include "lib/port/credentials.h"
#include "lib/port/crypto.h"

#define CLIENT_CERTIFICATES_PATH MACHINE_API "/clientcertificates"

enum { ACCESS_PEM_MAX_BYTES = 256 * 1024 };

struct access_credential { /* PEM, in the session's arena */
    struct str ca, certificate, key;
};

struct access_request {
    const char *user, *group; /* group: or NULL */
    int64_t lifetime_s;
    int64_t timeout_ms; /* for somebody else's approval */
};

/* Generates a key, and has it certified through the certificates API. The session then uses the new
 * credential, which the cluster has been seen to accept. */
int access_obtain(struct session *s, const struct access_request *request,
                  struct access_credential *ret_credential, struct err *err) MUST_CHECK;
/* The cluster's current CA bundle, or the session's own if the server is too old to rotate it. */
int access_fetch_ca(struct session *s, struct str *ret_ca, struct err *err) MUST_CHECK;
/* Makes requests with the session's credential. admin: it must also have every permission. */
int access_verify(struct session *s, bool admin, struct err *err) MUST_CHECK;

/* -E_EXISTS: path names a regular file. */
int access_check_new_file(const char *path, struct err *err) MUST_CHECK;
/* Replaces the file atomically, with mode 0600. "-" is standard output. */
int access_write_file(const char *path, struct str text, struct err *err) MUST_CHECK;
/* A kubeconfig with one context, for the session's server. */
int access_write_kubeconfig(struct session *s, const char *path, const char *user,
                            const struct access_credential *credential, struct err *err) MUST_CHECK;
/* Puts the credential into the files that the session's user and cluster came from. */
int access_update_kubeconfig(struct session *s, const struct access_credential *credential,
                             bool with_ca, struct err *err) MUST_CHECK;

/* A cluster, a user and a context of one name. A file's entries of that name are these only if the
 * server is one of the ports of 127.0.0.1. */
struct access_context {
    const char *name;
    const struct json *ports; /* numbers: the server's current port, and its former ones */
};

/* Puts them into a kubeconfig file, which may be missing, and makes the context the current one.
 * Other entries of that name are renamed, with a warning. "-": prints a new file. */
int access_add_context(struct arena *a, const char *path, const struct access_context *context,
                       const char *server, const struct access_credential *credential,
                       struct err *err) MUST_CHECK;
/* A file without them is not written. */
int access_remove_context(struct arena *a, const char *path, const struct access_context *context,
                          struct err *err) MUST_CHECK;

#endif
