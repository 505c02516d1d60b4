/*
 * A role's side of its link to `keys`: a key of its own, made in memory, a certificate for it by
 * the one profile that the link allows, and (control only) signatures with the service-account key.
 * Survives restarts of keys: what was asked and not answered is asked again.
 */
#ifndef KEYS_KEYS_CLIENT_H
#define KEYS_KEYS_CLIENT_H

#include "controlplane/keys/keys_msg.h"
#include "lib/ipc/role_env.h"
#include "lib/port/crypto.h"

struct keys_client;

/* Texts are PEM, valid until the next call of the same function. */
struct keys_identity {
    struct str cert_pem, key_pem, ca_pem;
};
struct keys_info {
    struct str ca_pem;
    struct str ca_set; /* ca_set.h */
    struct str service_account_public_pem;
    struct str recovery_pem; /* the certificate for recovery.pub, or empty; valid during the call */
    struct str backup_key;   /* backup_key.h, or empty; valid during the call */
    bool has_backup_passphrase;
};

int keys_client_new(struct role_env *env, struct keys_client **ret_client) MUST_CHECK;
void keys_client_free(struct keys_client *k);

/* Makes a key and asks for its certificate. fn runs from the loop when it is there, and again with
 * each renewed one (the machine's addresses changed, half of its life is over). The context that a
 * former one was made into stays good. One use of each profile. The key of KEYS_FRONT_SERVING comes from
 * keys, and changes with its certificate (api_identity.h). */
int keys_client_identity(struct keys_client *k, enum keys_profile profile,
                         void (*fn)(void *ctx, const struct keys_identity *id), void *ctx) MUST_CHECK;
/* As keys_client_identity with KEYS_PEER, for the replica of that id. ca_pem is the peer CA. */
int keys_client_peer(struct keys_client *k, uint64_t member,
                     void (*fn)(void *ctx, const struct keys_identity *id), void *ctx) MUST_CHECK;
/* For KEYS_PROXY_CLIENT, whose certificate is renewed if it was requested already. */
void keys_client_set_proxy_trust(struct keys_client *k, enum keys_proxy_trust trust);
/* The CA and the public halves of the service-account keys, the signing one first; again whenever
 * keys has made a new one (or has come back). */
int keys_client_info(struct keys_client *k, void (*fn)(void *ctx, const struct keys_info *info),
                     void *ctx) MUST_CHECK;
/* ES256 over message (a JWT's signed part) with the service-account key: r || s. done runs once,
 * from the loop; sig is NULL when rc is not 0. The signature of api_options.sign: ctx is the client. */
int keys_client_sign(void *client, struct str message, void (*done)(void *arg, int rc, const uint8_t sig[64]),
                     void *arg) MUST_CHECK;
/* Asks for a successor of the service account key that keys_client_info last reported, and which it
 * then reports. The request is lost if keys restarts; repeating it is harmless. */
void keys_client_rotate(void *client);
/* The certificate for a request of the certificates API (control only). done runs once, from the
 * loop; pem and why are "" where they say nothing. */
/* A seal for one backup, borrowed for the call (control only). done runs once, from the loop;
 * -E_NOT_FOUND: there is no passphrase. As api_backups.seal: ctx is the client. */
struct backup_seal;
int keys_client_backup(void *client, void (*done)(void *arg, int rc, const struct backup_seal *seal),
                       void *arg) MUST_CHECK;
struct keys_grant {
    enum keys_signer signer;
    struct str csr_pem;
    unsigned usage; /* enum keys_usage */
    uint32_t seconds;
};
int keys_client_grant(struct keys_client *client, const struct keys_grant *grant,
                      void (*done)(void *arg, int rc, struct str pem, struct str why), void *arg) MUST_CHECK;

/* ---- a control-plane node that joins (hand_over.h); done as of keys_client_grant ---- */
/* The cluster's keys, sealed for the holder of that public key (SubjectPublicKeyInfo, DER). */
int keys_client_hand_over(struct keys_client *client, struct str public_der,
                          void (*done)(void *arg, int rc, struct str sealed, struct str why), void *arg) MUST_CHECK;
/* The public key for which this node wants them sealed; "": it has them. */
int keys_client_wanted(struct keys_client *client,
                       void (*done)(void *arg, int rc, struct str public_der, struct str why), void *arg) MUST_CHECK;
/* Gives them to keys, if their CA is the one expected; keys then starts again with them. */
int keys_client_adopt(struct keys_client *client, struct str sealed, struct str ca_pem,
                      void (*done)(void *arg, int rc, struct str nothing, struct str why), void *arg) MUST_CHECK;

/* ---- rotation of the CAs (KEYS_CA_* in keys_msg.h; control only); done as of keys_client_grant ---- */
int keys_client_ca_create(struct keys_client *client, struct str request,
                          void (*done)(void *arg, int rc, struct str set, struct str why), void *arg) MUST_CHECK;
int keys_client_ca_apply(struct keys_client *client, struct str set, struct str sealed,
                         void (*done)(void *arg, int rc, struct str public_der, struct str why), void *arg) MUST_CHECK;
int keys_client_ca_seal(struct keys_client *client, struct str public_der,
                        void (*done)(void *arg, int rc, struct str sealed, struct str why), void *arg) MUST_CHECK;

/* ---- the store's keys (wrap_keys.h; control only); done as of keys_client_grant ---- */
/* Gives them packed with their secrets. made_s: what new ones are dated. */
int keys_client_store(struct keys_client *client, struct str packed, bool renew, int64_t made_s,
                      void (*done)(void *arg, int rc, struct str packed, struct str why), void *arg) MUST_CHECK;

#endif
