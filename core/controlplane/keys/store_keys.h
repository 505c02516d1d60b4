/*
 * What the store is sealed with (store/disk/seal.h), on control's side: the role keys unwraps the keys
 * before the store opens, and makes new ones while it works: when the newest is 90 days old, has sealed
 * 2^32 times, or is from before a KeyRotation (machine.keelson.dev) was created. A store that was plain
 * is taken over.
 */
#ifndef KEYS_STORE_KEYS_H
#define KEYS_STORE_KEYS_H

#include "controlplane/keys/keys_client.h"
#include "controlplane/store/disk/seal.h"
#include "controlplane/store/store.h"

struct store_keys;

struct store_keys_options {
    struct loop *loop;
    struct keys_client *keys;
    int dir_fd; /* the store's directory; stays the caller's */
    /* Once: the store can be opened with this seal, which is the receiver's. */
    void (*ready)(void *ctx, struct seal *seal);
    void (*failed)(void *ctx, int code, const char *message); /* or this: it cannot */
    void *ctx;
};

int store_keys_new(const struct store_keys_options *o, struct store_keys **ret_keys, struct err *err) MUST_CHECK;
/* Has them unwrapped; ready or failed runs when keys answers. Nothing in the directory is changed. */
int store_keys_ask(struct store_keys *k, struct err *err) MUST_CHECK;
/* It is open and has the cluster's state: from now on its keys are renewed. (Not before: a store that
 * is watched does not take the state of others.) */
void store_keys_serve(struct store_keys *k, struct store *store);
void store_keys_free(struct store_keys *k); /* after keys_client_free and store_close; accepts NULL */

#endif
