/*
 * The log of a role: one line a message on a file descriptor (standard error unless told), as
 * "<level> <role>: message". Levels are those of the kernel's log. Never put a token, a key or a
 * password into a message.
 */
#ifndef BASE_LOG_H
#define BASE_LOG_H

#include "lib/base/err.h"

enum log_level { LOG_ERR = 3, LOG_WARN = 4, LOG_INFO = 6, LOG_DEBUG = 7 };

void log_init(const char *role, int fd, enum log_level most); /* role: kept, not copied */
void log_level_set(enum log_level most);
void log_write(enum log_level level, const char *fmt, ...) PRINTF_LIKE(2, 3);

#define log_err(...) log_write(LOG_ERR, __VA_ARGS__)
#define log_warn(...) log_write(LOG_WARN, __VA_ARGS__)
#define log_info(...) log_write(LOG_INFO, __VA_ARGS__)
#define log_debug(...) log_write(LOG_DEBUG, __VA_ARGS__)

#endif
