/* What the files of the keys service share. */
#ifndef KEYS_SERVER_KEYS_SERVER_INT_H
#define KEYS_SERVER_KEYS_SERVER_INT_H

#include "controlplane/keys/account_keys.h"
#include "controlplane/keys/keys_backup.h"
#include "controlplane/keys/pki.h"
#include "controlplane/keys/server/keys_server.h"
#include "controlplane/keys/wrap_keys.h"

enum { KEYS_FILE_MAX = 32 * 1024, KEYS_BACKUPS_MAX = 16 };

/* A certificate that a link requested. It is renewed for as long as the link exists. */
struct keys_issued {
    enum keys_profile profile;
    uint32_t id;
    struct crypto_key *public_key; /* NULL for KEYS_FRONT_SERVING */
    uint64_t value;                /* of KEYS_ISSUE */
};

struct keys_link {
    struct keys_server *server;
    enum role_id peer;
    int fd; /* -1: not connected */
    struct loop_fd watch;
    struct keys_issued issued[KEYS_PROFILE__COUNT];
    uint32_t info_id; /* of the KEYS_INFO request; 0: none */
};

struct keys_server {
    struct role_env *env;
    int dir_fd;
    struct keys_link links[ROLE__COUNT];

    struct pki_ca ca, peer_ca;       /* that sign */
    struct buf ca_set, ca_keys;      /* ca_set.h: its text, and its private keys */
    bool ca_rotated;                 /* CA_SET_FILE exists */
    struct buf proposed_keys;        /* of a next generation, until a set with it is applied */
    struct crypto_key *rotation_key; /* while keys of a set are missing: they are encrypted to it */
    struct crypto_key *join_key; /* while this node joins: the cluster's keys are encrypted to it */

    struct account_keys accounts;

    struct buf recovery_pem; /* the certificate for the owner's recovery.pub, or empty */

    struct wrap_keys wraps;

    struct keys_backup backup;
    struct keys_backup_request { /* waits for the backup key to be derived */
        struct keys_link *link;
        uint32_t id;
    } backup_requests[KEYS_BACKUPS_MAX];
    size_t backup_request_count;
    struct loop_timer derive_timer;

    struct loop_timer renew_timer, clock_timer;
    int64_t clock_base_ms; /* wall clock minus monotonic clock */

    unsigned char in[LIMIT_IMSG_BYTES], out[LIMIT_IMSG_BYTES];
};

/* keys_server.c */
int64_t keys_now_s(const struct keys_server *k);
void keys_send(struct keys_link *l, struct imsg_out *m);
void keys_reject(struct keys_link *l, uint32_t id, int rc, const char *why);

/* server_authorities.c */
bool keys_authorities_exist(const struct keys_server *k);
int keys_authorities_open(struct keys_server *k, struct err *err) MUST_CHECK;
void keys_handle_hand_over(struct keys_link *l, const struct imsg_in *m);
void keys_handle_wanted(struct keys_link *l, const struct imsg_in *m);
void keys_handle_adopt(struct keys_link *l, const struct imsg_in *m);

/* server_rotation.c */
void keys_rotation_init(struct keys_server *k);
void keys_rotation_done(struct keys_server *k);
/* Builds the set of a cluster that has never rotated, from k->ca and k->peer_ca. */
int keys_rotation_begin(struct keys_server *k, struct err *err) MUST_CHECK;
int keys_rotation_load(struct keys_server *k, struct err *err) MUST_CHECK;
/* Saves a set and signs with it. -E_NOT_FOUND: a key is missing. On failure nothing changes. */
int keys_rotation_apply(struct keys_server *k, struct str set_text, struct str keys_pem,
                        struct err *err) MUST_CHECK;
void keys_handle_ca_create(struct keys_link *l, const struct imsg_in *m);
void keys_handle_ca_apply(struct keys_link *l, const struct imsg_in *m);
void keys_handle_ca_seal(struct keys_link *l, const struct imsg_in *m);

/* server_certificates.c */
void keys_handle_issue(struct keys_link *l, const struct imsg_in *m);
void keys_handle_grant(struct keys_link *l, const struct imsg_in *m);
void keys_certificates_renew(struct keys_server *k);
void keys_certificates_unlink(struct keys_link *l);

/* server_renewal.c */
void keys_renewal_start(struct keys_server *k);

/* server_signing.c */
void keys_handle_sign(struct keys_link *l, const struct imsg_in *m);
void keys_handle_info(struct keys_link *l, const struct imsg_in *m);
void keys_handle_rotate(struct keys_link *l, const struct imsg_in *m);
void keys_info_announce(struct keys_server *k); /* to all links that have asked */
void keys_signing_rotate(struct keys_server *k);

/* server_backup.c */
int keys_backups_open(struct keys_server *k, struct err *err) MUST_CHECK;
void keys_handle_backup(struct keys_link *l, const struct imsg_in *m);
void keys_backups_put_info(struct keys_link *l, struct imsg_out *info);
void keys_backups_unlink(struct keys_link *l);

/* server_store.c */
void keys_handle_store(struct keys_link *l, const struct imsg_in *m);

/* server_recovery.c */
void keys_recovery_handle(struct keys_server *k, struct imsg_in *m);

/* server_admin.c */
bool keys_admin_kubeconfig_due(struct keys_server *k);
void keys_admin_report(struct keys_server *k);
void keys_admin_on_message(void *ctx, struct imsg_in *m);

#endif
