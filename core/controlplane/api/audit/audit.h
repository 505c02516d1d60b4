/*
 * The audit log: who asked for what and what came of it, as far as a policy (audit.k8s.io/v1) asks to
 * know. A request whose level is None costs one walk through the rules and nothing more.
 *
 *   policy.c  the policy, and which level a request has
 *   event.c   an Event as JSON
 *   audit.c   the stages of a request
 *   backends.h  where events go: the log and the webhook
 *   download.c  the log, through the API
 */
#ifndef API_AUDIT_AUDIT_H
#define API_AUDIT_AUDIT_H

#include "controlplane/api/request.h"


enum audit_level { AUDIT_NONE, AUDIT_METADATA, AUDIT_REQUEST, AUDIT_REQUEST_RESPONSE };
enum audit_stage {
    AUDIT_REQUEST_RECEIVED,
    AUDIT_RESPONSE_STARTED, /* of watches and streams, at their head */
    AUDIT_RESPONSE_COMPLETE,
    AUDIT_STAGES
};
/* ---- policy.c ---- */
struct audit_policy;
/* policy: the object of keelson.yaml's api.audit_policy; copied. -E_INVALID: err names the place and what is
 * expected there. */
int audit_policy_new(const struct json *policy, struct audit_policy **ret,
                     struct err *err) MUST_CHECK;
void audit_policy_free(struct audit_policy *p); /* accepts NULL */

struct audit_decision {
    enum audit_level level;
    bool omits[AUDIT_STAGES];
    bool omits_managed_fields;
};
struct audit_decision audit_policy_decide(const struct audit_policy *p, const struct api_request *r);

/* ---- audit.c ---- */
struct audit; /* api->audit; NULL: there is no policy */
struct audit_request; /* api_request->audit; NULL: nothing is told of it */

/* The request is known, and who asks. */
void audit_begin(struct api_request *r, const struct api_peer *peer);
/* In place of all stages, after the response to credentials that were not accepted. */
void audit_unauthenticated(struct api_request *r, const struct api_peer *peer);
void audit_name(struct api_request *r, struct str name); /* of an object that is being created */
void audit_head(struct api_request *r);  /* the head of its answer goes out */
void audit_answer(struct api_request *r, const char *content_type, struct str bytes);
void audit_end(struct api_request *r);
/* The last value of a key stays: whether somebody may act as another comes before whether that one
 * may. */
void audit_annotate(struct api_request *r, const char *key, const char *value);
const char *audit_annotation(const struct api_request *r, const char *key); /* or "" */
/* GET /logs/audit.log and /logs/audit.log.1. false: another path, or there is no log. */
bool audit_log_handle(struct api_request *r);
/* "Audit-Id" of the answer, or NULL. */
const char *audit_id(const struct api_request *r);

/* ---- event.c ---- */
struct audit_request {
    struct audit_decision decision;
    char id[64];
    const char *address, *agent;
    struct user user; /* who asked, before impersonation */
    struct json *annotations, *response;
    struct str name;
    bool begun, truncated; /* truncated: its bodies do not fit an event */
};
/* As audit_log_append takes it. false: out of memory, or larger than out may be. */
bool audit_event(const struct api_request *r, const struct audit_request *q,
                 enum audit_stage stage, struct buf *out);

#endif
