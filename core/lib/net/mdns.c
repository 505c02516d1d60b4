/*
 * Multicast DNS. See mdns.h.
 *
 * What is sent to the group is bounded whatever is asked: one message a second (a quarter of one for
 * those who probe for our name). Answers to single askers are DIRECT_MOST a second.
 */
#include "lib/net/mdns.h"

#include <stdio.h>

#include "lib/base/mem.h"
#include "lib/base/str_buffer.h"

enum {
    PROBES = 3, PROBE_MS = 250, ANNOUNCEMENTS = 2, SECOND_MS = 1000, DIRECT_MOST = 20, ENTRIES_MOST = 200,
    TTL_HOST_S = 120, TTL_SERVICE_S = 4500, TTL_DIRECT_S = 10, NAME = MDNS_LABEL + 32, CLASS_IN = 1,
    CLASS_MASK = 0x7fff, UNICAST = 0x8000, RENAMED_FREELY = 15, RENAMED_MOST = 1000,
};

#define ENUMERATION "_services._dns-sd._udp.local" /* RFC 6763, 9 */
#define CA_HASH "ca_hash="
#define MEMBER "member="

/* ---- our records ---- */

enum { TYPES, POINTER, TEXT, SERVER, FIRST_ADDR, RECORDS = FIRST_ADDR + MDNS_ADDRS };
enum { ALL = (1u << RECORDS) - 1 - (1u << TYPES), OWNED = 1u << TEXT | 1u << SERVER };

struct records {
    char instance[NAME], host[NAME], text[2 * MDNS_TEXT];
    struct dns_record at[RECORDS];
    size_t count;
};

struct net_addr mdns_group(uint8_t family, uint32_t link)
{
    static const struct net_addr four = {.family = 4, .ip = {224, 0, 0, 251}, .port = MDNS_PORT};
    struct net_addr six = {.family = 6, .ip = {0xff, 0x02, [15] = 0xfb}, .port = MDNS_PORT, .scope = link};
    return family == 6 ? six : four;
}

/* TXT data is strings, each behind its length. */
static struct str fill_text(const struct mdns_service *s, char text[2 * MDNS_TEXT])
{
    STR_MUST_FORMAT(text + 1, MDNS_TEXT, CA_HASH "%s", s->ca_hash);
    size_t n = 1 + strlen(text + 1);
    text[0] = (char)(n - 1);
    if (!s->member)
        return str_make(text, n);
    STR_MUST_FORMAT(text + n + 1, MDNS_TEXT / 2, MEMBER "%016llx:%u", (unsigned long long)s->member,
                    (unsigned)s->peer_port);
    text[n] = (char)strlen(text + n + 1);
    return str_make(text, n + 1 + (size_t)text[n]);
}

static void fill(const struct mdns_service *s, struct records *r)
{
    STR_MUST_FORMAT(r->instance, sizeof r->instance, "%s." MDNS_SERVICE, s->instance);
    STR_MUST_FORMAT(r->host, sizeof r->host, "%s.local", s->host);
    r->at[TYPES] = (struct dns_record){.owner = ENUMERATION, .type = DNS_PTR, .ttl_s = TTL_SERVICE_S, .target = MDNS_SERVICE};
    r->at[POINTER] = (struct dns_record){.owner = MDNS_SERVICE, .type = DNS_PTR, .ttl_s = TTL_SERVICE_S, .target = r->instance};
    r->at[TEXT] = (struct dns_record){
        .owner = r->instance, .type = DNS_TXT, .ttl_s = TTL_SERVICE_S, .raw = fill_text(s, r->text), .unique = true};
    r->at[SERVER] = (struct dns_record){
        .owner = r->instance, .type = DNS_SRV, .ttl_s = TTL_HOST_S, .target = r->host, .port = s->port, .unique = true};
    r->count = FIRST_ADDR;
    for (size_t i = 0; i < s->addr_count && i < MDNS_ADDRS; i++)
        r->at[r->count++] = (struct dns_record){.owner = r->host,
                                                .type = s->addrs[i].family == 6 ? DNS_AAAA : DNS_A,
                                                .ttl_s = TTL_HOST_S,
                                                .addr = s->addrs[i],
                                                .unique = true};
}

/* Those among ours that a question is about, by bits. */
static unsigned matching(const struct records *r, const struct dns_entry *question)
{
    unsigned bits = 0;
    for (size_t i = 0; i < r->count; i++)
        if (cstr_eq(r->at[i].owner, question->name) &&
            (question->type == r->at[i].type || question->type == DNS_ANY))
            bits |= 1u << i;
    return bits;
}

static unsigned count_bits(unsigned bits)
{
    return (unsigned)__builtin_popcount(bits);
}

/* unique: with the flag that makes others forget (not for who may be no multicast resolver). */
static void write_records(struct buf *out, const struct records *r, unsigned bits, uint32_t ttl_most_s, bool unique)
{
    for (size_t i = 0; i < r->count; i++) {
        struct dns_record one = r->at[i];
        if (!(bits >> i & 1))
            continue;
        one.ttl_s = one.ttl_s < ttl_most_s ? one.ttl_s : ttl_most_s;
        one.unique = one.unique && unique;
        dns_record_write(out, &one);
    }
}

/* What is asked for is the answer; the rest comes along, so that nobody needs to ask again. */
static void write_answer(struct buf *out, const struct records *r, uint16_t id, struct str question, unsigned asked,
                         uint32_t ttl_most_s)
{
    unsigned there = (1u << r->count) - 1, along = ALL & there & ~asked;
    unsigned counts[4] = {question.n ? 1 : 0, count_bits(asked & there), 0, count_bits(along)};
    dns_header_write(out, id, DNS_RESPONSE | DNS_AUTHORITATIVE, counts);
    buf_append_str(out, question);
    write_records(out, r, asked, ttl_most_s, !question.n);
    write_records(out, r, along, ttl_most_s, !question.n);
}

static void write_group(struct buf *out, const struct records *r, unsigned asked, uint32_t ttl_most_s)
{
    write_answer(out, r, 0, STR(""), asked, ttl_most_s);
}

static void write_probe(struct buf *out, const struct records *r)
{
    static const unsigned counts[4] = {1, 0, 2, 0};
    dns_header_write(out, 0, 0, counts);
    dns_question_write(out, r->instance, DNS_ANY, CLASS_IN);
    write_records(out, r, OWNED, UINT32_MAX, false);
}

/* ---- names ---- */

static uint32_t chance(struct mdns_responder *r, uint32_t below)
{
    r->random = r->random * 1664525u + 1013904223u;
    return (r->random >> 8) % below;
}

static void probe(struct mdns_responder *r, int64_t due_ms)
{
    r->state = MDNS_PROBING;
    r->sent = 0;
    r->due_ms = due_ms;
    r->asked = 0;
}

/* "node1" is called "node1-2" then. */
static void rename_service(struct mdns_responder *r, int64_t now_ms)
{
    char ending[16];
    r->renamed = r->renamed < RENAMED_MOST ? r->renamed + 1 : 1;
    int n = snprintf(ending, sizeof ending, "-%u", r->renamed + 1);
    STR_MUST_FORMAT(r->service.instance, sizeof r->service.instance, "%.*s%s", MDNS_LABEL - 1 - n, r->wanted, ending);
    probe(r, now_ms + (r->renamed < RENAMED_FREELY ? chance(r, PROBE_MS) : 5 * SECOND_MS));
}

/* The data of a TXT or SRV record as it is compared (RFC 6762, 8.2): names written out. */
static int plain_data(struct str message, const struct dns_entry *e, struct buf *to)
{
    struct dns_record r = {.owner = "", .type = DNS_SRV};
    char target[DNS_NAME_TEXT];
    size_t at = e->data_at + 6;
    if (e->type == DNS_TXT) {
        buf_append_str(to, e->data);
        return 0;
    }
    if (e->data.n < 7 || dns_name_read(message, &at, target) < 0)
        return -E_SYNTAX;
    const unsigned char *p = (const unsigned char *)e->data.p;
    r.priority = (uint16_t)(p[0] << 8 | p[1]);
    r.weight = (uint16_t)(p[2] << 8 | p[3]);
    r.port = (uint16_t)(p[4] << 8 | p[5]);
    r.target = target;
    dns_record_write(to, &r);
    return 0;
}

/* Theirs against ours of the same type: below, at or above 0; 0 too for what is no record to compare. */
static int compare(const struct records *r, struct str message, const struct dns_entry *e)
{
    enum { FIXED = 11 }; /* of a record of the root, before its data */
    struct dns_record own = r->at[e->type == DNS_SRV ? SERVER : TEXT];
    struct buf mine CLEANUP_BUF, theirs CLEANUP_BUF;
    buf_init(&mine, MDNS_MESSAGE);
    buf_init(&theirs, MDNS_MESSAGE);
    own.owner = "";
    dns_record_write(&mine, &own);
    if ((e->type != DNS_SRV && e->type != DNS_TXT) || plain_data(message, e, &theirs) < 0 || mine.failed || theirs.failed)
        return 0;
    buf_consume(&mine, FIXED);
    if (e->type == DNS_SRV)
        buf_consume(&theirs, FIXED);
    return str_cmp(buf_str(&theirs), buf_str(&mine));
}

/* ---- hearing ---- */

static bool about_us(const struct records *r, const struct dns_entry *e)
{
    return (e->class & CLASS_MASK) == CLASS_IN && cstr_eq(e->name, r->instance);
}

/* Somebody says that our name is his: while we still probe it is; later both probe again, and one of
 * them wins. */
static void hear_response(struct mdns_responder *r, const struct records *own, struct dns_reader *m, int64_t now_ms)
{
    struct dns_entry e;
    for (int n = 0; n < ENTRIES_MOST && dns_reader_next(m, &e) == 1; n++) {
        if (!about_us(own, &e) || !e.ttl_s || compare(own, m->message, &e) == 0)
            continue;
        if (r->state == MDNS_PROBING)
            rename_service(r, now_ms);
        else
            probe(r, now_ms + chance(r, PROBE_MS));
        return;
    }
}

struct heard { /* a query, once it is read */
    unsigned asked;      /* of our records */
    unsigned known;      /* that the asker has already */
    bool probes;         /* for our name */
    int order;           /* his records against ours: the first that differs */
    struct str question; /* the first, as he wrote it */
};

static int read_query(const struct records *own, struct dns_reader *m, struct heard *ret)
{
    struct heard h = {0};
    struct dns_entry e;
    size_t begins = m->at;
    for (int n = 0; n < ENTRIES_MOST; n++) {
        bool question = m->questions, answer = !question && m->answers, authority = !question && !answer && m->authority;
        int rc = dns_reader_next(m, &e);
        if (rc <= 0) {
            *ret = h;
            return rc;
        }
        if (question && !h.question.n)
            h.question = str_make(m->message.p + begins, m->at - begins);
        if (question && ((e.class & CLASS_MASK) == CLASS_IN || (e.class & CLASS_MASK) == DNS_ANY)) {
            h.asked |= matching(own, &e);
        } else if (answer && e.type == DNS_PTR && e.ttl_s >= TTL_SERVICE_S / 2 && cstr_eq(e.name, MDNS_SERVICE)) {
            char target[DNS_NAME_TEXT];
            size_t at = e.data_at;
            if (dns_name_read(m->message, &at, target) == 0 && cstr_eq(target, own->instance))
                h.known |= 1u << POINTER;
        } else if (authority && about_us(own, &e)) {
            h.probes = true;
            if (!h.order)
                h.order = compare(own, m->message, &e);
        }
    }
    return -E_LIMIT;
}

static bool may_answer(struct mdns_responder *r, int64_t now_ms)
{
    if (now_ms - r->direct_ms >= SECOND_MS) {
        r->direct_ms = now_ms;
        r->direct = DIRECT_MOST;
    }
    return r->direct && r->direct--;
}

static void answer_later(struct mdns_responder *r, const struct heard *h, int64_t now_ms)
{
    unsigned bits = h->probes ? OWNED : h->asked & ~h->known;
    int64_t due_ms = h->probes ? now_ms : now_ms + 20 + chance(r, 100);
    int64_t soonest_ms = r->told_ms + (h->probes ? PROBE_MS : SECOND_MS);
    if (!bits)
        return;
    if (due_ms < soonest_ms)
        due_ms = soonest_ms;
    if (!r->asked || due_ms < r->answer_ms)
        r->answer_ms = due_ms;
    r->asked |= bits;
}

void mdns_responder_hear(struct mdns_responder *r, struct str message, const struct net_addr *from, int64_t now_ms,
                         struct buf *reply)
{
    enum { OPCODE_AND_RCODE = 0x780f };
    struct dns_reader m;
    struct records own;
    struct heard h;
    if (r->state == MDNS_SILENT || dns_reader_open(message, &m) < 0 || (m.flags & OPCODE_AND_RCODE))
        return;
    fill(&r->service, &own);
    if (m.flags & DNS_RESPONSE) {
        if (from->port == MDNS_PORT)
            hear_response(r, &own, &m, now_ms);
        return;
    }
    if (read_query(&own, &m, &h) < 0)
        return;
    if (r->state == MDNS_PROBING) {
        if (h.probes && h.order > 0) /* his come later in order: he has it, if he really wants it */
            probe(r, now_ms + SECOND_MS);
    } else if (from->port == MDNS_PORT) {
        answer_later(r, &h, now_ms);
    } else if (h.asked && may_answer(r, now_ms)) { /* his question and id come back (RFC 6762, 6.7) */
        write_answer(reply, &own, m.id, h.question, h.asked, TTL_DIRECT_S);
    }
}

/* ---- speaking ---- */

void mdns_responder_start(struct mdns_responder *r, const struct mdns_service *s, int64_t now_ms, uint32_t seed)
{
    *r = (struct mdns_responder){.service = *s, .told_ms = now_ms - SECOND_MS, .direct_ms = now_ms - SECOND_MS, .random = seed};
    STR_MUST_FORMAT(r->wanted, sizeof r->wanted, "%s", s->instance);
    probe(r, now_ms + chance(r, PROBE_MS));
}

static void own_initiative(struct mdns_responder *r, const struct records *own, int64_t now_ms, struct buf *out)
{
    if (r->state == MDNS_PROBING && r->sent < PROBES) {
        write_probe(out, own);
        r->sent++;
        r->due_ms = now_ms + PROBE_MS;
        return;
    }
    if (r->state == MDNS_PROBING) { /* nobody minds */
        r->state = MDNS_ANNOUNCING;
        r->sent = 0;
    }
    write_group(out, own, ALL, UINT32_MAX);
    r->told_ms = now_ms;
    r->asked = 0;
    r->due_ms = now_ms + SECOND_MS;
    if (++r->sent == ANNOUNCEMENTS)
        r->state = MDNS_RUNNING;
}

int64_t mdns_responder_step(struct mdns_responder *r, int64_t now_ms, struct buf *out)
{
    struct records own;
    bool speaks = r->state == MDNS_PROBING || r->state == MDNS_ANNOUNCING;
    fill(&r->service, &own);
    if (speaks && r->due_ms <= now_ms) {
        own_initiative(r, &own, now_ms, out);
    } else if (r->asked && r->answer_ms <= now_ms) {
        write_group(out, &own, r->asked, UINT32_MAX);
        r->told_ms = now_ms;
        r->asked = 0;
    }
    speaks = r->state == MDNS_PROBING || r->state == MDNS_ANNOUNCING;
    int64_t next_ms = speaks ? r->due_ms : INT64_MAX;
    if (r->asked && r->answer_ms < next_ms)
        next_ms = r->answer_ms;
    return next_ms == INT64_MAX ? -1 : next_ms > now_ms ? next_ms - now_ms : 0;
}

void mdns_responder_stop(struct mdns_responder *r, struct buf *out)
{
    struct records own;
    if (r->state == MDNS_ANNOUNCING || r->state == MDNS_RUNNING) {
        fill(&r->service, &own);
        write_group(out, &own, ALL, 0);
    }
    r->state = MDNS_SILENT;
    r->asked = 0;
}

/* ---- asking ---- */

void mdns_question(struct buf *out, uint16_t id)
{
    static const unsigned counts[4] = {1, 0, 0, 0};
    dns_header_write(out, id, 0, counts);
    dns_question_write(out, MDNS_SERVICE, DNS_PTR, CLASS_IN);
}

static void take_member(struct str text, struct mdns_service *s)
{
    struct str hex;
    uint8_t id[8];
    uint64_t port;
    if (!str_split(&text, ':', &hex) || hex.n != 2 * sizeof id || hex_decode(id, sizeof id, hex) < 0 ||
        str_to_u64(text, &port) < 0 || !port || port > UINT16_MAX)
        return;
    s->peer_port = (uint16_t)port;
    for (size_t i = 0; i < sizeof id; i++)
        s->member = s->member << 8 | id[i];
}

static void take_text(struct str data, struct mdns_service *s)
{
    while (data.n) {
        size_t n = (unsigned char)data.p[0];
        if (n > data.n - 1)
            return;
        struct str one = str_make(data.p + 1, n);
        if (str_starts(one, STR(CA_HASH)) &&
            !str_copy(s->ca_hash, sizeof s->ca_hash, str_make(one.p + sizeof CA_HASH - 1, n - (sizeof CA_HASH - 1))))
            s->ca_hash[0] = 0;
        if (str_starts(one, STR(MEMBER)))
            take_member(str_make(one.p + sizeof MEMBER - 1, n - (sizeof MEMBER - 1)), s);
        data = str_make(data.p + 1 + n, data.n - 1 - n);
    }
}

static void take_addr(const struct dns_entry *e, struct mdns_service *s)
{
    struct net_addr a = {.family = e->type == DNS_AAAA ? 6 : 4, .port = s->port};
    if (e->data.n != (e->type == DNS_AAAA ? 16 : 4) || s->addr_count == MDNS_ADDRS)
        return;
    memcpy(a.ip, e->data.p, e->data.n);
    s->addrs[s->addr_count++] = a;
}

/* One way through the message, for the records of one owner. */
static int each(struct dns_reader m, const char *owner, char target[DNS_NAME_TEXT], struct mdns_service *s)
{
    struct dns_entry e;
    int rc = 0;
    for (int n = 0; n < ENTRIES_MOST && (rc = dns_reader_next(&m, &e)) == 1; n++) {
        size_t at = e.data_at + 6;
        if (!e.data.n || !cstr_eq(e.name, owner))
            continue;
        if (e.type == DNS_SRV && target && !target[0] && e.data.n > 6 && dns_name_read(m.message, &at, target) == 0)
            s->port = (uint16_t)((unsigned char)e.data.p[4] << 8 | (unsigned char)e.data.p[5]);
        else if (e.type == DNS_TXT && target)
            take_text(e.data, s);
        else if ((e.type == DNS_A || e.type == DNS_AAAA) && !target)
            take_addr(&e, s);
    }
    return rc < 0 ? rc : 0;
}

int mdns_answer(struct str message, uint16_t id, struct mdns_service *ret_service)
{
    struct mdns_service s = {0};
    struct dns_reader m;
    struct dns_entry e = {0};
    char instance[DNS_NAME_TEXT] = "", target[DNS_NAME_TEXT] = "";
    int rc = dns_reader_open(message, &m);
    if (rc < 0)
        return rc;
    if (!(m.flags & DNS_RESPONSE) || m.id != id)
        return -E_NOT_FOUND;
    struct dns_reader at = m;
    for (int n = 0; n < ENTRIES_MOST && !instance[0] && (rc = dns_reader_next(&at, &e)) == 1; n++) {
        size_t data_at = e.data_at;
        if (e.data.n && e.type == DNS_PTR && cstr_eq(e.name, MDNS_SERVICE) && dns_name_read(message, &data_at, instance) < 0)
            instance[0] = 0;
    }
    if (rc >= 0 && instance[0])
        rc = each(m, instance, target, &s);
    if (rc >= 0 && target[0])
        rc = each(m, target, NULL, &s);
    if (rc < 0)
        return rc;
    if (!s.addr_count || !s.port)
        return -E_NOT_FOUND;
    struct str label, rest = str_of(instance);
    if (!str_split(&rest, '.', &label) || !str_copy(s.instance, sizeof s.instance, label))
        return -E_SYNTAX;
    *ret_service = s;
    return 0;
}
