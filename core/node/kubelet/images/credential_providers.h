/*
 * Image credential providers (credentialprovider.kubelet.k8s.io/v1): executables that return
 * registry credentials. The runtime runs them; their responses are parsed and cached here.
 */
#ifndef NODE_IMAGES_CREDENTIAL_PROVIDERS_H
#define NODE_IMAGES_CREDENTIAL_PROVIDERS_H

#include "node/kubelet/types.h"

struct providers;

enum provider_scope { PROVIDER_IMAGE, PROVIDER_REGISTRY, PROVIDER_GLOBAL, PROVIDER_SCOPES };

struct provider_response {
    enum provider_scope scope;
    int64_t cache_ms; /* -1: it does not say */
    const struct json *auth;
};

/* settings: images.credential_providers, or NULL; copied. wake is deferred at each response. */
int providers_new(struct node *n, const struct json *settings, struct loop_task *wake,
                  struct providers **ret_providers) MUST_CHECK;
void providers_free(struct providers *all); /* accepts NULL */
/* Has each provider of the repository a response that was good at since_ms? If not, one is asked.
 */
bool providers_ready(struct providers *all, const char *repository, int64_t since_ms);
/* Then: an array of logins. `note` names a provider that failed, but not what it said: pods' owners
 * read it. */
struct json *providers_logins(struct providers *all, struct arena *a, const char *repository,
                              struct err *note);

/* A CredentialProviderResponse. The message never quotes it. */
int provider_response_parse(struct arena *a, struct str text,
                            struct provider_response *ret_response, struct err *err) MUST_CHECK;

#endif
