/* See kernel_log.h. */
#include "drivers/boot/kernel_log.h"

#include <errno.h>
#include <unistd.h>

#include "kernel-glue/abi/path.h"
#include "lib/port/file.h"

enum { RECORD_BYTES = 8192 };

void kernel_log_read(const char *path, void (*visit)(void *ctx, const struct kernel_record *record),
                     void *ctx)
{
    CLEANUP_FD int fd = -1;
    char text[RECORD_BYTES];
    struct kernel_record record;
    if (file_open_nonblocking(FILE_HERE, path, &fd, NULL) < 0)
        return;
    /* EPIPE: records have been overwritten meanwhile. */
    for (ssize_t n; (n = read(fd, text, sizeof text)) > 0 || (n < 0 && errno == EPIPE);)
        for (struct str rest = str_make(text, n > 0 ? (size_t)n : 0), line;
             rest.n && str_split(&rest, '\n', &line);)
            if (fault_text_record(line, &record))
                visit(ctx, &record);
}
