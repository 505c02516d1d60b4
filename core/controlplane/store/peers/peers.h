/*
 * The transport between the replicas of the store: a struct store_transport over store/peers/peer_link.
 * Dials every other member, again after 50 ms to 2 s when it is lost; what cannot be sent is
 * dropped, which Raft expects. Members are where the membership says (IP:PORT, never names); one that
 * is not known yet (the leader, to a replica that joins) is where its greeting says.
 *
 * A member is known by its certificate, not by its address. While it is not where the membership says,
 * these are tried in turn: that address, the one in its last greeting, and the hints (peers_hint).
 */
#ifndef STORE_PEERS_PEERS_H
#define STORE_PEERS_PEERS_H

#include "lib/base/metrics.h"
#include "lib/loop/loop.h"
#include "lib/port/net.h"
#include "controlplane/store/store.h"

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
/* The shortest of the last few round trips to it; 0: not connected, or too few were measured. */
int64_t peers_round_trip_ms(const struct peers *p, uint64_t id);
void peers_write_metrics(const struct peers *p, struct buf *out);
/* A member that is not connected may be at this address; id 0: any of them may. It is tried once.
 * Anyone may be the source. Hints beyond PEERS_HINTS_MAX untried ones wait until they are given again. */
enum { PEERS_HINTS_MAX = 32 };
void peers_hint(struct peers *p, uint64_t id, const struct net_addr *at);
/* The address at which a member is connected, if the member itself names it and the membership has
 * another; else NULL. Borrowed until the next turn. */
const char *peers_new_address(const struct peers *p, uint64_t id);
/* fn runs when a connection is made or lost, or the membership changes. It must not call back. NULL: none. */
void peers_on_change(struct peers *p, void (*fn)(void *ctx), void *ctx);
/* A message that begins with this byte is not the store's: fn gets it, if a member has sent it. NULL: none. */
enum { PEERS_FILE_MESSAGE = 100 };
void peers_on_file_message(struct peers *p, void (*fn)(void *ctx, uint64_t from, struct str message), void *ctx);
/* Tells a replica that this cluster went on without it (store_dismiss), whenever it answers there;
 * until another answers in its place. */
void peers_dismiss(struct peers *p, uint64_t id, const char *address);

#endif
