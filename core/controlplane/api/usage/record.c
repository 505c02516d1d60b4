/* See record.h. */
#include "controlplane/api/usage/record.h"

#include <stdlib.h>

#include "controlplane/store/crc32c.h"
#include "lib/codec/little_endian.h"
#include "lib/codec/protowire.h"

#define MAGIC     "KUH1"
#define VALUE_MAX 1e60 /* sums stay finite */

enum {
    AT_SIZE = 4,
    AT_MINUTE = 8,
    AT_SEQUENCE = 12,
    AT_MINUTES = 16,
    AT_SAMPLED = 17,
    AT_ROWS_CRC = 18,
    AT_HEAD_CRC = 22,
    ROW_MAX_BYTES = 1 + USAGE_KEY_MAX + USAGE_VALUES * PROTOWIRE_VARINT_MAX,
    ROWS_MAX_BYTES = 2 * (USAGE_RECORD_ROWS + 1) * ROW_MAX_BYTES,
};
_Static_assert(USAGE_RECORD_HEAD_BYTES + ROWS_MAX_BYTES <= USAGE_RECORD_MAX_BYTES, "rows fit");

union value {
    double number;
    uint64_t bits;
};

static void write_row(struct buf *out, const struct usage_row *row)
{
    buf_putc(out, (char)row->key.n);
    buf_append_str(out, row->key);
    for (size_t i = 0; i < USAGE_VALUES; i++) {
        const union value v = {row->of[i] > VALUE_MAX ? VALUE_MAX
                               : row->of[i] > 0       ? row->of[i]
                                                      : 0};
        protowire_put_varint(out, __builtin_bswap64(v.bits));
    }
}

static int by_cost_descending(const void *a, const void *b)
{
    const struct usage_row *x = *(struct usage_row *const *)a, *y = *(struct usage_row *const *)b;
    const double more = y->of[USAGE_VALUES - 1] - x->of[USAGE_VALUES - 1];
    return more > 0 ? 1 : more < 0 ? -1 : str_cmp(x->key, y->key);
}

static size_t write_scope(struct buf *out, const struct usage_table *t, enum usage_scope scope,
                          const struct usage_row **sorted)
{
    struct usage_row other = {.key = usage_key_other(scope)};
    size_t count = 0, excess = 0;
    for (const struct usage_row *row = t->first; row; row = row->next)
        if (row->key.p[0] == (char)scope)
            sorted[count++] = row;
    qsort(sorted, count, sizeof(struct usage_row *), by_cost_descending);
    for (size_t i = 0; i < count; i++) {
        if (i - excess < USAGE_RECORD_ROWS && !str_eq(sorted[i]->key, other.key)) {
            write_row(out, sorted[i]);
        } else {
            usage_values_add(other.of, sorted[i]->of, USAGE_VALUES);
            excess++;
        }
    }
    if (excess)
        write_row(out, &other);
    return excess;
}

size_t usage_rows_write(struct buf *out, const struct usage_table *t)
{
    const struct usage_row **sorted = mem_alloc((t->index.count + 1) * sizeof(struct usage_row *));
    size_t excess = 0;
    out->failed |= !sorted || t->arena.failed;
    if (sorted) {
        excess += write_scope(out, t, USAGE_NODE, sorted);
        excess += write_scope(out, t, USAGE_NAMESPACE, sorted);
    }
    mem_free(sorted);
    return excess;
}

static struct str after(struct str s, size_t n)
{
    return str_make(s.p + n, s.n - n);
}

bool usage_rows_next(struct str *rest, struct usage_row *ret_row)
{
    const size_t key_bytes = rest->n ? (uint8_t)rest->p[0] : 0;
    if (!key_bytes || key_bytes >= rest->n)
        return false;
    struct usage_row row = {.key = str_make(rest->p + 1, key_bytes)};
    struct str values = after(*rest, 1 + key_bytes);
    for (size_t i = 0; i < USAGE_VALUES; i++) {
        uint64_t bits;
        if (!protowire_take_varint(&values, &bits))
            return false;
        row.of[i] = (union value){.bits = __builtin_bswap64(bits)}.number;
        if (!(row.of[i] >= 0 && row.of[i] <= VALUE_MAX))
            return false;
    }
    *rest = values;
    *ret_row = row;
    return true;
}

void usage_record_write(struct buf *out, const struct usage_record *r)
{
    uint8_t head[USAGE_RECORD_HEAD_BYTES] = MAGIC;
    le_put(head + AT_SIZE, 4, r->rows.n);
    le_put(head + AT_MINUTE, 4, r->minute);
    le_put(head + AT_SEQUENCE, 4, r->sequence);
    head[AT_MINUTES] = r->minutes;
    head[AT_SAMPLED] = r->sampled;
    le_put(head + AT_ROWS_CRC, 4, crc32c(0, r->rows.p, r->rows.n));
    le_put(head + AT_HEAD_CRC, 4, crc32c(0, head, AT_HEAD_CRC));
    buf_append(out, head, sizeof head);
    buf_append_str(out, r->rows);
}

bool usage_record_head(struct str bytes, struct usage_record *ret_record)
{
    const uint8_t *head = (const uint8_t *)bytes.p;
    if (bytes.n < USAGE_RECORD_HEAD_BYTES || !str_starts(bytes, STR(MAGIC)) ||
        le_get(head + AT_HEAD_CRC, 4) != crc32c(0, head, AT_HEAD_CRC))
        return false;
    const struct usage_record r = {
        .minute = (uint32_t)le_get(head + AT_MINUTE, 4),
        .sequence = (uint32_t)le_get(head + AT_SEQUENCE, 4),
        .minutes = head[AT_MINUTES],
        .sampled = head[AT_SAMPLED],
        .rows = str_make(head + USAGE_RECORD_HEAD_BYTES, le_get(head + AT_SIZE, 4))};
    if ((r.minutes != 1 && r.minutes != 60) || r.minute % r.minutes || r.sampled > r.minutes ||
        r.rows.n > ROWS_MAX_BYTES)
        return false;
    *ret_record = r;
    return true;
}

bool usage_record_next(struct str *rest, bool *damaged, struct usage_record *ret_record)
{
    struct usage_record r;
    for (; rest->n; *rest = after(*rest, 1)) {
        if (usage_record_head(*rest, &r) && r.rows.n <= rest->n - USAGE_RECORD_HEAD_BYTES &&
            le_get((const uint8_t *)rest->p + AT_ROWS_CRC, 4) == crc32c(0, r.rows.p, r.rows.n)) {
            *rest = after(*rest, USAGE_RECORD_HEAD_BYTES + r.rows.n);
            *ret_record = r;
            return true;
        }
        *damaged = true;
    }
    return false;
}
