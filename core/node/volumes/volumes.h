/* Volumes of a pod: set up before its containers, and kept up to date while it runs. */
#ifndef NODE_VOLUMES_VOLUMES_H
#define NODE_VOLUMES_VOLUMES_H

#include "node/node_int.h"

void volume_init(struct volume *v, struct pod *p, const char *name);
void volume_done(struct volume *v);
/* Begins what is missing or has changed. True when all are there; else the pod is woken. What is
 * wrong is told by FailedMount events. */
bool volumes_work(struct step *s);
void volumes_changed(struct pod *p); /* something that they are made of: the pod is woken */
/* Of a pod that is found running: its files and images are there, whatever has become of their sources. */
void volumes_recall(struct step *s);
/* The sandbox is gone: all are set up again. */
void volumes_forget(struct pod *p);

/* What comes of setting one up: told by an event and tried again, or the runtime's answer (ctx: the volume). */
void volume_fail(struct volume *v, const char *why);
void volume_set_done(void *ctx, const struct runtime_result *r);

void image_volume_set_up(struct step *s, struct volume *v, const struct json *source);

/* ---- claims.c: persistentVolumeClaim and ephemeral ---- */
bool claims_is_source(const struct json *volume);
void claims_set_up(struct step *s, struct volume *v, const struct json *source);

/* ---- files.c: what configMap, secret, downwardAPI and projected volumes hold ---- */
struct file_list {
    struct runtime_file *files; /* in the step's arena */
    size_t count, room;
};
/* -E_AGAIN: something is still being fetched. */
int files_collect(struct step *s, struct volume *v, const struct json *source, struct file_list *ret_list,
                  struct err *err) MUST_CHECK;
bool files_is_source(const struct json *volume); /* is it one of these kinds? */

/* ---- token.c ---- */
/* A service-account token for a projected source, asked for by TokenRequest, bound to the pod and
 * renewed when 80 % of its life are over. The text stays valid until the next turn. */
int token_get(struct volume *v, const struct json *spec, const struct json *source, struct str *ret_token,
              struct err *err) MUST_CHECK;
void tokens_free(struct volume *v);

/* ---- trust_bundle.c ---- */
/* The certificates that a clusterTrustBundle source selects, each once, in the step's arena; the pod
 * is woken when they change. -E_AGAIN; -E_NOT_FOUND: no bundle, and the source is not optional. */
int trust_bundle_get(struct step *s, const struct json *source, struct str *ret_pem, struct err *err) MUST_CHECK;

/* ---- certificate.c ---- */
struct credential { /* PEM, in the step's arena */
    struct str key, chain, bundle; /* bundle: the key, then the chain */
};
/* Of the podCertificate source at that place among the volume's sources. Takes the next step towards
 * a first or a renewed one. Until the first is there: -E_AGAIN, or what the user should know. */
int certificate_get(struct step *s, struct volume *v, size_t place, const struct json *source,
                    struct credential *ret_credential, struct err *err) MUST_CHECK;
void certificates_free(struct volume *v);

#endif
