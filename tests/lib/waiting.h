/* Waiting in C tests, whatever the machine's speed. */
#ifndef TESTS_LIB_WAITING_H
#define TESTS_LIB_WAITING_H

#include <dirent.h>
#include <fcntl.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

/* For everything that must happen. It only ends a test that has failed. As in waiting.py. */
enum { TEST_DEADLINE_S = 120, TEST_DEADLINE_MS = TEST_DEADLINE_S * 1000 };

/* Empty if the task is gone. */
static inline char *waiting_read_task(long id, const char *file, char *text, size_t size)
{
    char path[80];
    snprintf(path, sizeof path, "/proc/%ld/task/%ld/%s", id, id, file);
    const int fd = open(path, O_RDONLY | O_CLOEXEC);
    const ssize_t n = fd < 0 ? 0 : read(fd, text, size - 1);
    text[n < 0 ? 0 : n] = 0;
    if (fd >= 0)
        close(fd);
    return text;
}

/* Is it runnable, waiting for a disk, or stopped? */
static inline bool waiting_task_busy(long id)
{
    char text[64];
    const char *name_end = strrchr(waiting_read_task(id, "stat", text, sizeof text), ')');
    return name_end && strchr("RDT", name_end[2]);
}

/* Does another thread or a child have work to do? A test's clock stands still meanwhile. */
static inline bool waiting_others_busy(void)
{
    char children[1024];
    const pid_t self = gettid();
    bool busy = false;
    DIR *threads = opendir("/proc/self/task");
    for (const struct dirent *e; threads && !busy && (e = readdir(threads));) {
        const long id = strtol(e->d_name, NULL, 10);
        busy = id && id != self && waiting_task_busy(id);
    }
    if (threads)
        closedir(threads);
    char *rest = waiting_read_task(self, "children", children, sizeof children);
    for (long id; !busy && (id = strtol(rest, &rest, 10));)
        busy = waiting_task_busy(id);
    return busy;
}

#endif
