/*
 * What only the leading replica's control does: the first objects, controllers, scheduler. One
 * node's, as long as its replica leads; clients of the API like any other.
 */
#ifndef MAIN_CONTROL_LEAD_H
#define MAIN_CONTROL_LEAD_H

#include "controlplane/api/api.h"
#include "controlplane/keys/keys_client.h"
#include "controlplane/keys/rotation/ca_member.h"
#include "cmd/main/control/standby.h"
#include "controlplane/store/peers/peers.h"

struct control_lead;

struct control_lead_options {
    struct role_env *env;
    struct api *api;           /* outlives it, as all below */
    struct keys_client *keys;
    struct store *store;
    struct peers *peers; /* NULL: the store has no replicas of its own (datastore.h) */
    struct client *front; /* ctl_options.front */
    struct str ca_pem; /* kept */
    struct ca_member *ca_member;
    struct standby *standby;
    /* The first objects are there, controllers and scheduler run. */
    void (*started)(void *ctx);
    void (*failed)(void *ctx, int code, const char *message);
    void *ctx;
};

/* Begins. */
int control_lead_new(const struct control_lead_options *o, struct control_lead **ret_lead, struct err *err) MUST_CHECK;
void control_lead_free(struct control_lead *l); /* ends; accepts NULL */

#endif
