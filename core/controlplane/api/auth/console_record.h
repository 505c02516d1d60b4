/*
 * Where the web console's login codes, sessions and remembered browsers are stored: under keys that
 * the API does not serve, so that no role can write one. Releases without the console ignore these
 * keys.
 *
 *   key     "!console/", then HMAC-SHA-256(secret, "name") in hex
 *   value   1 byte    enum console_pool
 *           8 bytes   the expiry in seconds since 1970, big-endian
 *           32 bytes  SHA-256 of the owner: the user name, or a service account's holder
 *           in the pools of browsers: 2 bytes of length, big-endian, and a label in JSON
 *           the rest  JSON, encrypted by AES-GCM with the key HMAC-SHA-256(secret, "key"), a nonce
 *                     of zeros, and the bytes above as associated data
 *
 * The secret is the text of the code or token. It is not stored, so a backup yields no credential.
 */
#ifndef API_AUTH_CONSOLE_RECORD_H
#define API_AUTH_CONSOLE_RECORD_H

#include "controlplane/store/store.h"
#include "lib/codec/json.h"

enum {
    CONSOLE_SESSION_HOURS = 8,
    CONSOLE_BROWSER_DAYS = 30,
    CONSOLE_RECORDS_PER_POOL = 512,
};

/* Counted apart, so that whoever can create service accounts cannot lock administrators out. */
enum console_pool {
    CONSOLE_POOL_CERTIFICATES = 1,
    CONSOLE_POOL_TOKENS,
    CONSOLE_POOL_CERTIFICATE_BROWSERS,
    CONSOLE_POOL_TOKEN_BROWSERS,
};

struct console_record {
    enum console_pool pool;
    int64_t expires_s;
    const char *user;   /* "": it is never evicted */
    const char *holder; /* lib/net/holder.h */
    const struct json *content;
    const struct json *label; /* of a browser; readable without the secret */
};

int console_record_key(struct arena *a, struct str secret, struct str *ret_key) MUST_CHECK;
/* An ID names a record to users. It is the end of its key, and no secret. */
struct str console_record_id(struct str key);
int console_record_key_of_id(struct arena *a, struct str id, struct str *ret_key) MUST_CHECK;
/* The operation that stores it. A secret must be used for only one record. -E_NOMEM. */
int console_record_put(struct arena *a, struct str secret, const struct console_record *record,
                       struct store_op *ret_op) MUST_CHECK;
/* v may be NULL. */
bool console_record_is_live(const struct store_value *v, int64_t now_s);
/* The content of a live record. -E_CORRUPT, -E_NOMEM. */
int console_record_open(struct arena *a, struct str secret, const struct store_value *v,
                        struct json **ret_content) MUST_CHECK;

struct console_browser { /* valid during the call */
    struct str id;
    int64_t expires_s;
    const struct json *label;
};
/* Calls fn for each live one. -E_NOMEM. */
int console_record_each_browser(struct store *store, int64_t now_s,
                                void (*fn)(void *ctx, const struct console_browser *browser),
                                void *ctx) MUST_CHECK;

struct console_room {
    struct store_compare unchanged; /* no record was added since they were counted */
    struct str evict;               /* a key to delete, borrowed for this turn; or empty */
    bool holds_most;                /* it evicts a record of its own holder, which is the largest */
};
/* What the command that adds this record must contain. -E_LIMIT: its pool is full. -E_NOMEM. */
int console_record_find_room(struct store *store, const struct console_record *record,
                             struct console_room *ret_room) MUST_CHECK;
/* Deletes a batch of expired records. */
void console_record_sweep(struct store *store, int64_t now_s);

#endif
