/* See elements.h. */
#include "drivers/rules/elements.h"

#include "lib/base/assert.h"
#include "lib/base/str_buffer.h"

struct element {
    const char *set;
    bool settled;
    size_t key_bytes, data_bytes;
    char data[];
};

static void note_former(struct elements *e, struct str id, const struct element *head,
                        struct str data)
{
    struct element *had = mem_alloc(sizeof *had + data.n);
    if (!had || map_set(&e->had, id, had, NULL) < 0) {
        mem_free(had);
        e->n->out.failed = true;
        return;
    }
    *had = *head;
    if (data.n)
        memcpy(had->data, data.p, data.n);
}

bool elements_put(struct elements *e, const char *set, struct str key, struct str data)
{
    char bytes[ELEMENT_BYTES + NFT_NAME_BYTES];
    ASSERT(key.n <= ELEMENT_BYTES);
    memcpy(bytes, key.p, key.n);
    STR_MUST_COPY(bytes + key.n, NFT_NAME_BYTES, str_of(set));
    const struct str id = str_make(bytes, key.n + strlen(set));
    struct element *had = map_get(&e->had, id);
    if (e->former) {
        if (!had)
            note_former(e, id, &(struct element){set, false, key.n, data.n}, data);
        return false;
    }
    if (had) {
        const bool stays = had->settled || str_eq(data, str_make(had->data, had->data_bytes));
        had->settled = true;
        if (stays)
            return false;
        nft_element_remove(e->n, set, key.p, key.n);
    }
    nft_element(e->n, set, key.p, key.n, data.p, data.n, NULL);
    return true;
}

void elements_finish(struct elements *e)
{
    struct map_iter it;
    struct str id;
    void *value;
    for (map_iter_init(&e->had, &it); map_iter_next(&e->had, &it, &id, &value);) {
        const struct element *had = value;
        if (!had->settled)
            nft_element_remove(e->n, had->set, id.p, had->key_bytes);
    }
    map_done(&e->had, mem_free);
}
