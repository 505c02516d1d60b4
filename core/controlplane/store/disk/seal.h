/*
 * What a store's files hold is sealed: AES-256-GCM under data keys that change, each wrapped by a
 * key that this program part never sees. Whoever opens the store reads the file of wrapped keys,
 * has them unwrapped, and hands them over (store_options.seal); without, files are plain.
 *
 * The file "keys": the same block twice, at 0 and at 16 KiB, so that damage to one is survived:
 *   "KEELKEY1", u32 version, u32 CRC32C of the rest, u64 times written, u32 count, u32 zero; keys:
 *   u32 number, u32 generation of the wrapping key, i64 made (seconds since 1970), u32 size of the
 *   wrapped key, it, zeros to SEAL_WRAPPED_MAX
 * Replaced as a whole by renaming "keys.tmp", durable before the first byte is sealed with what it
 * adds. A key goes when no file needs it any more.
 *
 * Sealed bytes: u32 key number, u32 zero, u64 count, 16 bytes of salt, 16 bytes of tag, ciphertext.
 * Under each key the ciphers are HMAC-SHA-256(key, salt); the salt is random and new with each
 * opening, the nonce is the count of what was sealed since. So no nonce comes twice, and nothing
 * needs remembering for it: not when a torn frame's place is written again, not when a directory is
 * restored from a copy or runs twice.
 */
#ifndef STORE_DISK_SEAL_H
#define STORE_DISK_SEAL_H

#include "lib/base/str.h"
#include "lib/port/crypto.h"
#include "lib/port/disk.h"

enum {
    SEAL_HEAD = 48, /* bytes sealed are this much longer */
    SEAL_SALT_BYTES = 16,
    SEAL_WRAPPED_MAX = 108,
    SEAL_KEYS_MAX = 64,
};

struct seal_key {
    uint32_t number;     /* from 1, rising; the last one seals */
    uint32_t generation; /* of the key that wraps it */
    int64_t made_s;
    uint32_t wrapped_size;
    uint8_t wrapped[SEAL_WRAPPED_MAX];
    uint8_t key[AEAD_KEY_BYTES]; /* unwrapped: never in a file */
};
struct seal_keys {
    uint64_t written; /* times the file was */
    bool changed;     /* since they were read: the file is to be written */
    size_t count;
    struct seal_key keys[SEAL_KEYS_MAX];
};

/* Reads the file and changes nothing. 0, count 0: nothing in this directory is sealed. -E_CORRUPT,
 * with file and remedy: it is damaged, or missing though something is sealed. */
int seal_keys_read(struct disk *d, struct seal_keys *ret_keys, struct err *err) MUST_CHECK;

struct seal;
/* Copies the keys, at least one, all unwrapped; salt is random. The file is not touched yet. */
int seal_new(const struct seal_keys *keys, const uint8_t salt[SEAL_SALT_BYTES], struct seal **ret_seal) MUST_CHECK;
void seal_free(struct seal *s); /* accepts NULL */

/* -- what follows is the store's; in its disk thread while that runs -- */
/* Makes the file say what s holds, without the keys before least, if it does not yet. With nothing
 * but keys to drop, a full disk is no error. */
int seal_keys_write(struct seal *s, struct disk *d, uint32_t least, struct err *err) MUST_CHECK;
/* The same with what `next` holds, made from the keys of s with a later one or other wrappings; from
 * then on s seals as next would. Frees next; after a failure s is as before. */
int seal_change(struct seal *s, struct seal *next, struct disk *d, uint32_t least, struct err *err) MUST_CHECK;
/* at[SEAL_HEAD .. SEAL_HEAD + n) becomes what is sealed, its head before it. `where` is what the
 * bytes are part of, so that they make no sense anywhere else. Needs no memory. */
void seal_bytes(struct seal *s, struct str where, char *at, size_t n);
/* The reverse, in place: the bytes are at[SEAL_HEAD .. size). -E_NOT_FOUND: *ret_number is not among
 * the keys; -E_CORRUPT: nothing that was sealed here; -E_NOMEM. */
int seal_open(struct seal *s, struct str where, char *at, size_t size, uint32_t *ret_number) MUST_CHECK;
uint32_t seal_number(const struct seal *s); /* of the key that seals */
uint64_t seal_count(const struct seal *s);  /* what was sealed with it since the opening */
const struct seal_key *seal_newest(const struct seal *s);

#endif
