/* See packed.h. */
#include "lib/ipc/packed.h"

#include "lib/base/field.h"
#include "lib/base/map.h"

enum { COUNT_BYTES = 4 };

/* In place of a text's length: NULL. In place of an array's count: it has been sent before. */
#define ABSENT UINT32_MAX

struct shared_key {
    const struct packed_layout *layout;
    uint64_t id;
};

static struct shared_key shared_key_of(const struct packed_member *m, const char *value)
{
    return (struct shared_key){m->layout(), *(const uint32_t *)(value + m->id_offset)};
}

/* Of a STRUCT or a POINTER. */
static size_t fixed_count(const struct packed_member *m, const struct packed_layout *layout)
{
    if (m->kind == PACKED_STRUCT)
        return m->size / layout->size;
    return m->count ? m->count : 1;
}

/* ---- encoding ---- */

struct writer {
    struct buf *out;
    struct packed_fds *fds;
};

static void put_structs(struct writer *w, const struct packed_layout *layout, const char *at,
                        size_t count);

static void put_count(struct writer *w, size_t count)
{
    unsigned char bytes[COUNT_BYTES];
    put_le(bytes, count, sizeof bytes);
    buf_append(w->out, bytes, sizeof bytes);
}

static void put_bytes(struct writer *w, struct str bytes)
{
    put_count(w, bytes.n);
    buf_append_str(w->out, bytes);
}

static void put_text(struct writer *w, const char *text)
{
    if (text)
        put_bytes(w, str_of(text));
    else
        put_count(w, ABSENT);
}

static void put_texts(struct writer *w, const char *const *texts)
{
    size_t count = 0;
    while (texts && texts[count])
        count++;
    put_count(w, count);
    for (size_t i = 0; i < count; i++)
        put_text(w, texts[i]);
}

static void put_fd(struct writer *w, int fd)
{
    buf_putc(w->out, fd >= 0);
    if (fd < 0)
        return;
    if (w->fds->count < LIMIT_IMSG_FDS)
        w->fds->at[w->fds->count++] = fd;
    else
        w->out->failed = true;
}

static void put_array(struct writer *w, const struct packed_member *m, const char *value,
                      struct map *sent)
{
    const size_t count = *(const size_t *)(value + m->count_offset);
    void *repeated = NULL;
    if (m->id_offset && count) {
        const struct shared_key key = shared_key_of(m, value);
        w->out->failed |= map_set(sent, str_make(&key, sizeof key), sent, &repeated) < 0;
    }
    put_count(w, repeated ? ABSENT : count);
    if (!repeated)
        put_structs(w, m->layout(), *(const char *const *)(value + m->offset), count);
}

static void put_member(struct writer *w, const struct packed_member *m, const char *value,
                       struct map *sent)
{
    const void *at = value + m->offset;
    switch (m->kind) {
    case PACKED_NOTHING:
        break;
    case PACKED_NUMBER:
    case PACKED_BOOL:
        buf_append(w->out, at, m->size);
        break;
    case PACKED_TEXT:
        put_text(w, *(const char *const *)at);
        break;
    case PACKED_TEXTS:
        put_texts(w, *(const char *const *const *)at);
        break;
    case PACKED_BYTES:
        put_bytes(w, *(const struct str *)at);
        break;
    case PACKED_FD:
        put_fd(w, *(const int *)at);
        break;
    case PACKED_POINTER:
        at = *(const void *const *)at;
        buf_putc(w->out, at != NULL);
        __attribute__((fallthrough));
    case PACKED_STRUCT:
        if (at)
            put_structs(w, m->layout(), at, fixed_count(m, m->layout()));
        break;
    case PACKED_ARRAY:
        put_array(w, m, value, sent);
        break;
    }
}

static void put_structs(struct writer *w, const struct packed_layout *layout, const char *at,
                        size_t count)
{
    struct map sent = {0};
    for (size_t i = 0; i < count; i++)
        for (size_t k = 0; k < layout->count; k++)
            put_member(w, &layout->members[k], at + i * layout->size, &sent);
    map_done(&sent, NULL);
}

void packed_put(const struct packed_layout *layout, const void *value, struct buf *out,
                struct packed_fds *fds)
{
    put_structs(&(struct writer){out, fds}, layout, value, 1);
}

/* ---- decoding ---- */

struct reader {
    struct str left;
    struct arena *arena;
    const struct packed_fds *fds;
    unsigned fds_named; /* may exceed fds->count */
};

struct shared_array {
    const void *at;
    size_t count;
};

static int get_structs(struct reader *r, const struct packed_layout *layout, char *at,
                       size_t count);

static int take(struct reader *r, size_t size, struct str *ret_bytes)
{
    if (size > r->left.n)
        return -E_SYNTAX;
    *ret_bytes = str_make(r->left.p, size);
    r->left = str_make(r->left.p + size, r->left.n - size);
    return 0;
}

/* Everything that is counted takes at least a byte, which bounds what a count can allocate. */
static int get_count(struct reader *r, size_t *ret_count)
{
    struct str bytes;
    if (take(r, COUNT_BYTES, &bytes) < 0)
        return -E_SYNTAX;
    *ret_count = get_le(bytes.p, COUNT_BYTES);
    return *ret_count <= r->left.n || *ret_count == ABSENT ? 0 : -E_SYNTAX;
}

static int get_number(struct reader *r, const struct packed_member *m, void *at)
{
    struct str bytes;
    if (take(r, m->size, &bytes) < 0)
        return -E_SYNTAX;
    if (m->max && (m->size > sizeof m->max || get_le(bytes.p, (int)m->size) > m->max))
        return -E_SYNTAX;
    memcpy(at, bytes.p, m->size);
    return 0;
}

static int get_bools(struct reader *r, bool *at, size_t count)
{
    struct str bytes;
    if (take(r, count, &bytes) < 0)
        return -E_SYNTAX;
    for (size_t i = 0; i < count; i++) {
        if ((uint8_t)bytes.p[i] > 1)
            return -E_SYNTAX;
        at[i] = bytes.p[i];
    }
    return 0;
}

static int get_bytes(struct reader *r, struct str *ret_bytes)
{
    size_t size;
    return get_count(r, &size) < 0 ? -E_SYNTAX : take(r, size, ret_bytes);
}

static int get_text(struct reader *r, bool optional, const char **ret_text)
{
    struct str bytes;
    size_t size;
    if (get_count(r, &size) < 0)
        return -E_SYNTAX;
    if (size == ABSENT && optional)
        size = 0;
    if (take(r, size, &bytes) < 0 || memchr(bytes.p, 0, size))
        return -E_SYNTAX;
    *ret_text = arena_strndup(r->arena, bytes.p, size);
    return *ret_text ? 0 : -E_NOMEM;
}

static int get_texts(struct reader *r, const char *const **ret_texts)
{
    size_t count;
    if (get_count(r, &count) < 0 || count == ABSENT)
        return -E_SYNTAX;
    const char **texts = arena_zalloc(r->arena, (count + 1) * sizeof *texts);
    int rc = texts ? 0 : -E_NOMEM;
    for (size_t i = 0; i < count && rc == 0; i++)
        rc = get_text(r, false, &texts[i]);
    *ret_texts = texts;
    return rc;
}

static int get_presence(struct reader *r, const struct packed_member *m, bool *ret_present)
{
    return get_bools(r, ret_present, 1) == 0 && (*ret_present || m->optional) ? 0 : -E_SYNTAX;
}

static int get_fd(struct reader *r, const struct packed_member *m, int *ret_fd)
{
    bool present;
    if (get_presence(r, m, &present) < 0)
        return -E_SYNTAX;
    *ret_fd = present && r->fds_named < r->fds->count ? r->fds->at[r->fds_named] : -1;
    r->fds_named += present;
    return 0;
}

static int get_pointer(struct reader *r, const struct packed_member *m, void **ret_at)
{
    const struct packed_layout *layout = m->layout();
    const size_t count = fixed_count(m, layout);
    bool present;
    if (get_presence(r, m, &present) < 0)
        return -E_SYNTAX;
    if (!present)
        return 0;
    *ret_at = arena_zalloc(r->arena, count * layout->size);
    return *ret_at ? get_structs(r, layout, *ret_at, count) : -E_NOMEM;
}

static int get_elements(struct reader *r, const struct packed_member *m, size_t count,
                        const void **ret_at)
{
    const struct packed_layout *layout = m->layout();
    static const uint64_t zeroed[32]; /* most arrays are empty */
    if (!count && layout->size <= sizeof zeroed) {
        *ret_at = zeroed;
        return 0;
    }
    char *at = arena_zalloc(r->arena, (m->id_offset ? count : count + 1) * layout->size);
    int rc = at ? get_structs(r, layout, at, count) : -E_NOMEM;
    for (size_t i = 0; m->check_element && i < count && rc == 0; i++)
        rc = m->check_element(at + i * layout->size) ? 0 : -E_SYNTAX;
    *ret_at = at;
    return rc;
}

static int remember(struct reader *r, struct map *received, struct shared_key key,
                    struct shared_array array)
{
    struct shared_array *copy = arena_alloc(r->arena, sizeof *copy);
    if (!copy)
        return -E_NOMEM;
    *copy = array;
    return map_set(received, str_make(&key, sizeof key), copy, NULL);
}

static int get_array(struct reader *r, const struct packed_member *m, char *value,
                     struct map *received)
{
    struct shared_array array = {0};
    int rc = get_count(r, &array.count);
    if (rc < 0)
        return rc;
    if (array.count == ABSENT) {
        const struct shared_key key =
            m->id_offset ? shared_key_of(m, value) : (struct shared_key){0};
        const struct shared_array *first = map_get(received, str_make(&key, sizeof key));
        if (!first)
            return -E_SYNTAX;
        array = *first;
    } else {
        rc = get_elements(r, m, array.count, &array.at);
        if (rc == 0 && m->id_offset && array.count)
            rc = remember(r, received, shared_key_of(m, value), array);
    }
    if (rc == 0 && m->max && array.count > m->max)
        return -E_SYNTAX;
    *(const void **)(value + m->offset) = array.at;
    *(size_t *)(value + m->count_offset) = array.count;
    return rc;
}

static int get_member(struct reader *r, const struct packed_member *m, char *value,
                      struct map *received)
{
    void *at = value + m->offset;
    switch (m->kind) {
    case PACKED_NOTHING:
        break;
    case PACKED_NUMBER:
        return get_number(r, m, at);
    case PACKED_BOOL:
        return get_bools(r, at, m->size);
    case PACKED_TEXT:
        return get_text(r, m->optional, at);
    case PACKED_TEXTS:
        return get_texts(r, at);
    case PACKED_BYTES:
        return get_bytes(r, at);
    case PACKED_FD:
        return get_fd(r, m, at);
    case PACKED_STRUCT:
        return get_structs(r, m->layout(), at, fixed_count(m, m->layout()));
    case PACKED_POINTER:
        return get_pointer(r, m, at);
    case PACKED_ARRAY:
        return get_array(r, m, value, received);
    }
    return 0;
}

static int get_structs(struct reader *r, const struct packed_layout *layout, char *at, size_t count)
{
    struct map received = {0};
    int rc = 0;
    for (size_t i = 0; i < count && rc == 0; i++, at += layout->size)
        for (size_t k = 0; k < layout->count && rc == 0; k++) {
            const struct packed_member *m = &layout->members[k];
            rc = get_member(r, m, at, &received);
            if (rc == 0 && m->check && !m->check(at))
                rc = -E_SYNTAX;
        }
    map_done(&received, NULL);
    return rc;
}

int packed_get(const struct packed_layout *layout, struct str bytes, const struct packed_fds *fds,
               struct arena *a, void *ret_value, unsigned *ret_fds_used)
{
    struct reader r = {.left = bytes, .arena = a, .fds = fds};
    memset(ret_value, 0, layout->size);
    const int rc = get_structs(&r, layout, ret_value, 1);
    if (rc < 0)
        return rc;
    if (r.left.n)
        return -E_SYNTAX;
    if (r.fds_named > fds->count)
        return -E_LIMIT;
    *ret_fds_used = r.fds_named;
    return 0;
}
