/* What the files of the CA rotation controller share. */
#ifndef KEYS_ROTATION_CA_CONTROLLER_INT_H
#define KEYS_ROTATION_CA_CONTROLLER_INT_H

#include "controlplane/keys/rotation/ca_controller.h"
#include "kube/client/controller.h"
#include "kube/machine_api/node_certificates.h"

#define CA_COMPONENT "ca-rotation-controller"
#define CA_ROTATIONS "/apis/machine.keelson.dev/v1alpha1/keyrotations"

struct ca_controller {
    struct ca_controller_options o;
    struct controller *controller;
    struct cache *rotations, *nodes;
    struct cache_listener *listener;
    char set_id[CERTIFICATE_ID_BYTES];
    int64_t set_seen_ms; /* since when the set has had this ID */
    int64_t warned_s;
};

/* Lists of texts for people, such as "node worker-1". */
struct ca_survey {
    struct json *lagging_members; /* connected, but not using the stored set */
    struct json *lagging_nodes;   /* Ready, but without its bundle or a certificate of its signer */
    struct json *old_releases;    /* nodes that have never reported their certificates */
    struct json *dependents;      /* of a previous CA */
    struct json *missing_admin;   /* one line, if no administrator has used the signing CA */
    struct json *former_members;  /* IDs whose reports are left over */
    bool quorum;                  /* of the voters use the stored set */
};

/* One reconcile. */
struct ca_pass {
    struct ca_controller *controller;
    struct arena *arena;
    struct plan *plan;
    int64_t now_s;
    struct ca_set set;
    bool stored;    /* false: the set is this member's own, and has never been rotated */
    int64_t age_ms; /* of the set, as seen by this leader */
    bool due;       /* a signing CA is within its rotation margin */
    bool urgent;    /* within the last quarter of that */
    bool active;    /* something is expected to change soon */
    bool changed;   /* a change of the set has been started */
    char trust_id[CERTIFICATE_ID_BYTES], issuer_id[CERTIFICATE_ID_BYTES];
    struct ca_survey survey;
};

/* ca_survey.c. Also tells workers of a new bundle. */
int ca_survey(struct ca_pass *pass) MUST_CHECK;

/* ca_status.c */
struct ca_progress {
    const char *phase, *reason, *message;
    const struct ca_generation *generation; /* NULL: not created yet */
    bool blocked;                           /* until somebody acts */
};
bool ca_rotation_is_complete(const struct json *rotation);
/* p NULL: only the dependents are updated. */
void ca_status_write(struct ca_pass *pass, struct json *rotation, const struct ca_progress *p);
/* "a, b, c and 7 more" */
const char *ca_list_text(struct arena *a, const struct json *list);

/* ca_expiry.c */
void ca_expiry_warn(struct ca_pass *pass);

#endif
