/*
 * The certificates of all generations of the cluster CA and the peer CA, which rotate together.
 *
 *     revoked ... | previous ... | signing | next
 *                 '------- trusted --------------'
 *
 * Each generation is cross-signed by the one before it. Issued certificates carry these
 * cross-certificates, so a client that trusts only an older CA still accepts them. That is why
 * revoked generations are kept until they expire.
 *
 * The text form is one line of JSON, and equal sets have equal texts. It holds no private key. The
 * keys of the signing and the next generation are passed beside it, as PEM blocks in any order.
 */
#ifndef KEYS_CA_SET_H
#define KEYS_CA_SET_H

#include "controlplane/keys/pki.h"
#include "lib/base/arena.h"

/* In the directory of `keys`, from the first rotation on: the text, a line feed, and the keys. */
#define CA_SET_FILE "ca.set"

enum {
    CA_GENERATIONS_MAX = 8, /* mbedTLS verifies chains of 8 intermediates at most */
    CA_SET_MAX_BYTES = 30 * 1024,
};

enum ca_kind { CA_CLUSTER, CA_PEER, CA_KINDS };

struct ca_generation {
    int64_t number;
    const char *request; /* UID of the KeyRotation that created it, or "" */
    struct ca_certificates {
        struct str cert_pem, cross_pem; /* cross_pem may be empty */
        int64_t not_before_s, not_after_s;
        uint64_t subject_id;
        bool forbids_sub_ca;
    } ca[CA_KINDS];
    /* The previous generation's front proxy CA, and this one's as signed by it (proxy_ca.h). */
    struct ca_proxy {
        struct str previous_pem, cross_pem; /* both may be empty */
    } proxy;
};

struct ca_set {
    struct arena arena;
    struct ca_generation at[CA_GENERATIONS_MAX]; /* oldest first */
    size_t count, signing, trusted_from;         /* trusted_from <= signing < count */
};

/* The set of a cluster that has never rotated. */
int ca_set_init(struct ca_set *ret_set, struct str cluster_pem, struct str peer_pem,
                struct err *err) MUST_CHECK;
/* Reads the first line of the text. -E_SYNTAX, -E_NOMEM. */
int ca_set_parse(struct str text, struct ca_set *ret_set, struct err *err) MUST_CHECK;
void ca_set_done(struct ca_set *set); /* accepts a zeroed one */
#define CLEANUP_CA_SET __attribute__((cleanup(ca_set_done)))

void ca_set_write(const struct ca_set *set, struct buf *out);
/* Appends the trust bundle. The signing CA comes first. */
void ca_set_write_trust(const struct ca_set *set, enum ca_kind kind, struct buf *out);

static inline bool ca_set_has_next(const struct ca_set *set)
{
    return set->signing + 1 < set->count;
}

/* How long before its expiry a CA is replaced: 5 years, or a third of a shorter life. */
int64_t ca_rotation_margin_s(const struct ca_certificates *ca);
/* The generations that are trusted and have not expired, not counting the next one. */
size_t ca_set_valid_count(const struct ca_set *set, int64_t now_s);

/* ---- with private keys (ca_set_keys.c) ---- */

/* The keys in the content of CA_SET_FILE. */
struct str ca_set_file_keys(struct str content);
/* The signing CA, with its trust bundle and chain. -E_NOT_FOUND: its key is not among the keys. */
int ca_set_signer(const struct ca_set *set, enum ca_kind kind, struct str keys_pem,
                  struct pki_ca *ret_ca, struct err *err) MUST_CHECK;
/* Appends those of the keys that the set needs. -E_NOT_FOUND: one is missing. */
int ca_set_select_keys(const struct ca_set *set, struct str keys_pem, struct buf *out,
                       struct err *err) MUST_CHECK;
/* Adds a next generation and appends its keys. Drops the oldest generations if they have expired,
 * or are revoked and take up the room. -E_LIMIT, -E_CONFLICT: there is a next one. After a failure
 * the set must not be used. */
int ca_set_add_next(struct ca_set *set, struct str keys_pem, const char *request, int64_t now_s,
                    struct buf *out_keys_pem, struct err *err) MUST_CHECK;
/* After certificates were added: fills in what is derived from them. -E_LIMIT: they do not fit. */
int ca_set_reparse(struct ca_set *set, struct err *err) MUST_CHECK;

#endif
