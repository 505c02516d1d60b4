/*
 * DNS messages. See dns.h.
 *
 * Bounds: a compression pointer must lead to before the place where the name (or the last jump)
 * began, so every jump goes back and reading ends; names are at most 255 bytes.
 */
#include "lib/net/dns.h"

#include "lib/base/limits.h"
#include "lib/base/prng.h"
#include "lib/net/octets.h"

enum { HEADER = 12, FLAG_QR = 0x8000, FLAG_AA = 0x0400, FLAG_TC = 0x0200, FLAG_RD = 0x0100, FLAG_RA = 0x0080, FLAG_AD = 0x0020, FLAG_CD = 0x0010 };

/* Returns the length of the byte's text. */
static size_t put_label_byte(char *at, unsigned char c)
{
    if (c > ' ' && c < 127 && c != '.' && c != '\\') {
        at[0] = (char)(c >= 'A' && c <= 'Z' ? c + 32 : c);
        return 1;
    }
    at[0] = '\\';
    at[1] = (char)('0' + c / 100);
    at[2] = (char)('0' + c / 10 % 10);
    at[3] = (char)('0' + c % 10);
    return 4;
}

/* Returns the name's size without compression. */
static int name_read(struct str m, size_t *at, char ret_name[DNS_NAME_TEXT])
{
    _Static_assert(DNS_NAME_TEXT > 4 * DNS_NAME_BYTES, "each byte may be escaped");
    size_t pos = *at, bound = *at, end = 0, n = 0, size = 0;
    char name[DNS_NAME_TEXT];

    for (;;) {
        if (pos >= m.n)
            return -E_SYNTAX;
        unsigned len = (unsigned char)m.p[pos];
        if (len >= 0xc0) {
            if (pos + 2 > m.n)
                return -E_SYNTAX;
            size_t to = octets_get16(m.p + pos) & 0x3fff;
            if (to >= bound)
                return -E_SYNTAX;
            if (!end)
                end = pos + 2;
            pos = bound = to;
            continue;
        }
        size += 1 + len;
        if (len > 63 || pos + 1 + len > m.n || size > DNS_NAME_BYTES)
            return -E_SYNTAX;
        pos++;
        if (len == 0)
            break;
        if (n)
            name[n++] = '.';
        for (unsigned i = 0; i < len; i++)
            n += put_label_byte(name + n, (unsigned char)m.p[pos + i]);
        pos += len;
    }
    name[n] = 0;
    memcpy(ret_name, name, n + 1);
    *at = end ? end : pos;
    return (int)size;
}

int dns_name_read(struct str m, size_t *at, char ret_name[DNS_NAME_TEXT])
{
    const int rc = name_read(m, at, ret_name);
    return rc < 0 ? rc : 0;
}

/* Skips one resource record behind its name; its parts, when wanted. */
struct record_view {
    uint16_t type, class;
    uint32_t ttl;
    struct str data;
};

static int record_read(struct str m, size_t *at, struct record_view *ret)
{
    char name[DNS_NAME_TEXT];
    int rc = dns_name_read(m, at, name);
    if (rc < 0)
        return rc;
    if (*at + 10 > m.n)
        return -E_SYNTAX;
    const char *p = m.p + *at;
    size_t size = octets_get16(p + 8);
    if (*at + 10 + size > m.n)
        return -E_SYNTAX;
    *ret = (struct record_view){octets_get16(p), octets_get16(p + 2), octets_get32(p + 4), str_make(p + 10, size)};
    *at += 10 + size;
    return 0;
}

int dns_name_skip(struct str m, size_t *at)
{
    for (size_t pos = *at; pos < m.n;) {
        unsigned len = (unsigned char)m.p[pos];
        if (len == 0 || len >= 0xc0) {
            *at = pos + (len ? 2 : 1);
            return *at <= m.n ? 0 : -E_SYNTAX;
        }
        if (len > 63)
            return -E_SYNTAX;
        pos += 1 + len;
    }
    return -E_SYNTAX;
}

int dns_reader_open(struct str m, struct dns_reader *ret_reader)
{
    if (m.n < HEADER)
        return -E_SYNTAX;
    *ret_reader = (struct dns_reader){m, HEADER, octets_get16(m.p), octets_get16(m.p + 2), octets_get16(m.p + 4), octets_get16(m.p + 6), octets_get16(m.p + 8),
                                      octets_get16(m.p + 10)};
    return 0;
}

int dns_reader_next(struct dns_reader *r, struct dns_entry *e)
{
    unsigned *left = r->questions ? &r->questions : r->answers ? &r->answers : r->authority ? &r->authority : &r->additional;
    size_t fixed = r->questions ? 4 : 10, name_at = r->at;
    if (!*left)
        return 0;
    if (dns_name_skip(r->message, &r->at) < 0 || r->at + fixed > r->message.n)
        return -E_SYNTAX;
    if (dns_name_read(r->message, &name_at, e->name) < 0)
        e->name[0] = 0;
    const char *p = r->message.p + r->at;
    e->type = octets_get16(p);
    e->class = octets_get16(p + 2);
    size_t size = fixed == 10 ? octets_get16(p + 8) : 0;
    r->at += fixed;
    if (r->at + size > r->message.n)
        return -E_SYNTAX;
    e->ttl_s = fixed == 10 ? octets_get32(p + 4) : 0;
    e->data = str_make(r->message.p + r->at, size);
    e->data_at = r->at;
    r->at += size;
    --*left;
    return 1;
}

/* RFC 6891, 6.1. Options are ignored, but in version 0 they must be whole. */
static int take_opt(struct dns_query *q, const struct record_view *r, bool misplaced)
{
    size_t at = 0;
    const bool second = q->edns;
    q->edns = true;
    q->edns_version = (uint8_t)(r->ttl >> 16);
    q->dnssec_ok = r->ttl & 0x8000;
    q->udp_size = r->class > DNS_UDP_PLAIN ? r->class : DNS_UDP_PLAIN;
    if (q->udp_size > LIMIT_DNS_MESSAGE)
        q->udp_size = LIMIT_DNS_MESSAGE;
    while (at + 4 <= r->data.n)
        at += 4 + (size_t)octets_get16(r->data.p + at + 2);
    return second || misplaced || (!q->edns_version && at != r->data.n) ? -E_SYNTAX : 0;
}

int dns_query_parse(struct str m, struct dns_query *ret_query)
{
    struct dns_query *q = ret_query;
    *q = (struct dns_query){.udp_size = DNS_UDP_PLAIN};
    if (m.n >= 2)
        q->id = octets_get16(m.p);
    if (m.n < HEADER)
        return -E_SYNTAX;
    unsigned flags = octets_get16(m.p + 2);
    if (flags & FLAG_QR)
        return -E_BAD_REQUEST;
    q->opcode = flags >> 11 & 15;
    q->recursion_desired = flags & FLAG_RD;
    q->authentic_data = flags & FLAG_AD;
    q->checking_disabled = flags & FLAG_CD;
    size_t extra = (size_t)octets_get16(m.p + 6) + octets_get16(m.p + 8) + octets_get16(m.p + 10), at = HEADER;
    if (octets_get16(m.p + 4) != 1 || extra > 16)
        return -E_SYNTAX;
    const int size = name_read(m, &at, q->name);
    if (size < 0 || at + 4 > m.n)
        return -E_SYNTAX;
    if (at - HEADER != (size_t)size) /* it points into the header */
        return -E_SYNTAX;
    q->type = octets_get16(m.p + at);
    q->class = octets_get16(m.p + at + 2);
    at += 4;
    q->question = str_make(m.p + HEADER, at - HEADER);
    for (; extra; extra--) {
        struct record_view r;
        const size_t owner = at;
        if (record_read(m, &at, &r) < 0)
            return -E_SYNTAX;
        if (r.type == DNS_OPT && take_opt(q, &r, m.p[owner] || extra > octets_get16(m.p + 10)) < 0)
            return -E_SYNTAX;
    }
    return 0;
}

/* ---- writing ---- */

/* Removes one byte's text from the label. -1: a malformed escape. */
static int take_label_byte(struct str *label)
{
    const size_t n = label->p[0] == '\\' ? 4 : 1;
    uint64_t value = (unsigned char)label->p[0];
    if (n > label->n || (n > 1 && str_to_u64(str_make(label->p + 1, 3), &value) < 0) || value > UINT8_MAX)
        return -1;
    *label = str_make(label->p + n, label->n - n);
    return (int)value;
}

static void put_name(struct buf *b, const char *name)
{
    struct str rest = str_of(name), label;
    while (rest.n && str_split(&rest, '.', &label)) {
        char bytes[63];
        size_t n = 0;
        for (int c; label.n && n < sizeof bytes && (c = take_label_byte(&label)) >= 0;)
            bytes[n++] = (char)c;
        if (n == 0 || label.n) {
            b->failed = true;
            return;
        }
        buf_putc(b, (char)n);
        buf_append(b, bytes, n);
    }
    buf_putc(b, 0);
}

static void put_data(struct buf *b, const struct dns_record *r)
{
    if (r->raw.p) {
        buf_append_str(b, r->raw);
        return;
    }
    switch (r->type) {
    case DNS_A: buf_append(b, r->addr.ip, 4); break;
    case DNS_AAAA: buf_append(b, r->addr.ip, 16); break;
    case DNS_SRV:
        octets_put16(b, r->priority);
        octets_put16(b, r->weight);
        octets_put16(b, r->port);
        put_name(b, r->target);
        break;
    case DNS_TXT:
        buf_putc(b, (char)strlen(r->text));
        buf_puts(b, r->text);
        break;
    case DNS_SOA:
        put_name(b, r->target);
        put_name(b, r->mail);
        octets_put32(b, r->serial);
        octets_put32(b, 7200);
        octets_put32(b, 1800);
        octets_put32(b, 86400);
        octets_put32(b, r->minimum_s);
        break;
    default: put_name(b, r->target); break;
    }
}

/* Appends a record, or nothing when it does not fit. */
static bool put_record(struct buf *b, size_t start, size_t max, const struct dns_record *r)
{
    size_t before = buf_len(b);
    if (r->owner)
        put_name(b, r->owner);
    else
        octets_put16(b, 0xc000 | HEADER);
    octets_put16(b, r->type);
    octets_put16(b, r->unique ? 0x8001 : 1);
    octets_put32(b, r->ttl_s);
    size_t size_at = buf_len(b);
    octets_put16(b, 0);
    put_data(b, r);
    if (b->failed || buf_len(b) - start > max) {
        buf_truncate(b, before);
        return false;
    }
    size_t size = buf_len(b) - size_at - 2;
    char *p = b->data + b->head + size_at;
    p[0] = (char)(size >> 8);
    p[1] = (char)size;
    return true;
}

static void set16(struct buf *b, size_t at, unsigned v)
{
    b->data[b->head + at] = (char)(v >> 8);
    b->data[b->head + at + 1] = (char)v;
}

void dns_answer_write(struct buf *b, const struct dns_query *q, const struct dns_answer *a,
                      size_t max_bytes)
{
    size_t start = buf_len(b), opt = q->edns ? 11 : 0, room = max_bytes - opt;
    unsigned flags = FLAG_QR | (unsigned)q->opcode << 11 | ((unsigned)a->rcode & 15);
    unsigned answers = 0, authority = 0, additional = 0;

    if (q->recursion_desired)
        flags |= FLAG_RD;
    if (q->checking_disabled)
        flags |= FLAG_CD;
    if (a->authoritative)
        flags |= FLAG_AA;
    if (a->recursion_available)
        flags |= FLAG_RA;
    if (a->truncated)
        flags |= FLAG_TC;
    octets_put16(b, q->id);
    octets_put16(b, 0);
    octets_put16(b, q->question.n ? 1 : 0);
    octets_put16(b, 0);
    octets_put32(b, 0);
    buf_append_str(b, q->question);
    while (answers < a->record_count && put_record(b, start, room, &a->records[answers]))
        answers++;
    if (answers < a->record_count)
        flags |= FLAG_TC;
    if (!(flags & FLAG_TC) && a->authority && put_record(b, start, room, a->authority))
        authority = 1;
    while (!(flags & FLAG_TC) && additional < a->additional_count &&
           put_record(b, start, room, &a->additional[additional]))
        additional++;
    if (b->failed)
        return;
    if (q->edns) {
        buf_putc(b, 0);
        octets_put16(b, DNS_OPT);
        octets_put16(b, 1232);
        octets_put32(b, (uint32_t)a->rcode >> 4 << 24 | (q->dnssec_ok ? 0x8000 : 0));
        octets_put16(b, 0);
    }
    if (b->failed)
        return;
    set16(b, start + 2, flags);
    set16(b, start + 6, answers);
    set16(b, start + 8, authority);
    set16(b, start + 10, additional + (q->edns ? 1 : 0));
}

void dns_header_write(struct buf *b, uint16_t id, unsigned flags, const unsigned counts[4])
{
    octets_put16(b, id);
    octets_put16(b, flags);
    for (int i = 0; i < 4; i++)
        octets_put16(b, counts[i]);
}

void dns_question_write(struct buf *b, const char *name, uint16_t type, uint16_t class)
{
    put_name(b, name);
    octets_put16(b, type);
    octets_put16(b, class);
}

void dns_record_write(struct buf *b, const struct dns_record *r)
{
    put_record(b, 0, SIZE_MAX, r);
}

/* ---- as a resolver ---- */

int dns_query_write(struct buf *b, uint16_t id, const char *name, uint16_t type)
{
    static const unsigned counts[4] = {1, 0, 0, 1};
    if (strlen(name) > 253)
        return -E_TOO_LARGE;
    dns_header_write(b, id, FLAG_RD, counts);
    dns_question_write(b, name, type, 1);
    buf_putc(b, 0);
    octets_put16(b, DNS_OPT);
    octets_put16(b, 1232);
    octets_put32(b, 0);
    octets_put16(b, 0);
    return b->failed ? -E_SYNTAX : 0;
}

/* Length of the only question, or 0. */
static size_t question_size(struct str m)
{
    char name[DNS_NAME_TEXT];
    size_t at = HEADER;
    if (m.n < HEADER || octets_get16(m.p + 4) != 1 || dns_name_read(m, &at, name) < 0 || at + 4 > m.n)
        return 0;
    return at + 4 - HEADER;
}

bool dns_answers(struct str answer, struct str query)
{
    size_t n = question_size(query);
    return n && question_size(answer) == n && octets_get16(answer.p) == octets_get16(query.p) &&
           (octets_get16(answer.p + 2) & FLAG_QR) && (octets_get16(answer.p + 2) >> 11 & 15) == 0 &&
           memcmp(answer.p + HEADER, query.p + HEADER, n) == 0;
}

int dns_summary(struct str m, struct dns_summary *ret_summary)
{
    size_t n = question_size(m), at = HEADER + n;
    struct dns_summary s = {.ttl_s = 86400};
    if (!n)
        return -E_SYNTAX;
    s.rcode = octets_get16(m.p + 2) & 15;
    s.truncated = octets_get16(m.p + 2) & FLAG_TC;
    s.answers = octets_get16(m.p + 6);
    size_t records = s.answers + octets_get16(m.p + 8) + octets_get16(m.p + 10);
    for (size_t i = 0; i < records; i++) {
        struct record_view r;
        if (record_read(m, &at, &r) < 0)
            return -E_SYNTAX;
        if (r.type != DNS_OPT && r.ttl < s.ttl_s)
            s.ttl_s = r.ttl;
    }
    *ret_summary = s;
    return 0;
}

/* Swaps e with one of the run of `count` equal records before it, which lie one record's size apart. */
static void swap_back(char *message, const struct dns_entry *e, size_t size, uint64_t back)
{
    char *here = message + e->data_at, *there = here - back * size;
    for (size_t i = 0; i < e->data.n; i++) {
        char c = here[i];
        here[i] = there[i];
        there[i] = c;
    }
}

/* Whether a compression pointer leads the name at pos into [from, to), or nowhere. */
static bool points_into(struct str m, size_t pos, size_t from, size_t to)
{
    for (size_t start = pos, bound = pos; pos + 2 <= m.n;) {
        const unsigned len = (unsigned char)m.p[pos];
        const size_t end = pos + (len >= 0xc0 ? 2 : 1 + len);
        if (bound < start && end > from && pos < to)
            return true;
        if (!len)
            return false;
        pos = len >= 0xc0 ? octets_get16(m.p + pos) & 0x3fffu : end;
        if (len >= 0xc0 && pos >= bound)
            return true;
        if (len >= 0xc0)
            bound = pos;
    }
    return true;
}

/* A pointer may lead anywhere, so moving addresses could change a record's name. */
static bool names_use_addresses(struct dns_reader r)
{
    struct dns_entry e;
    size_t from = SIZE_MAX, to = 0;
    for (struct dns_reader a = r; (a.questions || a.answers) && dns_reader_next(&a, &e) > 0;)
        if (e.data.n && (e.type == DNS_A || e.type == DNS_AAAA)) {
            from = to ? from : e.data_at;
            to = a.at;
        }
    for (size_t at = r.at; dns_reader_next(&r, &e) > 0; at = r.at)
        if (points_into(r.message, at, from, to))
            return true;
    return false;
}

void dns_shuffle(char *message, size_t n, uint64_t seed)
{
    struct dns_reader r;
    struct dns_entry e;
    struct prng random;
    char name[DNS_NAME_TEXT] = "";
    uint16_t type = 0;
    size_t last = 0, size = 0;
    uint64_t run = 0;
    if (dns_reader_open(str_make(message, n), &r) < 0 || r.answers < 2 || names_use_addresses(r))
        return;
    prng_init(&random, seed);
    while ((r.questions || r.answers) && dns_reader_next(&r, &e) > 0) {
        bool addr = !r.questions && (e.type == DNS_A || e.type == DNS_AAAA) && e.data.n == (e.type == DNS_A ? 4 : 16);
        bool goes_on = addr && run && e.type == type && cstr_eq(e.name, name) && (run == 1 || e.data_at - last == size);
        if (goes_on) {
            size = e.data_at - last;
            swap_back(message, &e, size, prng_below(&random, run + 1));
        } else if (addr) {
            memcpy(name, e.name, sizeof name);
            type = e.type;
        }
        run = goes_on ? run + 1 : addr;
        last = e.data_at;
    }
}
