/* Authentication and authorization: what the files of this folder share, and who else asks. */
#ifndef API_AUTH_AUTH_H
#define API_AUTH_AUTH_H

#include "controlplane/api/auth/secret_resources.h"
#include "controlplane/api/request.h"

/* Adds system:authenticated, unless the user is anonymous. The arena records a lack of memory. */
void user_add_authenticated(struct arena *a, struct user *u);
/* "example.com/path", in lower case. */
bool user_extra_key_ok(struct str key);

/* Health and version, which by default need no credentials. */
bool auth_path_open(const struct api_request *r);
/* What nodes and administrators need to obtain credentials. No setting closes it. */
bool auth_path_bootstraps(const struct api_request *r);

/* What a field selector says that the field must equal; "" when it leaves that open. */
struct str auth_selected(struct arena *a, struct str selector, const char *field);
/* The question that a request is. Texts live in the request's arena. nonzero: answered. */
int auth_ask_of(struct api_request *r, struct auth_ask *ret);
/*
 * Consults the authorizers in order. reason, which may be NULL, gets why: of the grant, or what hinders.
 * failure gets the error of a webhook, whatever the decision.
 *
 * While a webhook has yet to be called, the result is a provisional AUTH_DENY, and the caller must pass
 * auth_wait before it acts on that. A write does so by itself, when it fails and at the end of
 * admission, and then restarts with w->again.
 */
enum auth_decision { AUTH_NO_OPINION, AUTH_ALLOW, AUTH_DENY };
enum auth_decision auth_decide(struct api_request *r, const struct auth_ask *ask, struct buf *reason, struct err *failure);
bool auth_allows(struct api_request *r, const struct auth_ask *ask, struct buf *reason);
/* A step (request.h) that waits if a decision was provisional. `resume` must repeat that decision. */
int auth_wait(struct api_request *r, void (*resume)(struct api_request *r));
/* For an allowed request. It may be provisional too. */
enum secret_access auth_secret_access(struct api_request *r, const struct auth_ask *ask);
/* Upstream's message for a denied request. NULL: out of memory. */
const char *auth_denial(struct arena *a, const struct auth_ask *ask, const char *reason);
/* A step that answers 403 as upstream words it, unless allowed. */
int auth_require(struct api_request *r, const struct auth_ask *ask, void (*resume)(struct api_request *r));
/* The same for a write's own question with another verb ("create" of an update that creates). */
int auth_require_verb(struct api_request *r, const char *verb);

/* node_authorizer.c: false is no opinion. */
bool node_authorizer_allows(struct api *api, const struct auth_ask *ask, struct buf *reason);
/* The node that a user of system:nodes is; "" of one that names none; NULL: no node. */
const char *node_of_user(const struct user *u);

/* escalation.c: nobody grants what they do not have. For kinds/rbac.c; nonzero: answered. */
struct write;
int escalation_check_role(struct write *w);
int escalation_check_binding(struct write *w);

#endif
