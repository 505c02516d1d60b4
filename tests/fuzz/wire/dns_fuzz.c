/* DNS messages from anybody: queries are read and answered, answers are summed up, all in bounds. */
#include <stddef.h>
#include <stdint.h>

#include "lib/base/mem.h"
#include "node/dns/message.h"

static bool well_formed(struct str m)
{
    struct dns_reader r;
    struct dns_entry e;
    int rc = dns_reader_open(m, &r) == 0 && r.questions == 1 ? 1 : -1;
    while (rc > 0)
        rc = dns_reader_next(&r, &e);
    return rc == 0;
}

/* As the server treats a name server's answer. */
static void pass_on(struct str m)
{
    const struct dns_query q = {.type = DNS_A, .name = "a", .question = STR("\1a\0\0\1\0\1")};
    struct buf out CLEANUP_BUF;
    buf_init(&out, 2 * MESSAGE_MOST);
    if (message_rename(&out, m, &q) == 0 && !well_formed(buf_str(&out)))
        __builtin_trap();
    CLEANUP_FREE char *copy = mem_dup(m.p, m.n);
    if (!copy)
        return;
    message_limit_ttls(copy, m.n, message_lifetime_s(m));
    const size_t size = message_cut(copy, m.n, DNS_UDP_PLAIN);
    if (size > DNS_UDP_PLAIN || (dns_answers(m, m) && well_formed(m) && !well_formed(str_make(copy, size))))
        __builtin_trap();
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct str m = str_make(data, size);
    struct dns_query q;
    struct dns_summary s;
    if (dns_query_parse(m, &q) == 0) {
        struct buf out CLEANUP_BUF;
        struct dns_record r = {.type = DNS_A, .ttl_s = 1, .addr = {.family = 4}};
        struct dns_answer a = {.records = &r, .record_count = 1};
        buf_init(&out, 8192);
        dns_answer_write(&out, &q, &a, q.udp_size);
        if (buf_len(&out) > q.udp_size)
            __builtin_trap();
        if (!out.failed && dns_summary(buf_str(&out), &s) < 0)
            __builtin_trap();
    }
    (void)!dns_summary(m, &s);
    pass_on(m);
    char *copy = mem_dup(data, size);
    struct dns_summary after;
    if (copy) {
        dns_shuffle(copy, size, size);
        if ((dns_summary(m, &s) == 0) != (dns_summary(str_make(copy, size), &after) == 0))
            __builtin_trap();
        mem_free(copy);
    }
    return 0;
}
