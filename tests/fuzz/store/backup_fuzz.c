/*
 * A backup that an enemy wrote. The first byte chooses: 0 the raw bytes of a file; 1 sections whose
 * numbers and checksums are made good, each u8 kind (bit 7: optional), u16 size, payload. Reading it
 * may fail, within bounds; what is taken has keys in order.
 */
#include <stdlib.h>
#include <string.h>

#include "controlplane/store/backup/backup_int.h"
#include "controlplane/store/crc32c.h"
#include "controlplane/store/disk/format.h"

struct input {
    const char *p;
    size_t n;
    uint64_t values;
};

static int input_read(void *ctx, uint64_t at, void *p, size_t n, size_t *ret_n)
{
    struct input *in = ctx;
    size_t left = at < in->n ? in->n - (size_t)at : 0;
    *ret_n = left < n ? left : n;
    if (*ret_n)
        memcpy(p, in->p + at, *ret_n);
    return 0;
}

static int input_value(void *ctx, struct store_value *v, struct err *err)
{
    struct input *in = ctx;
    (void)err;
    if (!v->key_size || v->mod_revision < 1)
        abort();
    in->values++;
    return 0;
}

static void section_put(struct buf *b, uint32_t kind, uint64_t number, struct str payload)
{
    char head[BACKUP_SECTION_HEAD], crc[4];
    size_t from = buf_len(b);
    put_u32(head, kind);
    put_u32(head + 4, (uint32_t)payload.n);
    put_u64(head + 8, number);
    buf_append(b, head, sizeof head);
    buf_append_str(b, payload);
    put_u32(crc, crc32c(0, buf_str(b).p + from, buf_len(b) - from));
    buf_append(b, crc, 4);
}

static void make_good(struct buf *b, const uint8_t *p, size_t n)
{
    char preamble[BACKUP_PREAMBLE];
    uint64_t number = 0;
    memcpy(preamble, backup_magic, 8);
    put_u32(preamble + 8, BACKUP_VERSION);
    put_u32(preamble + 12, 1);
    buf_append(b, preamble, sizeof preamble);
    while (n >= 3) {
        uint32_t kind = (uint32_t)(p[0] & 0x7f) | (uint32_t)(p[0] & 0x80) << 24;
        size_t size = get_u16(p + 1);
        p += 3;
        n -= 3;
        if (size > n)
            size = n;
        section_put(b, kind, number++, str_make(p, size));
        p += size;
        n -= size;
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct buf made CLEANUP_BUF;
    struct err err = {0};
    struct backup_info info;
    buf_init(&made, 1 << 20);
    if (!size)
        return 0;
    struct input in = {(const char *)data + 1, size - 1, 0};
    if (data[0] & 1) {
        make_good(&made, data + 1, size - 1);
        in.p = buf_str(&made).p;
        in.n = buf_len(&made);
    }
    struct backup_source source = {input_read, &in, "fuzz"};
    struct backup_visitor v = {.value = input_value, .ctx = &in};
    int rc = backup_read(&source, STR(""), &v, &info, &err);
    if (rc == 0 && (info.values != in.values || info.bytes != in.n))
        abort();
    if (rc < 0 && !err.text[0])
        abort();
    return 0;
}
