/* See proto.h. */
#include "node/kubelet/plugins/proto.h"

bool proto_well_formed(struct str message)
{
    struct protowire_field f;
    int rc = 1;
    while (rc > 0)
        rc = protowire_next(&message, &f);
    return rc == 0;
}

bool proto_next(struct str *rest, uint32_t number, struct str *ret_bytes)
{
    struct protowire_field f;
    while (protowire_next(rest, &f) > 0)
        if (f.number == number && f.wire == PROTOWIRE_BYTES) {
            *ret_bytes = f.bytes;
            return true;
        }
    return false;
}

bool proto_has(struct str message, uint32_t number)
{
    struct str bytes;
    return proto_next(&message, number, &bytes);
}

struct str proto_bytes(struct str message, uint32_t number)
{
    struct str last = STR("");
    while (proto_next(&message, number, &last))
        continue;
    return last;
}

uint64_t proto_u64(struct str message, uint32_t number)
{
    struct protowire_field f;
    uint64_t last = 0;
    while (protowire_next(&message, &f) > 0)
        if (f.number == number && f.wire == PROTOWIRE_VARINT)
            last = f.value;
    return last;
}

struct json *proto_strings(struct arena *a, struct str message, uint32_t number)
{
    struct json *all = json_new(a, JSON_ARRAY);
    for (struct str one; proto_next(&message, number, &one);)
        json_append(a, all, json_new_str(a, one));
    return all;
}

void proto_put_text(struct buf *out, uint32_t number, const char *text)
{
    protowire_put_bytes(out, number, str_of(text));
}

void proto_put_strings(struct buf *out, uint32_t number, const struct json *array)
{
    for (const struct json *j = json_first(array); j; j = j->next)
        protowire_put_bytes_always(out, number, json_str(j));
}

void proto_put_map(struct buf *out, uint32_t number, const struct json *object)
{
    for (const struct json *j = json_first(object); j; j = j->next) {
        size_t from = buf_len(out);
        protowire_put_bytes(out, 1, j->key);
        protowire_put_bytes(out, 2, json_str(j));
        proto_wrap(out, number, from);
    }
}

void proto_wrap(struct buf *out, uint32_t number, size_t from)
{
    char head[2 * PROTOWIRE_VARINT_MAX];
    size_t size = buf_len(out) - from;
    size_t n = protowire_varint((uint64_t)number << 3 | PROTOWIRE_BYTES, head);
    n += protowire_varint(size, head + n);
    buf_append(out, head, n);
    if (out->failed)
        return;
    char *at = out->data + out->head + from;
    memmove(at + n, at, size);
    memcpy(at, head, n);
}
