/* See runtime_samples.h. */
#include "tests/unit/drivers/runtime_samples.h"

#include <sys/mman.h>
#include <sys/stat.h>

#include "lib/base/field.h"
#include "lib/ipc/runtime_channel.h"

enum { SAMPLE_FD = 1000 };

struct samples samples;

/* clang-format off */
#define NAME(name, ...) [RUNTIME_MSG_##name] = #name,
const char *const message_names[RUNTIME_MSG__COUNT] = {RUNTIME_CALLS(NAME) RUNTIME_REPLIES(NAME)};
/* clang-format on */

void *sample_allocate(size_t size)
{
    void *p = arena_zalloc(&samples.arena, size + 1);
    assert_non_null(p);
    return p;
}

static const char *new_text(void)
{
    return arena_printf(&samples.arena, "text %u", samples.serial++);
}

static void fill_number(const struct packed_member *m, unsigned char *at, enum variant v)
{
    if (m->max) {
        put_le(at, v == FIRST ? m->max : m->max - 1, (int)m->size);
        return;
    }
    for (size_t i = 0; i < m->size; i++) /* positive, and below INT64_MAX / 2 */
        at[i] = (unsigned char)(1 + samples.serial++ % 29 + 29 * v);
}

void sample_fill_member(const struct packed_member *m, char *value, enum variant v)
{
    void *at = value + m->offset;
    const struct packed_layout *of = m->layout ? m->layout() : NULL;
    size_t count = m->count ? m->count : 1;
    switch (m->kind) {
    case PACKED_NOTHING:
        break;
    case PACKED_NUMBER:
        fill_number(m, at, v);
        break;
    case PACKED_BOOL:
        memset(at, v == SECOND, m->size);
        break;
    case PACKED_TEXT:
        *(const char **)at = new_text();
        break;
    case PACKED_TEXTS: {
        const char **texts = sample_allocate(3 * sizeof *texts);
        for (int i = 0; i < 2 && v == SECOND; i++)
            texts[i] = new_text();
        *(const char ***)at = texts;
        break;
    }
    case PACKED_BYTES: { /* a field, so with NULs, and valid as disk_space_request.grants */
        unsigned char *field = sample_allocate(FIELD_HEAD + 1);
        memcpy(field, (unsigned char[]){1, 1, 0, 0, 0, (unsigned char)samples.serial++},
               FIELD_HEAD + 1);
        *(struct str *)at = str_make(field, v == FIRST ? 0 : FIELD_HEAD + 1);
        break;
    }
    case PACKED_FD:
        if (m->optional && v == FIRST)
            *(int *)at = -1;
        else
            *(int *)at = samples.real_descriptors ? memfd_create("sample", 0)
                                                  : SAMPLE_FD + (int)samples.serial++;
        break;
    case PACKED_STRUCT:
        sample_fill(of, at, m->size / of->size, v);
        break;
    case PACKED_ARRAY:
        count = v == FIRST ? 0 : 3;
        *(size_t *)(value + m->count_offset) = count;
        __attribute__((fallthrough));
    case PACKED_POINTER:
        *(void **)at = sample_allocate(count * of->size);
        sample_fill(of, *(char **)at, count, v);
        break;
    }
}

bool layout_is(const struct packed_layout *layout, const char *name)
{
    return cstr_eq(layout->name, name);
}

void sample_make_valid(const struct packed_layout *layout, void *value)
{
    if (layout_is(layout, "net_addr")) {
        struct net_addr *a = value;
        a->family = a->family < 30 ? 4 : 6;
    } else if (layout_is(layout, "net_prefix")) {
        struct net_prefix *p = value;
        p->bits = (p->bits & 0xff) < 30 ? 24 : 32;
    } else if (layout_is(layout, "runtime_result")) {
        struct runtime_result *r = value;
        r->rc = (r->rc & 0xff) < 30 ? 0 : -E_BUSY;
    } else if (layout_is(layout, "runtime_pod")) {
        struct runtime_pod *p = value;
        memset(p->addrs + p->addr_count, 0, (RUNTIME_MAX_ADDRS - p->addr_count) * sizeof *p->addrs);
    } else if (layout_is(layout, "disk_space_request")) {
        struct disk_space_request *request = value;
        request->grants_unknown &= !request->grants.n;
    } else if (layout_is(layout, "rules_service")) {
        struct rules_service *s = value;
        s->protocol = (s->protocol & 0xff) < 30 ? RULES_TCP : RULES_SCTP;
        for (int i = 0; i < RULES_LISTS; i++) /* none is shared */
            s->list_ids[i] = s->list_ids[i] << 24 | samples.serial++;
    } else if (layout_is(layout, "rules_table")) {
        struct rules_table *t = value;
        t->partial |= t->former_count > 0;
        t->scheduler[sizeof t->scheduler - 1] = 0;
    } else if (layout_is(layout, "policy_table")) {
        struct policy_table *t = value;
        t->partial |= t->former_count > 0;
    }
}

void sample_fill(const struct packed_layout *layout, char *value, size_t count, enum variant v)
{
    for (size_t i = 0; i < count; i++, value += layout->size) {
        for (size_t k = 0; k < layout->count; k++)
            sample_fill_member(&layout->members[k], value, v);
        sample_make_valid(layout, value);
        if (count == 2 && (layout_is(layout, "net_addr") || layout_is(layout, "net_prefix")))
            ((struct net_addr *)value)->family = i ? 6 : 4;
    }
}

/* ---- comparison ---- */

static bool same_texts(const char *const *a, const char *const *b)
{
    while (*a && *b && cstr_eq(*a, *b))
        a++, b++;
    return !*a && !*b;
}

static bool same_fd(int a, int b)
{
    struct stat of_a, of_b;
    if (!samples.real_descriptors || a < 0 || b < 0)
        return a == b;
    return fstat(a, &of_a) == 0 && fstat(b, &of_b) == 0 && of_a.st_ino == of_b.st_ino;
}

bool sample_same_member(const struct packed_member *m, const char *in_a, const char *in_b)
{
    const void *a = in_a + m->offset, *b = in_b + m->offset;
    size_t count = m->count ? m->count : 1;
    switch (m->kind) {
    case PACKED_TEXT:
        return cstr_eq(*(char *const *)a, *(char *const *)b);
    case PACKED_TEXTS:
        return same_texts(*(const char **const *)a, *(const char **const *)b);
    case PACKED_BYTES:
        return str_eq(*(const struct str *)a, *(const struct str *)b);
    case PACKED_FD:
        return same_fd(*(const int *)a, *(const int *)b);
    case PACKED_STRUCT:
        return sample_same(m->layout(), a, b, m->size / m->layout()->size);
    case PACKED_ARRAY:
        count = *(const size_t *)(in_a + m->count_offset);
        if (count != *(const size_t *)(in_b + m->count_offset))
            return false;
        __attribute__((fallthrough));
    case PACKED_POINTER:
        return sample_same(m->layout(), *(char *const *)a, *(char *const *)b, count);
    default:
        return memcmp(a, b, m->size) == 0;
    }
}

bool sample_same(const struct packed_layout *layout, const char *a, const char *b, size_t count)
{
    for (size_t i = 0; i < count; i++, a += layout->size, b += layout->size)
        for (size_t k = 0; k < layout->count; k++)
            if (!sample_same_member(&layout->members[k], a, b))
                return false;
    return true;
}

/* ---- the encoding ---- */

struct packed_fds sample_put(const struct packed_layout *layout, const void *value)
{
    struct packed_fds fds = {0};
    buf_clear(&samples.body);
    packed_put(layout, value, &samples.body, &fds);
    assert_false(samples.body.failed);
    return fds;
}

int sample_get(const struct packed_layout *layout, struct str bytes, const struct packed_fds *fds,
               void *ret_value)
{
    unsigned used;
    return packed_get(layout, arena_str(&samples.arena, bytes), fds, &samples.arena, ret_value,
                      &used);
}

int samples_init(void **state)
{
    (void)state;
    arena_init(&samples.arena, 256 * 1024 * 1024);
    buf_init(&samples.body, RUNTIME_BODY_MAX);
    return 0;
}

int samples_done(void **state)
{
    (void)state;
    buf_done(&samples.body);
    arena_done(&samples.arena);
    return 0;
}
