/* What the repair commands share: requests (lib/port/repair.h), their responses, and volumes. */
#ifndef CLI_REPAIR_H
#define CLI_REPAIR_H

#include "cmd/cli/session.h"

/* parameters: names and values in turn, ended by a NULL name. A NULL value leaves one out.
 * Returns NULL if memory ran out. */
const char *repair_path(struct session *s, const char *node, const char *action,
                        const char *const *parameters);
/* POSTs it. The node may be silent for any length of time while it works. */
int repair_send(struct session *s, const char *node, struct session_request r,
                struct err *err) MUST_CHECK;

struct repair_table {
    int (*compare)(const void *a, const void *b); /* of two `const struct json *` */
    /* Rows beyond the first 10,000 come in further calls, each sorted by itself. */
    int (*print)(void *ctx, struct arena *a, const struct json *const *rows, size_t count,
                 struct err *err);
    void *ctx;
    /* With --output, the rows are the items. This may add to each; or NULL. */
    void (*complete)(void *ctx, struct arena *a, struct json *item);
};
/* For a response in lines of JSON. After a failure, a table has what has arrived. */
int repair_print(struct session *s, const char *node, const char *path,
                 const struct repair_table *table, struct err *err) MUST_CHECK;

/* For a volume, anything but a whole archive is an error. */
enum download_kind { DOWNLOAD_ANY, DOWNLOAD_VOLUME, DOWNLOAD_CONSISTENT_VOLUME };
/* Saves the file at `path` of the node, or the archive of a directory. An incomplete archive is
 * saved, and the result is -E_IO. */
int repair_download(struct session *s, const char *node, const char *path, const char *file,
                    enum download_kind kind, struct err *err) MUST_CHECK;

/* ---- volume.c ---- */

struct volume_place {
    const char *name, *node, *path; /* node: of a replicated volume, its primary */
    bool replicated;
};
/* word: pv/NAME, pvc/NAME or the name of a claim. ns: NULL for that of the context. */
int volume_find(struct session *s, const char *word, const char *ns, struct volume_place *ret_place,
                struct err *err) MUST_CHECK;

struct volume_claim_options {
    const char *ns, *node, *size, *class_name; /* each may be NULL */
    bool encrypted;                            /* for a new claim, whatever its class */
};

/* -E_CONFLICT if the claim requests another size. size: may be NULL. */
int volume_check_same_size(const struct json *claim, const char *size, struct err *err) MUST_CHECK;
/* Gives the claim a volume, unless it has one. With a size, it creates a missing claim. */
int volume_provision(struct session *s, const char *claim, const struct volume_claim_options *o,
                     struct err *err) MUST_CHECK;

/* ---- volume_deleted.c ---- */

/* For a claim that does not exist: says so if a node still keeps its volume. It is silent if the
 * Nodes cannot be read. */
void volume_mention_deleted(struct session *s, const char *ns, const char *claim);

#endif
