/*
 * Where etcd's keys lie in the store: below the byte 'E', apart from the API server's objects, which
 * begin with '/'.
 *   "Ek" KEY            a key of etcd's. Value: u8 0, bytes; or u8 1, i64 lease (little-endian), bytes
 *   "El" u64 big-endian a lease. Value: i64 TTL in seconds, u8 state (enum lease_state)
 *   "Ec"                value: i64 the newest revision that was asked to be compacted
 *   "Ei"                value: u64 the cluster's id
 */
#ifndef ETCD_API_SPACE_H
#define ETCD_API_SPACE_H

#include "lib/base/arena.h"
#include "controlplane/store/store.h"

enum { SPACE_PREFIX = 2, SPACE_KEY_MAX = STORE_KEY_MAX - SPACE_PREFIX, SPACE_VALUE_HEAD = 9 };
#define SPACE_ALL "E"
#define SPACE_KEYS "Ek"
#define SPACE_LEASES "El"
#define SPACE_COMPACTED "Ec"
#define SPACE_CLUSTER "Ei"

static inline int64_t space_i64(const char *p)
{
    uint64_t v = 0;
    for (int i = 7; i >= 0; i--)
        v = v << 8 | (unsigned char)p[i];
    return (int64_t)v;
}
static inline void space_put_i64(char *p, int64_t v)
{
    for (int i = 0; i < 8; i++)
        p[i] = (char)((uint64_t)v >> 8 * i);
}

/* As the client knows them: views into the value. */
static inline struct str space_key(const struct store_value *v)
{
    return str_make(v->bytes + SPACE_PREFIX, v->key_size - SPACE_PREFIX);
}
static inline int64_t space_lease(const struct store_value *v)
{
    struct str s = store_value_bytes(v);
    return s.n >= SPACE_VALUE_HEAD && s.p[0] == 1 ? space_i64(s.p + 1) : 0;
}
static inline struct str space_value(const struct store_value *v)
{
    struct str s = store_value_bytes(v);
    size_t head = s.n == 0 ? 0 : s.p[0] == 1 && s.n >= SPACE_VALUE_HEAD ? SPACE_VALUE_HEAD : 1;
    return str_make(s.p + head, s.n - head);
}

enum lease_state { LEASE_ALIVE, LEASE_GOING /* its keys are being deleted */ };
enum { SPACE_LEASE_VALUE = 9 };
static inline bool space_lease_alive(const struct store_value *v)
{
    struct str s = store_value_bytes(v);
    return s.n == SPACE_LEASE_VALUE && s.p[8] == LEASE_ALIVE;
}

/* A range as etcd names it: without end the one key; end "\0" is all keys from there on. */
struct space_range {
    struct str from, to; /* of the store: from <= key < to */
    bool one;            /* just the key `from` */
};
/* Both parts are made in the arena. -E_NOMEM, -E_TOO_LARGE: a key beyond SPACE_KEY_MAX. */
int space_range(struct arena *a, struct str key, struct str end, struct space_range *ret_range) MUST_CHECK;
bool space_range_has(const struct space_range *r, struct str stored_key);
/* Key and value as stored. -E_NOMEM, -E_TOO_LARGE. */
int space_key_make(struct arena *a, struct str key, struct str *ret_key) MUST_CHECK;
int space_value_make(struct arena *a, struct str value, int64_t lease, struct str *ret_value) MUST_CHECK;
int space_lease_key(struct arena *a, int64_t lease, struct str *ret_key) MUST_CHECK;

#endif
