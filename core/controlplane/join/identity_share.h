/*
 * On a worker, `node` obtains the certificate of `dns` (dns_identity.h) and passes it over their link.
 */
#ifndef JOIN_IDENTITY_SHARE_H
#define JOIN_IDENTITY_SHARE_H

#include "controlplane/join/identity.h"

/* ---- of those who get it ---- */
int identity_share_open(struct role_env *env, struct identity *ret_identity, struct err *err) MUST_CHECK;

/* ---- of the role node ---- */
struct identity_giver {
    struct role_env *env;
    int fd; /* -1: no link yet */
    struct keys_identity id; /* cert_pem empty: none yet */
    const struct client_server *servers;
    size_t server_count;
};
/* Answers the link with dns from now on. */
void identity_giver_init(struct identity_giver *g, struct role_env *env);
void identity_giver_done(struct identity_giver *g);
/* Texts and servers stay the caller's and must last. */
void identity_giver_set(struct identity_giver *g, const struct keys_identity *id, const struct client_server *servers,
                        size_t server_count);

/* "IP:PORT" or "IP:PORT NAME", a server as messages and files say it. */
enum { SERVER_TEXT = NET_ADDR_TEXT + CLIENT_SERVER_NAME + 1 };
const char *server_format(const struct client_server *s, char ret_text[SERVER_TEXT]);
int server_parse(struct str text, struct client_server *ret_server) MUST_CHECK;

#endif
