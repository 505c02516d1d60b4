/* See message.h. */
#include "node/dns/message.h"

#include "lib/net/octets.h"

enum {
    FLAGS_AT = 2,
    COUNTS_AT = 6, /* of responses, authority, additional */
    FIXED = 10,    /* of a record, behind its name: type, class, TTL, length */
    TTL_AT = 4,
    OPT_BYTES = 1 + FIXED,
    SOA_NUMBERS = 20,
    UNSAID_NEGATIVE_S = 5, /* home routers send no SOA, and every search asks them */
    TYPE_MX = 15,
    TYPE_RRSIG = 46,
    ARENA_BYTES = 8 * 1024 * 1024,
};
enum { RECURSION_DESIRED = 0x100, AUTHENTIC = 0x20, CHECKING_DISABLED = 0x10 };

/* From record to record, without reading their names. */
struct walk {
    struct str message;
    size_t fixed, end; /* of the present one */
    unsigned left;
};

static struct walk walk_begin(struct str m)
{
    struct walk w = {.message = m, .end = MESSAGE_HEADER};
    if (m.n < MESSAGE_HEADER || dns_name_skip(m, &w.end) < 0)
        return w;
    w.end += 4;
    for (size_t i = 0; i < 3; i++)
        w.left += octets_get16(m.p + COUNTS_AT + 2 * i);
    return w;
}

static bool walk_next(struct walk *w)
{
    w->fixed = w->end;
    if (!w->left || dns_name_skip(w->message, &w->fixed) < 0 || w->fixed + FIXED > w->message.n)
        return false;
    w->end = w->fixed + FIXED + octets_get16(w->message.p + w->fixed + FIXED - 2);
    w->left--;
    return w->end <= w->message.n;
}

static unsigned walk_type(const struct walk *w)
{
    return octets_get16(w->message.p + w->fixed);
}

static void write_opt(char at[OPT_BYTES], bool dnssec_ok)
{
    memset(at, 0, OPT_BYTES);
    octets_set16(at + 1, DNS_OPT);
    octets_set16(at + 3, 1232);
    octets_set16(at + 7, dnssec_ok ? 0x8000 : 0);
}

/* ---- queries ---- */

struct str message_key(const struct dns_query *q, char room[MESSAGE_KEY])
{
    const size_t n = strlen(q->name);
    octets_set16(room, q->type);
    room[2] = (char)(q->edns | q->dnssec_ok << 1 | q->checking_disabled << 2 |
                     q->recursion_desired << 3 | q->authentic_data << 4);
    memcpy(room + 3, q->name, n);
    return str_make(room, n + 3);
}

void message_write_query(struct buf *out, const struct dns_query *q)
{
    const unsigned counts[4] = {1, 0, 0, q->edns};
    const unsigned flags = (q->recursion_desired ? RECURSION_DESIRED : 0) |
                           (q->authentic_data ? AUTHENTIC : 0) |
                           (q->checking_disabled ? CHECKING_DISABLED : 0);
    char opt[OPT_BYTES];
    write_opt(opt, q->dnssec_ok);
    dns_header_write(out, q->id, flags, counts);
    dns_question_write(out, q->name, q->type, 1);
    buf_append(out, opt, q->edns ? sizeof opt : 0);
}

void message_address(char *answer, size_t size, const struct dns_query *q)
{
    if (size < MESSAGE_HEADER + q->question.n)
        return;
    octets_set16(answer, q->id);
    memcpy(answer + MESSAGE_HEADER, q->question.p, q->question.n);
}

/* ---- times and sizes ---- */

/* RFC 2181, 8: one with the highest bit is 0. */
static uint32_t shorter(uint32_t ttl_s, const char *other)
{
    const uint32_t said = octets_get32(other);
    return said > INT32_MAX ? 0 : said < ttl_s ? said : ttl_s;
}

uint32_t message_lifetime_s(struct str answer)
{
    if (answer.n < MESSAGE_HEADER)
        return 0;
    const unsigned flags = octets_get16(answer.p + FLAGS_AT), rcode = flags & 15;
    bool said = rcode == DNS_NOERROR && octets_get16(answer.p + COUNTS_AT);
    uint32_t ttl_s = INT32_MAX;
    struct walk w = walk_begin(answer);
    while (walk_next(&w)) {
        if (walk_type(&w) != DNS_OPT)
            ttl_s = shorter(ttl_s, answer.p + w.fixed + TTL_AT);
        if (walk_type(&w) == DNS_SOA && w.end >= w.fixed + FIXED + SOA_NUMBERS) {
            ttl_s = shorter(ttl_s, answer.p + w.end - 4);
            said = true;
        }
    }
    if (w.left || w.end > answer.n || flags & DNS_TRUNCATED ||
        (rcode != DNS_NOERROR && rcode != DNS_NXDOMAIN))
        return 0;
    return said || ttl_s < UNSAID_NEGATIVE_S ? ttl_s : UNSAID_NEGATIVE_S;
}

void message_limit_ttls(char *answer, size_t size, uint32_t most_s)
{
    for (struct walk w = walk_begin(str_make(answer, size)); walk_next(&w);)
        if (walk_type(&w) != DNS_OPT)
            octets_set32(answer + w.fixed + TTL_AT, shorter(most_s, answer + w.fixed + TTL_AT));
}

size_t message_cut(char *answer, size_t size, size_t most_bytes)
{
    if (size <= most_bytes)
        return size;
    struct walk w = walk_begin(str_make(answer, size));
    size_t end = w.end + OPT_BYTES <= most_bytes ? w.end : MESSAGE_HEADER;
    unsigned kept = 0;
    bool edns = false, dnssec_ok = false;
    while (walk_next(&w)) {
        if (walk_type(&w) == DNS_OPT) {
            edns = true;
            dnssec_ok = octets_get32(answer + w.fixed + TTL_AT) & 0x8000;
        } else if (!edns && w.end + OPT_BYTES <= most_bytes) {
            end = w.end;
            kept++;
        }
    }
    for (size_t at = COUNTS_AT; at < COUNTS_AT + 4; at += 2) {
        if (octets_get16(answer + at) > kept) {
            octets_set16(answer + at, kept);
            answer[FLAGS_AT] |= DNS_TRUNCATED >> 8;
        }
        kept -= octets_get16(answer + at);
    }
    octets_set16(answer + COUNTS_AT + 4, kept + edns);
    write_opt(answer + end, dnssec_ok);
    return end + (edns ? OPT_BYTES : 0);
}

/* ---- under another name ---- */

/* Appends a name without pointers, whatever bytes its labels have. */
static int expand_name(struct buf *out, struct str m, size_t *at)
{
    size_t pos = *at, bound = *at;
    if (dns_name_skip(m, at) < 0)
        return -E_SYNTAX;
    for (int steps = 0; pos < m.n && steps <= DNS_NAME_BYTES; steps++) {
        const size_t length = (unsigned char)m.p[pos];
        if (length >= 0xc0 && pos + 2 <= m.n && (octets_get16(m.p + pos) & 0x3fffu) < bound) {
            pos = bound = octets_get16(m.p + pos) & 0x3fffu;
            continue;
        }
        if (length > 63 || pos + 1 + length > m.n)
            break;
        buf_append(out, m.p + pos, 1 + length);
        if (!length)
            return 0;
        pos += 1 + length;
    }
    return -E_SYNTAX;
}

/* Names in a record's data may point into the message (RFC 3597, 4). p NULL: it is malformed. */
static struct str expand_data(struct arena *a, struct str m, const struct dns_entry *e)
{
    const size_t lead = e->type == TYPE_MX ? 2 : e->type == DNS_SRV ? 6 : 0;
    int names = e->type == DNS_SOA
                    ? 2
                    : lead || e->type == DNS_NS || e->type == DNS_CNAME || e->type == DNS_PTR;
    size_t at = e->data_at + lead;
    struct buf out CLEANUP_BUF = {0};
    if (!names || e->data.n < lead)
        return e->data;
    m.n = e->data_at + e->data.n;
    buf_init(&out, 4 * (DNS_NAME_BYTES + 1));
    buf_append(&out, e->data.p, lead);
    while (names--)
        if (expand_name(&out, m, &at) < 0)
            return (struct str){0};
    buf_append(&out, m.p + at, m.n - at);
    return out.failed ? (struct str){0} : arena_str(a, buf_str(&out));
}

int message_rename(struct buf *out, struct str answer, const struct dns_query *q)
{
    struct arena a CLEANUP_ARENA = {0};
    struct dns_reader r;
    struct dns_entry asked, e;
    if (dns_reader_open(answer, &r) < 0 || r.questions != 1 || dns_reader_next(&r, &asked) != 1 ||
        r.answers > answer.n / FIXED)
        return -E_SYNTAX;
    arena_init(&a, ARENA_BYTES);
    struct dns_record *records = arena_alloc(&a, (r.answers + 1) * sizeof *records);
    struct dns_answer renamed = {.rcode = r.flags & 15,
                                 .truncated = r.flags & DNS_TRUNCATED,
                                 .recursion_available = true,
                                 .records = records};
    while (records && !renamed.authority && (r.answers || r.authority)) {
        const bool answers = r.answers;
        struct dns_record *to = &records[renamed.record_count];
        if (dns_reader_next(&r, &e) != 1)
            return -E_SYNTAX;
        if (answers ? e.type == TYPE_RRSIG : e.type != DNS_SOA)
            continue;
        /* The SOA of a negative answer has to be of a zone that the name lies in. */
        *to = (struct dns_record){
            .owner = !answers || cstr_eq(e.name, asked.name) ? NULL : arena_strdup(&a, e.name),
            .type = e.type,
            .ttl_s = e.ttl_s,
            .raw = expand_data(&a, answer, &e)};
        if (!to->raw.p)
            return -E_SYNTAX;
        if (answers)
            renamed.record_count++;
        else
            renamed.authority = to;
    }
    dns_answer_write(out, q, &renamed, MESSAGE_MOST);
    return a.failed || out->failed ? -E_NOMEM : 0;
}

/* ---- streams ---- */

bool message_unframe(struct str *stream, struct str *ret_message)
{
    if (stream->n < 2 || stream->n - 2 < octets_get16(stream->p))
        return false;
    *ret_message = str_make(stream->p + 2, octets_get16(stream->p));
    *stream = str_make(ret_message->p + ret_message->n, stream->n - 2 - ret_message->n);
    return true;
}

int message_send(struct conn *c, struct str message)
{
    char length[2];
    octets_set16(length, (unsigned)message.n);
    const int rc = conn_write(c, str_make(length, sizeof length));
    return rc < 0 ? rc : conn_write(c, message);
}
