/*
 * NodeConfigurations for users who may not see their secrets (auth/secret_resources.h).
 *
 * CONFIG_REDACTED replaces the value of each key that can hold a secret, and of each annotation
 * that is not Keelson's, because tools keep copies of an object there. kubectl parses its own copy,
 * so that one is redacted like the object. In a write, a redacted value stands for the stored one.
 */
#ifndef API_REDACTION_H
#define API_REDACTION_H

#include "controlplane/api/request.h"

/* Sets r->redacts of an authorized request. nonzero: answered. */
int redaction_decide(struct api_request *r);
/* If r->redacts, changes an object of its resource, or the metadata of one. Lack of memory can
 * leave secrets in it, so check the arena. */
void redaction_apply(const struct api_request *r, struct arena *a, struct json *object);
/* Gives an object that a client has sent the values of w->old in place of redacted ones. */
void redaction_restore(struct write *w, struct json *object);

#endif
