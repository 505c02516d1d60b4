/* What follows /logs in a request's target, run against a small log. */
#include "kube/logs/log_query.h"
#include "lib/base/assert.h"
#include "lib/net/url.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct boot_log log = {
        .parts = {{LOG_FORMAT_KMSG, STR("6,0,1,-;Linux\n14,2,2,-;info node: started\n")}},
        .part_count = 1,
        .now_us = 1000000};
    CLEANUP_ARENA struct arena a;
    CLEANUP_BUF struct buf out;
    struct log_query q;
    struct err err = {0};
    struct str path, query;
    arena_init(&a, 16 << 20);
    buf_init(&out, 1 << 20);
    url_split(str_make(data, size), &path, &query);
    int rc = log_query_parse(&a, path, query, &q, &err);
    if (rc == 0) {
        ASSERT(q.boot <= 0 && q.name_count <= LOG_QUERY_NAMES_MAX);
        rc = log_query_run(&q, &log, &out, &err);
    }
    ASSERT(rc == 0 || err.text[0]);
    return 0;
}
