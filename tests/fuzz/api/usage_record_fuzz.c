/* Any bytes as a file of usage history, and as the rows of a record with correct checksums. */
#include "controlplane/api/usage/query.h"
#include "lib/base/assert.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void read_file(struct str rest, const struct usage_query *q)
{
    CLEANUP_BUF struct buf out = {0};
    struct usage_result result;
    struct usage_record record;
    struct usage_row row;
    bool damaged = false;
    ASSERT(usage_result_init(&result, q) == 0);
    while (usage_record_next(&rest, &damaged, &record))
        usage_result_add(&result, q, &record);
    buf_init(&out, USAGE_RECORD_MAX_BYTES);
    usage_rows_write(&out, &result.totals);
    for (rest = buf_str(&out); usage_rows_next(&rest, &row);)
        ASSERT(usage_mean(row.of[USAGE_MEMORY_BYTES], row.of[USAGE_MEASURED]) >= -1);
    ASSERT(!out.failed && !rest.n);
    usage_result_done(&result);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct usage_window day = {0, USAGE_DAY_S, USAGE_MINUTE_S};
    CLEANUP_BUF struct buf file = {0};
    buf_init(&file, size + 1024);
    usage_record_write(&file,
                       &(struct usage_record){60, 1, size % 2 ? 1 : 60, 1, str_make(data, size)});
    const struct str files[] = {str_make(data, size), buf_str(&file)};
    for (size_t i = 0; i < 2; i++) {
        read_file(files[i], &(struct usage_query){day, USAGE_NODE, "n/a"});
        read_file(files[i], &(struct usage_query){day, USAGE_NAMESPACE, ""});
    }
    return 0;
}
