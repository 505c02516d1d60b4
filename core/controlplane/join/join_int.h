/* What join.c (what is to be done next) and join_steps.c (doing it) share. */
#ifndef JOIN_JOIN_INT_H
#define JOIN_JOIN_INT_H

#include "lib/base/backoff.h"
#include "controlplane/join/dns_identity.h"
#include "controlplane/join/find.h"
#include "controlplane/join/join.h"
#include "controlplane/join/join_files.h"
#include "controlplane/join/join_request.h"

enum { JOIN_NAMES = START_NAME + MACHINE_MAX_ADDRS * NET_ADDR_TEXT };
enum join_as { JOIN_AS_NOBODY, JOIN_AS_ANONYMOUS /* verifies the server */, JOIN_AS_TOKEN, JOIN_AS_NODE };
/* The next step of one attempt with the token, by a node whose certificate is not accepted. */
enum join_fallback { JOIN_FALLBACK_NONE, JOIN_FALLBACK_FIND, JOIN_FALLBACK_REQUEST };

struct join {
    struct role_env *env;
    int dir_fd;
    char token[JOIN_TOKEN]; /* "" none */
    struct buf ca_pem;      /* believed */
    struct join_pair client, serving;
    struct join_pair fresh; /* of the client; not stored yet */
    struct client_server servers[CLIENT_SERVERS];
    size_t server_count; /* 0: they are to be found */
    struct client_server known[CLIENT_SERVERS]; /* kept, as the cluster named them last */
    size_t known_count;
    struct dns_identity *dns;
    struct {
        identity_fn *fn;
        void *ctx;
        bool told;
    } asks[KEYS_PROFILE__COUNT];
    struct loop_timer next, begin;
    struct backoff backoff;
    int share; /* of a certificate's life, in parts of 100, that is left when it is renewed */
    uint64_t signer_id;   /* of the CA that the cluster signs with; 0: not known */
    int64_t trust_due_ms; /* when the trust bundle is fetched next */
    int64_t hold_ms, held_until_ms; /* no renewal meanwhile: the last one gave a certificate that is due again */
    int64_t node_ips_only_until_ms; /* a serving certificate with more addresses was not approved */
    enum join_fallback fallback;
    bool token_tried;
    bool client_accepted; /* by the API, since this process started */

    /* of the step under way */
    struct client_call *call;
    bool finding_again;
    struct tls_context *tls;
    struct client http;
    struct join_find *find;
    struct crypto_key *key;
    struct join_request *request;
    bool by_token;          /* the request under way is */
    char names[JOIN_NAMES]; /* that the serving certificate under way is for */
};

/* The steps. Each ends in join_next, join_again, join_have_*. */
void join_find_cluster(struct join *j); /* servers, and the CA unless it is believed already */
void join_check_client(struct join *j); /* whether the API still accepts it */
void join_request_client(struct join *j, enum join_as as);
void join_request_serving(struct join *j);
void join_fetch_trust(struct join *j); /* join_trust.c */

/* For them: a client of the API in j->http. */
int join_connect(struct join *j, enum join_as as, const struct join_pair *pair, struct err *err) MUST_CHECK;
/* What the serving certificate must be for; "" while the machine has no address. */
void join_serving_names(const struct join *j, char text[JOIN_NAMES]);
size_t join_serving_addrs(const struct join *j, struct net_addr ret_addrs[MACHINE_MAX_ADDRS]);
void join_tell_again(struct join *j); /* a certificate or the trust bundle has changed */
int64_t join_now_s(const struct join *j);
bool join_pair_expired(const struct join *j, const struct join_pair *p);
void join_next(struct join *j);
void join_found_cluster(struct join *j);
void join_again(struct join *j, const char *fmt, ...) PRINTF_LIKE(2, 3);
void join_have_client(struct join *j);  /* it is in j->fresh */
void join_have_serving(struct join *j); /* it is in j->serving */

#endif
