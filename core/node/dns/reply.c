/* See reply.h. */
#include "node/dns/reply.h"

enum { ARENA_BYTES = 64 * 1024 * 1024, RECORD_MIN_BYTES = 11 };

/* A record of another resolver's answer, as one of ours. False: of a kind that nobody asked for. */
static bool take(struct arena *a, struct str message, const struct dns_entry *e, uint16_t wanted, struct dns_record *ret)
{
    struct dns_record r = {.type = (enum dns_type)e->type, .ttl_s = e->ttl_s, .owner = arena_strdup(a, e->name)};
    size_t at = e->data_at;
    char name[DNS_NAME_TEXT];
    if (e->class != 1 || !e->name[0] || (e->type != wanted && e->type != DNS_CNAME))
        return false;
    if (e->type == DNS_CNAME) {
        if (dns_name_read(message, &at, name) < 0)
            return false;
        r.target = arena_strdup(a, name);
    } else if (e->type == DNS_A || e->type == DNS_AAAA) {
        r.addr.family = e->type == DNS_A ? 4 : 6;
        if (e->data.n != (e->type == DNS_A ? 4 : 16))
            return false;
        memcpy(r.addr.ip, e->data.p, e->data.n);
    } else {
        r.raw = e->data;
    }
    *ret = r;
    return true;
}

static int add_outside(struct arena *a, struct str outside, const char *name, uint16_t type, struct dns_record *at,
                       struct dns_answer *answer)
{
    struct dns_reader r;
    struct dns_entry e;
    int rc = dns_reader_open(outside, &r);
    if (rc < 0 || r.questions != 1 || dns_reader_next(&r, &e) != 1 || !cstr_eq(e.name, name) || e.type != type)
        return -E_SYNTAX;
    answer->truncated = r.flags & DNS_TRUNCATED;
    while (r.answers) {
        if ((rc = dns_reader_next(&r, &e)) <= 0)
            return -E_SYNTAX;
        answer->record_count += take(a, outside, &e, type, &at[answer->record_count]);
    }
    return 0;
}

int reply_write(const struct zone *z, const struct dns_query *q, struct str outside, size_t max_bytes,
                struct buf *out, struct reply_missing *ret_missing)
{
    struct arena a CLEANUP_ARENA;
    struct dns_answer answer;
    const char *elsewhere;
    arena_init(&a, ARENA_BYTES);
    int rc = zone_answer(z, &a, q, &answer, &elsewhere);
    if (rc < 0)
        return rc;
    if (elsewhere && !outside.p)
        return str_copy(ret_missing->name, sizeof ret_missing->name, str_of(elsewhere)) ? 1 : -E_SYNTAX;
    struct dns_record *all = arena_alloc(&a, (answer.record_count + outside.n / RECORD_MIN_BYTES + 1) * sizeof *all);
    if (!all)
        return -E_NOMEM;
    if (answer.record_count)
        memcpy(all, answer.records, answer.record_count * sizeof *all);
    answer.records = all;
    if (elsewhere && (rc = add_outside(&a, outside, elsewhere, q->type, all, &answer)) < 0)
        return rc;
    dns_answer_write(out, q, &answer, max_bytes);
    return a.failed || out->failed ? -E_NOMEM : 0;
}
