/* What the files of the volume manager share beyond volume_plugin.h. */
#ifndef NODE_VOLUMES_VOLUMES_INT_H
#define NODE_VOLUMES_VOLUMES_INT_H

#include "node/kubelet/containers/references.h"
#include "node/kubelet/volumes/volume_plugin.h"

/* ---- volume_plugins.c ---- */
/* Of an entry of spec.volumes or of a PersistentVolume's spec; NULL if no plugin handles it. */
const struct volume_plugin *volume_plugin_find(const struct json *holder);
void volume_plugin_set_up(struct step *s, struct volume *v, const struct json *holder,
                          const struct json *persistent, const struct json *claim);

/* ---- paths.c ---- */
bool volume_is_api_access(const struct json *volume); /* the one that admission adds */
/* runtime_volume.shown_as, in the arena, of an entry of spec.volumes or of a local
 * PersistentVolume. */
const char *volume_shown_as(struct arena *a, const struct json *volume);

void image_volume_set_up(struct step *s, struct volume *v, const struct json *source);

/* ---- claims.c: persistentVolumeClaim and ephemeral ---- */
void claims_set_up(struct step *s, struct volume *v, const struct json *source);

/* ---- files.c: what configMap, secret, downwardAPI and projected volumes hold ---- */
struct file_sources { /* for all volumes of one sync; the caller ends with references_done */
    struct references references;
    int64_t user;            /* security_one_user */
    size_t bytes, max_bytes; /* of the files so far, which take memory */
};
struct file_sources file_sources_of(struct step *s);

struct file_list {
    struct file_sources *from;
    struct runtime_file *files; /* in the step's arena */
    size_t count, room, bytes;
    struct map positions; /* while it is collected: by path, an index of files plus one */
};
/* -E_AGAIN: something is still being fetched. */
int files_collect(struct file_sources *from, struct volume *v, const struct json *source,
                  struct file_list *ret_list, struct err *err) MUST_CHECK;

/* ---- trust_bundle.c ---- */
/* The certificates that a clusterTrustBundle source selects, each once, in the step's arena; the
 * pod is woken when they change. -E_AGAIN; -E_NOT_FOUND: no bundle, and the source is not optional.
 */
int trust_bundle_get(struct step *s, const struct json *source, struct str *ret_pem,
                     struct err *err) MUST_CHECK;

/* ---- pod_certificate.c ---- */
struct credential {                /* PEM, in the step's arena */
    struct str key, chain, bundle; /* bundle: the key, then the chain */
};
/* Of the podCertificate source at that place among the volume's sources. Takes the next step
 * towards a first or a renewed one. Until the first is there: -E_AGAIN, or what the user should
 * know. */
int certificate_get(struct step *s, struct volume *v, size_t place, const struct json *source,
                    struct credential *ret_credential, struct err *err) MUST_CHECK;
void certificates_free(struct volume *v);

#endif
