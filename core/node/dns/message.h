/* Rewrites forwarded DNS responses for one client: TTLs, names and truncation. Safe on arbitrary
 * input. */
#ifndef DNS_MESSAGE_H
#define DNS_MESSAGE_H

#include "lib/net/conn.h"
#include "lib/net/dns.h"

enum { MESSAGE_HEADER = 12, MESSAGE_MOST = 65535, MESSAGE_KEY = DNS_NAME_TEXT + 3 };

/* Equal for the queries that one response serves. */
struct str message_key(const struct dns_query *q, char room[MESSAGE_KEY]);
/* The question as we ask it: of the client's message only what the key has. */
void message_write_query(struct buf *out, const struct dns_query *q);
/* Under the client's id and spelling. The response is to a question of the same key. */
void message_address(char *answer, size_t size, const struct dns_query *q);
/* How long it may be kept; "no such name" and "no such record" as RFC 2308 says. */
uint32_t message_lifetime_s(struct str answer);
void message_limit_ttls(char *answer, size_t size, uint32_t most_s);
/* Keeps the records that fit into most_bytes, at least DNS_UDP_PLAIN, and sets TC if any but
 * additional ones are lost. Returns the new size. */
size_t message_cut(char *answer, size_t size, size_t most_bytes);
/* Appends the answer to another name as one to q. -E_SYNTAX, -E_NOMEM. */
int message_rename(struct buf *out, struct str answer, const struct dns_query *q) MUST_CHECK;

/* Over TCP and TLS each message has its length in front. False: the first is not yet whole. */
bool message_unframe(struct str *stream, struct str *ret_message);
int message_send(struct conn *c, struct str message) MUST_CHECK;

#endif
