/* A direct-mapped table. See managed_memo.h. */
#include "kube/schema/apply/managed_memo.h"

enum { SLOTS = 256, END = 0xff };

struct managed_memo_item {
    uint32_t key_bytes, result_bytes;
    char bytes[];
};

void managed_memo_clear(struct managed_memo *m)
{
    for (size_t i = 0; m->slots && i < SLOTS; i++)
        mem_free(m->slots[i]);
    mem_free(m->slots);
    m->slots = NULL;
}

struct str managed_memo_get(struct managed_memo *m, struct str key)
{
    const struct managed_memo_item *item = m->slots ? m->slots[str_hash_stable(key) % SLOTS] : NULL;
    if (!item || !str_eq(str_make(item->bytes, item->key_bytes), key))
        return str_make(NULL, 0);
    m->hits++;
    return str_make(item->bytes + item->key_bytes, item->result_bytes);
}

void managed_memo_put(struct managed_memo *m, struct str key, struct str result)
{
    if (key.n + result.n > MANAGED_MEMO_ITEM_BYTES)
        return;
    if (!m->slots)
        m->slots = mem_calloc(SLOTS, sizeof(struct managed_memo_item *));
    struct managed_memo_item *item = m->slots ? mem_alloc(sizeof *item + key.n + result.n) : NULL;
    if (!item)
        return;
    item->key_bytes = (uint32_t)key.n;
    item->result_bytes = (uint32_t)result.n;
    memcpy(item->bytes, key.p, key.n);
    memcpy(item->bytes + key.n, result.p, result.n);
    struct managed_memo_item **slot = &m->slots[str_hash_stable(key) % SLOTS];
    mem_free(*slot);
    *slot = item;
}

static inline void put_tagged(struct buf *key, uint8_t tag, struct str text)
{
    const uint32_t size = (uint32_t)text.n;
    char *to = buf_reserve(key, 1 + sizeof size + text.n);
    if (!to)
        return;
    to[0] = (char)tag;
    memcpy(to + 1, &size, sizeof size);
    if (text.n)
        memcpy(to + 1 + sizeof size, text.p, text.n);
    key->len += 1 + sizeof size + text.n;
}

void managed_memo_key_set(struct buf *key, const struct fieldset *s)
{
    put_tagged(key, (uint8_t)(s->member | (s->count ? 2 : 0)), s->element);
    for (uint32_t i = 0; i < s->count; i++)
        managed_memo_key_set(key, &s->children[i]);
    if (s->count)
        buf_putc(key, (char)END);
}

/* is_element: of a list, so that it or its members may identify it. */
static void put_members(struct buf *key, const struct json *j, bool is_element)
{
    const bool identifies = is_element || j->type == JSON_ARRAY;
    for (const struct json *m = json_first(j); m && !key->failed; m = m->next) {
        put_tagged(key, m->type, m->key);
        if (m->type == JSON_OBJECT || m->type == JSON_ARRAY) {
            put_members(key, m, j->type == JSON_ARRAY);
        } else if (identifies) {
            json_write(key, m);
            buf_putc(key, (char)END);
        } else { /* a zero may be what the empty object has */
            buf_putc(key, (char)(json_str(m).n || json_i64(m, 0) || json_bool(m, false)));
        }
    }
    buf_putc(key, (char)END);
}

void managed_memo_key_shape(struct buf *key, const struct json *object)
{
    put_members(key, object, false);
}
