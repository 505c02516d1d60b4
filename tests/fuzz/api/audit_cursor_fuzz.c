/* Cursors of the audit log, from a query and from the end of a line. */
#include "controlplane/api/audit/audit_log.h"
#include "lib/base/assert.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct audit_cursor cursor = audit_cursor_of(str_make(data, size));
    if (audit_cursor_parse(str_make(data, size), &cursor))
        ASSERT(size + sizeof "\"}}\n" <= AUDIT_CURSOR_BYTES);
    ASSERT(cursor.offset < INT64_MAX);
    return 0;
}
