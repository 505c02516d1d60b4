/*
 * A control plane node's part in rotating the CAs: it makes its `keys` process follow the set of
 * CAs in the store, and passes the private keys on to members that lack them. ca_controller.h
 * decides what the set is. Until the first rotation the store has none of these keys:
 *
 *   !ca/set          the set (ca_set.h)
 *   !ca/members/ID   a member's report: {node, set, issuer, key, clients}. `set` is the hash of
 *                    the set that it uses. `key` is a public key, while it lacks private keys.
 *   !ca/sealed/ID    {set, key, keys}: the private keys of that set, encrypted to that key
 *
 * ID is the replica's ID, or the node's name with an external etcd. The key of a report exists only
 * in the memory of `keys`, so a disk that was stolen earlier does not open the new keys.
 */
#ifndef KEYS_ROTATION_CA_MEMBER_H
#define KEYS_ROTATION_CA_MEMBER_H

#include "controlplane/keys/ca_set.h"
#include "controlplane/keys/keys_client.h"
#include "controlplane/store/store.h"
#include "lib/codec/json.h"

#define CA_REPORTS     "!ca/members/"
#define CA_REPORTS_END "!ca/members0"

struct ca_member;

struct ca_member_options {
    struct loop *loop;
    struct store *store;
    struct keys_client *keys;
    const char *node_name; /* kept */
    bool external_etcd;
    /* The cluster's trust bundle, from the loop, at first and whenever it changes. */
    void (*trust_changed)(void *ctx, struct str trust_pem);
    /* Appends {user, issuer, admin} for the client certificates in use here. May be NULL. */
    void (*list_clients)(void *ctx, struct arena *a, struct json *array);
    void *ctx;
};

int ca_member_new(const struct ca_member_options *o, struct ca_member **ret_member) MUST_CHECK;
/* After keys_client_free and store_close. Accepts NULL. */
void ca_member_free(struct ca_member *m);
/* keys_info.ca_set, at first and whenever it arrives. */
void ca_member_set_local(struct ca_member *m, struct str set_text);

/* ---- for ca_controller.c ---- */

const struct ca_member_options *ca_member_options(const struct ca_member *m);
struct str ca_member_local(const struct ca_member *m);  /* empty: not known yet */
struct str ca_member_stored(const struct ca_member *m); /* empty: there is none */
/* Whether `keys` has reported that it lacks private keys of the stored set. */
bool ca_member_lacks_keys(const struct ca_member *m);
/* Whether the report under this ID is of a current member. */
bool ca_member_is_member(const struct ca_member *m, struct str id);
/* These start a change, unless one is in progress. The store shows what became of it. */
void ca_member_store(struct ca_member *m, struct str set_text);
void ca_member_create_next(struct ca_member *m, const char *request);
void ca_member_delete_report(struct ca_member *m, struct str id);
/* Why the last change failed, or "". */
const char *ca_member_failure(const struct ca_member *m);

#endif
