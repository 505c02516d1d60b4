/* One write(2) a line, cut at 1 KiB, control bytes made visible. See log.h. */
#include "lib/base/log.h"

#include <stdarg.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "lib/base/assert.h"

static struct {
    const char *role;
    int fd;
    enum log_level most;
    bool kmsg; /* fd is /dev/kmsg, which takes a line's level as "<N>" and shows errors on the console */
} logger = {"keelson", 2, LOG_INFO, false};

void log_init(const char *role, int fd, enum log_level most)
{
    struct stat st;
    logger.kmsg = fstat(fd, &st) == 0 && S_ISCHR(st.st_mode) && st.st_rdev == makedev(1, 11);
    logger.role = role;
    logger.fd = fd;
    logger.most = most;
}

void log_level_set(enum log_level most)
{
    logger.most = most;
}

void log_write(enum log_level level, const char *fmt, ...)
{
    static const char *const names[] = {
        [LOG_ERR] = "error", [LOG_WARN] = "warning", [LOG_INFO] = "info", [LOG_DEBUG] = "debug"};
    char line[1024];
    if (level > logger.most)
        return;
    int head = logger.kmsg ? snprintf(line, sizeof line, "<%d>", (int)level) : 0;
    head += snprintf(line + head, sizeof line - (size_t)head, "%s %s: ", names[level], logger.role);
    va_list ap;
    va_start(ap, fmt);
    int n = vsnprintf(line + head, sizeof line - (size_t)head - 1, fmt, ap);
    va_end(ap);
    n = n < 0 ? head : head + n;
    if (n > (int)sizeof line - 2)
        n = (int)sizeof line - 2;
    for (int i = head; i < n; i++)
        if ((unsigned char)line[i] < ' ')
            line[i] = ' ';
    line[n++] = '\n';
    ssize_t ignored = write(logger.fd, line, (size_t)n);
    (void)ignored;
}

void assert_failed(const char *file, int line, const char *expr)
{
    log_err("assertion failed at %s:%d: %s", file, line, expr);
    abort();
}
