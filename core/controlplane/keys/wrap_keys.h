/*
 * The keys that wrap the store's keys (store/disk/seal.h), held by the role keys in the file "store.key"
 * of its directory, each of a generation. Where the machine has a TPM they lie there as sealed by it.
 *
 * The file: a line for each key, "GENERATION MADE FORM KEY SUM": seconds since 1970; "plain" or "tpm";
 * base64; CRC32C of what stands before it, in hexadecimal. All lines stand twice, 4 KiB apart, so
 * that damage to one is survived.
 *
 * A process that has the disk key adds a line of the form "disk" for each key: the key wrapped with one
 * that is derived from the disk key. Whatever unlocks the disk therefore opens the store, too. Without a
 * TPM, that is a new key's only line. Release 0.2.0 skips such lines as damaged, and uses the others.
 *
 * A key wrapped: 12 bytes of nonce, the key under AES-256-GCM, 16 bytes of tag; its number is
 * authenticated.
 */
#ifndef KEYS_WRAP_KEYS_H
#define KEYS_WRAP_KEYS_H

#include "lib/port/crypto.h"
#include "lib/port/key_wrap.h"
#include "lib/port/tpm.h"
#include "controlplane/store/disk/seal.h"

enum { WRAP_KEYS_MAX = 8 };

struct wrap_keys {
    int dir_fd;
    struct tpm tpm;
    bool sealing_off; /* set after wrap_keys_open: all keys become plain */
    bool unsaved, tpm_timed_out;
    size_t count;
    struct wrap_key {
        uint32_t generation; /* rising */
        int64_t made_s;
        bool by_tpm;
        bool stale;    /* the TPM does not unseal it */
        uint16_t size; /* 0: it has only its copy */
        uint8_t bytes[TPM_SEALED_MOST]; /* as in the file */
        bool has_copy;
        uint8_t copy[KEY_WRAP_BYTES]; /* the form "disk" */
        bool open;
        uint8_t key[AEAD_KEY_BYTES]; /* when open */
    } keys[WRAP_KEYS_MAX];
};

/* Reads the file, which need not be there. What is damaged is left out, and missed when it is needed.
 * dir_fd stays the caller's; tpm is taken over in any case. */
int wrap_keys_open(struct wrap_keys *ret, int dir_fd, struct tpm tpm, struct err *err) MUST_CHECK;
void wrap_keys_done(struct wrap_keys *k);

/*
 * Unwraps the store's keys and wraps them with the newest generation. A new generation is made, and a
 * key for the store added, when renew says so, when there is none yet, and when the newest one lies in
 * the file plain though there is a TPM. made_s: what the new ones are dated.
 * A generation goes a day after the store has ceased to need it.
 * On failure keys is undefined, and the file is as it was. -E_NOT_FOUND, with file and remedy: a
 * generation is missing; -E_CORRUPT: a key was not wrapped with it; -E_BUSY: the store has as many
 * keys as it can; or the TPM's.
 */
int wrap_keys_answer(struct wrap_keys *k, struct seal_keys *keys, bool renew, int64_t made_s, int64_t now_s,
                     struct err *err) MUST_CHECK;

/* Gives each key the forms that it lacks, and seals again what this TPM does not unseal. wrap_keys_answer
 * ends with it. A failure is logged, and the next call tries again. */
void wrap_keys_update(struct wrap_keys *k);
/* Whether all keys in this text of the file open without the TPM, given the disk key. */
bool wrap_keys_are_recoverable(struct str text);

/* The store's keys as they travel between control and keys; secrets: unwrapped, too. */
void store_keys_pack(const struct seal_keys *keys, bool secrets, struct buf *out);
/* `written` and `changed` are left as they are. -E_SYNTAX: *keys is undefined. */
int store_keys_unpack(struct str packed, bool secrets, struct seal_keys *keys) MUST_CHECK;

#endif
