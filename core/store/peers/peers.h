/*
 * The transport between the replicas of the store: a struct store_transport over store/peers/peer_link.
 * Dials every other member, again after 50 ms to 2 s when it is lost; what cannot be sent is
 * dropped, which Raft expects. Members are where the membership says (IP:PORT, never names); one that
 * is not known yet (the leader, to a replica that joins) is where its greeting says.
 */
#ifndef STORE_PEERS_PEERS_H
#define STORE_PEERS_PEERS_H

#include "loop/loop.h"
#include "port/net.h"
#include "store/store.h"

struct peers;

int peers_new(struct loop *loop, struct net net, struct peers **ret_peers) MUST_CHECK;
void peers_free(struct peers *p); /* after store_close; accepts NULL */
struct store_transport peers_transport(struct peers *p);

/* Begins: the store is open, and this is its certificate. address: where the others reach this
 * replica, kept. listen_fd: taken over, -1: nobody can dial this replica. */
int peers_start(struct peers *p, struct store *store, const char *address, int listen_fd) MUST_CHECK;
/* PEM; again with each renewed certificate. Nothing is dialed or accepted before the first.
 * If a CA was dropped from ca_pem, all links are replaced within 5 seconds. */
int peers_identity(struct peers *p, struct str cert_pem, struct str key_pem, struct str ca_pem,
                   struct err *err) MUST_CHECK;
/* Is the replica connected, in the direction from here to it? */
bool peers_connected(const struct peers *p, uint64_t id);
/* Tells a replica that this cluster went on without it (store_dismiss), whenever it answers there;
 * until another answers in its place. */
void peers_dismiss(struct peers *p, uint64_t id, const char *address);

#endif
