/* A log in every format, after itself in the stored one. The output has no control characters. */
#include "kube/logs/log_query.h"
#include "lib/base/assert.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct log_query all = log_query_all(0);
    for (enum log_format format = 0; format < LOG_FORMAT__COUNT; format++) {
        CLEANUP_BUF struct buf out;
        struct boot_log log = {
            .parts = {{LOG_FORMAT_STORED, str_make(data, size)}, {format, str_make(data, size)}},
            .part_count = 2};
        buf_init(&out, 16 << 20);
        if (log_query_run(&all, &log, &out, NULL) < 0)
            continue;
        log_query_list(&log, 1, &out);
        struct str text = buf_str(&out);
        for (size_t i = 0; i < text.n; i++)
            ASSERT(text.p[i] == '\n' || (text.p[i] >= ' ' && text.p[i] <= '~'));
    }
    return 0;
}
