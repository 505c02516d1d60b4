/* A value is one allocation: header, key, and its bytes or their packed form (packer.h). */
#include "controlplane/store/value.h"

#include <string.h>

#include "lib/base/arena.h"
#include "lib/base/assert.h"
#include "lib/base/buf.h"
#include "lib/base/mem.h"
#include "controlplane/store/delta.h"
#include "controlplane/store/disk/format.h"
#include "controlplane/store/packer.h"

#define HASH_START 0xcbf29ce484222325u

static struct packed_head head_of(const struct store_value *v)
{
    struct packed_head head;
    memcpy(&head, v->bytes + v->key_size, sizeof head);
    return head;
}

static struct str base_of(const struct store_value *v)
{
    const struct packer_base *base = head_of(v).base;
    return str_make(base->text, base->size);
}

static struct str delta_of(const struct store_value *v)
{
    return str_make(v->bytes + v->key_size + sizeof(struct packed_head), v->delta_size);
}

int store_value_new(struct str key, struct str bytes, void (*attach_free)(void *),
                    struct store_value **ret_value)
{
    struct store_value *v = mem_alloc(sizeof(*v) + key.n + bytes.n);
    if (!v)
        return -E_NOMEM;
    *v = (struct store_value){
        .refs = 1,
        .key_size = (uint32_t)key.n,
        .size = (uint32_t)bytes.n,
        .attach_free = attach_free,
    };
    if (key.n)
        memcpy(v->bytes, key.p, key.n);
    if (bytes.n)
        memcpy(v->bytes + key.n, bytes.p, bytes.n);
    *ret_value = v;
    return 0;
}

struct store_value *store_value_ref(struct store_value *v)
{
    ASSERT(v->refs > 0 && v->refs < UINT32_MAX);
    v->refs++;
    return v;
}

void store_value_unref(struct store_value *v)
{
    if (!v)
        return;
    ASSERT(v->refs > 0);
    if (--v->refs > 0)
        return;
    if (v->attached && v->attach_free)
        v->attach_free(v->attached);
    if (v->delta_size)
        packer_base_unref(head_of(v).base);
    mem_free(v);
}

struct str store_value_text(const struct store_value *v, struct arena *a)
{
    if (!v->delta_size)
        return store_value_bytes(v);
    char *text = arena_alloc(a, v->size);
    if (!text)
        return str_make(NULL, 0);
    delta_decode(base_of(v), delta_of(v), text, v->size);
    return str_make(text, v->size);
}

void store_value_append(struct buf *b, const struct store_value *v)
{
    buf_append(b, v->bytes, (size_t)v->key_size + (v->delta_size ? 0 : v->size));
    char *text = v->delta_size ? buf_reserve(b, v->size) : NULL;
    if (!text)
        return;
    delta_decode(base_of(v), delta_of(v), text, v->size);
    buf_commit(b, v->size);
}

uint64_t store_value_checksum(const struct store_value *v)
{
    if (v->delta_size)
        return head_of(v).checksum;
    uint64_t h = v->key_size;
    size_t n = (size_t)v->key_size + v->size, i = 0;
    for (; i + 8 <= n; i += 8)
        h = ((h << 29 | h >> 35) ^ get_u64(v->bytes + i)) * 0x9e3779b97f4a7c15u;
    for (; i < n; i++)
        h = ((h << 29 | h >> 35) ^ (unsigned char)v->bytes[i]) * 0x9e3779b97f4a7c15u;
    return h;
}

/* FNV-1a with its bits stirred at the end. */
static uint64_t hash_add(uint64_t h, struct str bytes)
{
    for (size_t i = 0; i < bytes.n; i++)
        h = (h ^ (unsigned char)bytes.p[i]) * 0x100000001b3u;
    return h;
}

static int64_t hash_end(uint64_t h)
{
    h = (h ^ (h >> 33)) * 0xff51afd7ed558ccdu;
    h = (h ^ (h >> 33)) * 0xc4ceb9fe1a85ec53u;
    return (int64_t)(h ^ (h >> 33));
}

int64_t store_hash(struct str bytes)
{
    return hash_end(hash_add(HASH_START, bytes));
}

int64_t store_value_hash(const struct store_value *v)
{
    if (!v->delta_size)
        return store_hash(store_value_bytes(v));
    uint64_t h = HASH_START;
    for (struct delta_reader r = {.base = base_of(v), .delta = delta_of(v)}; r.delta.n;) {
        struct str pieces[2];
        delta_next(&r, pieces);
        h = hash_add(hash_add(h, pieces[0]), pieces[1]);
    }
    return hash_end(h);
}

struct str store_key_resource(struct str key)
{
    if (key.n && key.p[0] != '/')
        return str_make(key.p, 1);
    for (size_t i = 0, slashes = 0; i < key.n; i++)
        if (key.p[i] == '/' && ++slashes == 3)
            return str_make(key.p, i + 1);
    return STR("");
}
