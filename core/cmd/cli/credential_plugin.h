/* A kubeconfig's `exec`: a program that prints an ExecCredential (client.authentication.k8s.io). */
#ifndef CLI_CREDENTIAL_PLUGIN_H
#define CLI_CREDENTIAL_PLUGIN_H

#include "cmd/cli/kubeconfig.h"

struct credential { /* in the arena; a token, a certificate with its key, or both */
    struct str token, cert_pem, key_pem;
    int64_t expires_ms; /* Unix time; INT64_MAX: never */
};

int credential_plugin_run(struct arena *a, const struct kubeconfig *config,
                          struct credential *ret_credential, struct err *err) MUST_CHECK;
/* Reads a plugin's output. Messages quote none of it. */
int credential_plugin_parse(struct arena *a, struct str output, const char *api_version,
                            struct credential *ret_credential, struct err *err) MUST_CHECK;

#endif
