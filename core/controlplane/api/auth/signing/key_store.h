/*
 * Where the key set is in the store: all of it under "!signing-keys".
 *
 * Release 0.1.0 knows only "!account-keys/ID", where each member lists its own keys as PEM. Keys
 * that it wrote there are imported, and never expire, because nothing says what they have signed.
 * Until stored format 2 a member still writes its entry for that release, with a first line that
 * excludes it from the import.
 */
#ifndef API_AUTH_SIGNING_KEY_STORE_H
#define API_AUTH_SIGNING_KEY_STORE_H

#include "controlplane/api/auth/signing/key_set.h"
#include "controlplane/store/store.h"
#include "lib/base/arena.h"

#define KEY_STORE_KEY        "!signing-keys"
#define KEY_STORE_OLD_PREFIX "!account-keys/"

/* Of the stored set; 0: there is none. */
int64_t key_store_revision(struct store *store);
/* Into an empty set, which needs key_set_done also on failure. */
int key_store_load(struct store *store, struct key_set *s) MUST_CHECK;
/* NULL with an external etcd. */
const struct raft_members *key_store_members(struct store *store);
/* Whether a member still runs release 0.1.0; true also if there is no memory to tell. */
bool key_store_has_old_members(struct store *store);
/* Replaces the set that was loaded in this turn of the loop. own_pem: this member's keys.
 * 1: done will be called, as by store_txn. 0: nothing has changed. */
int key_store_save(struct store *store, const struct key_set *s, struct str own_pem,
                   store_done_fn *done, void *ctx) MUST_CHECK;

#endif
