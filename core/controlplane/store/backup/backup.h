/*
 * A backup: the whole state at one revision as one stream of bytes, which any program that knows
 * the format's version reads, whatever its own files look like.
 *
 * Little-endian. "KEELBAK1", u32 format version, u32 least version that a reader must know. Then
 * sections: u32 kind, u32 payload size, u64 number (from 0), payload, u32 CRC32C of all of that.
 * Kinds with BACKUP_OPTIONAL set are skipped by who does not know them; others are refused.
 *   HEADER   first: i64 revision, i64 seconds since 1970, u32 flags (1: sealed, 2: compressed), u16
 *            size and text of the cluster's id, the same of the program that wrote it; since 0.5.0
 *            the same of the two texts of backup_origin, and its i64; what follows is skipped
 *   SEAL     second if sealed: u32 rounds, 16 bytes salt, 16 bytes id, 32 bytes check
 *   KEYS     at most one, sealed: files of the role keys (core/keys/key_bundle.h)
 *   VALUES   u16 key size, u32 value size, i64 create, modification revision, version, key, value;
 *            again; keys strictly rising over all of them. The last one is empty
 *   TRAILER  last: u64 sections before it, u64 values, 32 bytes SHA-256 of the file up to here
 *
 * Compressed (version 2): the payload of each VALUES but the empty one is one zstd frame, which is
 * then sealed. Other backups are written as version 1.
 *
 * Sealed: master key = PBKDF2-HMAC-SHA-256(passphrase, salt, rounds); for each purpose the key is
 * HMAC-SHA-256(master, purpose || id), id being new for each backup, and check is that of purpose
 * "check". VALUES' payloads are AES-256-GCM under "values": nonce the section's number, extra the
 * section's head and SHA-256 of the header section; so none can be taken from elsewhere, moved or
 * left out. KEYS is sealed under "keys" with nonce zero, nothing extra. Who makes the backup knows
 * the key for values alone; KEYS is sealed by who holds them.
 */
#ifndef STORE_BACKUP_BACKUP_H
#define STORE_BACKUP_BACKUP_H

#include "lib/base/buf.h"
#include "lib/port/crypto.h"
#include "controlplane/store/store.h"

enum {
    BACKUP_VERSION = 2,      /* the newest that is read */
    BACKUP_TEXT = 80,        /* bytes of a text in the header, terminated */
    BACKUP_SALT = 16,
    BACKUP_ROUNDS = 600 * 1000, /* of PBKDF2: half a second of one processor */
    BACKUP_PASSPHRASE_LEAST = 12, /* characters */
    BACKUP_PIECE_BYTES = 256 * 1024, /* about what one call of backup_writer_next reads */
    BACKUP_KEYS_MOST = 48 * 1024,
    BACKUP_OPTIONAL = (int)0x80000000u,
};

/* The keys that are left out. This one tells a cluster from those restored from its backups. */
#define BACKUP_CLUSTER_ID_KEY "!backup-cluster-id"
/* In a cluster that 0.5.0 or later has restored into an empty store: backup_info_format_run. */
#define BACKUP_RESTORED_RUN_KEY "!backup-restored-run"

/* The run that a file belongs to, by which the backups of its volumes are found. */
struct backup_origin {
    char cluster_id[BACKUP_TEXT]; /* of BACKUP_CLUSTER_ID_KEY; "": unknown */
    char backup[BACKUP_TEXT];     /* "": no Backup wrote it, or it is unknown */
    int64_t time_s;               /* of the run; 0 without a Backup */
};

/* ---- sealing ---- */

/* What keys gives to who writes a backup. */
struct backup_seal {
    uint32_t rounds;
    uint8_t salt[BACKUP_SALT], id[BACKUP_SALT], check[SHA256_BYTES];
    uint8_t values_key[AEAD_KEY_BYTES];
    struct str keys; /* payload of KEYS; empty: none */
};

/* Draws id and fills all but keys; master is of passphrase, salt and rounds. */
int backup_seal_new(const uint8_t master[SHA256_BYTES], const uint8_t salt[BACKUP_SALT],
                    uint32_t rounds, struct backup_seal *ret_seal) MUST_CHECK;
/* Appends the payload of KEYS. */
int backup_keys_seal(const uint8_t master[SHA256_BYTES], const struct backup_seal *seal,
                     struct str pem, struct buf *out) MUST_CHECK;

/* ---- writing ---- */

struct backup_options {
    struct store_snapshot *snapshot; /* a reference is taken */
    int64_t time_s;
    struct str cluster, program;     /* cut at BACKUP_TEXT; borrowed for the call */
    const struct backup_seal *seal;  /* NULL: in plain; borrowed for the call, its keys until the end */
    bool compress;
    struct backup_origin origin;
};

struct backup_writer {
    struct store_snapshot *snapshot;
    struct crypto_aead *aead; /* NULL: plain */
    struct backup_seal seal;
    bool compress;
    int64_t time_s;
    char cluster[BACKUP_TEXT], program[BACKUP_TEXT];
    struct backup_origin origin;
    struct sha256 sum;
    uint8_t header_sum[SHA256_BYTES], file_sum[SHA256_BYTES]; /* file_sum: of the trailer */
    uint64_t number, values;
    enum { BACKUP_AT_HEADER, BACKUP_AT_VALUES, BACKUP_AT_TRAILER, BACKUP_AT_END } at;
    size_t next_size;
    char next[STORE_KEY_MAX + 1]; /* least key not yet written */
    struct buf plain, compressed;
};

int backup_writer_init(struct backup_writer *w, const struct backup_options *o) MUST_CHECK;
/* Appends the next piece to out (which has room for BACKUP_PIECE_BYTES and one value more): 1 more
 * follows; 0 that was the last; -E_NOMEM: the backup is void. */
int backup_writer_next(struct backup_writer *w, struct buf *out) MUST_CHECK;
void backup_writer_done(struct backup_writer *w); /* wipes; harmless on zeros */

/* ---- reading ---- */

struct backup_source {
    /* Reads up to n bytes; *ret_n < n only at the end. */
    int (*read)(void *ctx, uint64_t at, void *p, size_t n, size_t *ret_n);
    void *ctx;
    const char *name; /* for messages */
};

struct backup_info {
    uint32_t version;
    int64_t revision, time_s;
    bool sealed, has_keys;
    uint64_t values, bytes;
    size_t passphrase_form; /* which of codec/passphrase_text.h has opened it */
    char cluster[BACKUP_TEXT], program[BACKUP_TEXT];
    struct backup_origin origin;
};

enum { BACKUP_RUN_TEXT = 2 * BACKUP_TEXT };
/* The file's time and, if it names them, its run's time and its Backup, with spaces between. */
void backup_info_format_run(const struct backup_info *info, char ret_text[BACKUP_RUN_TEXT]);

/* Who reads. Called as the parts come, before the whole is known to be good: what was made of them
 * is worth nothing unless backup_read returns 0. Each returns 0 or an error that ends the reading.
 * Any may be NULL. */
struct backup_visitor {
    int (*header)(void *ctx, const struct backup_info *info, struct err *err);
    int (*keys)(void *ctx, struct str pem, struct err *err);
    int (*value)(void *ctx, struct store_value *v, struct err *err); /* ref to keep */
    void (*attach_free)(void *attached);
    void *ctx;
};

/* passphrase: "" when there is none. -E_CORRUPT: damaged, cut off or no backup at all;
 * -E_UNSUPPORTED: of a newer version; -E_UNAUTHORIZED: sealed, and the passphrase is none or another. */
int backup_read(const struct backup_source *source, struct str passphrase,
                const struct backup_visitor *visitor, struct backup_info *ret_info,
                struct err *err) MUST_CHECK;
/* Reads back what a writer has completed. Needs no passphrase, and so checks KEYS only by its
 * checksums. -E_CORRUPT: it is not that backup. */
int backup_verify(const struct backup_source *source, const struct backup_writer *w,
                  struct err *err) MUST_CHECK;

#endif
