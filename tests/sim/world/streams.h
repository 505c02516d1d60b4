/*
 * A network of byte streams in memory, behind port/net.h: what TCP makes of a bad network. Bytes
 * arrive in pieces and in order, late when they were lost on the way; while a direction is cut they
 * wait, and the sender's window fills. Connections are refused where nobody listens, end when a
 * process ends, and fall silent when a machine loses its power. Datagrams are not there.
 *
 * Everything is decided by the seed and by the clock that the caller moves. Host i is 10.0.0.(i+1)
 * until it is moved. An address that no host has leads to the last host, which should stay unused.
 */
#ifndef TESTS_SIM_STREAMS_H
#define TESTS_SIM_STREAMS_H

#include "lib/port/net.h"
#include "lib/port/poll.h"

enum { STREAMS_HOSTS = 8 };

struct streams;

struct streams *streams_new(uint64_t seed, const int64_t *now_ns);
void streams_free(struct streams *s);
struct net streams_net(struct streams *s, int host);
struct net_addr streams_address(int host, uint16_t port);
struct net_addr streams_current_address(const struct streams *s, int host, uint16_t port);
int streams_peer(struct streams *s, int host, int fd); /* the host at the other end */
int streams_listen(struct streams *s, int host, uint16_t port); /* the descriptor */

/* ---- for the host's struct poll_ops ---- */
int streams_set(struct streams *s, int host, int fd, unsigned events, void *tag);
/* What is ready now; never waits. */
int streams_ready(struct streams *s, int host, struct poll_event *ret_events, int max);
/* Nothing becomes ready before; INT64_MAX: nothing will by itself. */
int64_t streams_due(const struct streams *s, int host);

/* ---- or, for a simulated kernel, by descriptor ---- */
/* `notify` is told when a descriptor may become ready, other than by a fault. owner: as last passed
 * to streams_events, or NULL. */
void streams_on_change(struct streams *s, void (*notify)(int host, void *owner, int64_t at_ns));
/* What holds now. *next_ns is lowered to when that may change by itself. */
unsigned streams_events(struct streams *s, int host, int fd, void *owner, int64_t *next_ns);

/* ---- what goes wrong ---- */
void streams_cut(struct streams *s, int from, int to, bool cut);
void streams_delay(struct streams *s, int64_t one_way_ns); /* added between any two hosts */
void streams_lossy(struct streams *s, bool lossy);
void streams_lose(struct streams *s, unsigned percent); /* of the packets between any two hosts */
/* The receive window of new connections. By default each draws 4 KiB, 64 KiB or 1 MiB. */
void streams_window(struct streams *s, size_t bytes);
/* A host without connections gets the address 10.0.0.octet. */
void streams_move(struct streams *s, int host, uint8_t octet);
/* The power goes, before the processes there are taken down: nobody is told. Or it is back. */
void streams_power(struct streams *s, int host, bool on);

#endif
