/* See programs.h. */
#include "programs.h"

#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

static int must(long result)
{
    if (result < 0)
        exit(errno);
    return (int)result;
}

/* Writes /tmp/file. The argument names what it syncs, or is "append". */
static void write_file(const char *synced)
{
    char bytes[WRITTEN_BYTES];
    const int fd = must(open("/tmp/file", O_WRONLY | O_CREAT, 0600));
    if (strstr(synced, "append"))
        must(lseek(fd, 0, SEEK_END));
    must(write(fd, memset(bytes, 'x', sizeof bytes), sizeof bytes));
    if (strstr(synced, "content"))
        must(fsync(fd));
    if (strstr(synced, "name"))
        must(fsync(open("/tmp", O_RDONLY)));
}

/* Sends a byte each second, and logs each one that it receives. Machine 0 listens. */
static void exchange(const char *side)
{
    const struct sockaddr_in at = {AF_INET, htons(80), .sin_addr = {inet_addr("10.0.0.1")}};
    int fd = must(socket(AF_INET, SOCK_STREAM, 0));
    if (strcmp(side, "listen") == 0) {
        must(bind(fd, (const void *)&at, sizeof at));
        must(listen(fd, 1));
        fd = must(accept(fd, NULL, NULL));
    } else {
        must(connect(fd, (const void *)&at, sizeof at));
    }
    for (char byte = 0;; sleep(1)) {
        ssize_t n;
        must(send(fd, &byte, 1, MSG_NOSIGNAL));
        while ((n = recv(fd, &byte, 1, MSG_DONTWAIT)) > 0)
            dprintf(STDERR_FILENO, "received\n");
        if (n == 0 || errno != EAGAIN)
            exit(ECONNRESET);
    }
}

/* Sends a datagram to a group each second, and logs each one that it receives. */
static void multicast(const char *unused)
{
    const struct sockaddr_in group = {AF_INET, htons(80), .sin_addr = {inet_addr("224.0.0.1")}};
    const int fd = must(socket(AF_INET, SOCK_DGRAM, 0));
    (void)unused;
    must(bind(fd, (const void *)&group, sizeof group));
    for (char byte = 0;; sleep(1)) {
        must(sendto(fd, &byte, 1, 0, (const void *)&group, sizeof group));
        while (recv(fd, &byte, 1, MSG_DONTWAIT) > 0)
            dprintf(STDERR_FILENO, "received\n");
    }
}

static void print_clock(const char *name)
{
    struct timespec now;
    must(clock_gettime(strcmp(name, "date") == 0 ? CLOCK_REALTIME : CLOCK_MONOTONIC, &now));
    printf("%lld", (long long)now.tv_sec);
}

/* Prints a global, a local and an allocated variable that a child has changed, and its status. */
static void change_in_child(const char *text)
{
    static volatile int global;
    volatile int local = 0;
    volatile char *allocated = strdup(text);
    int status;
    global++;
    if (must(fork()) == 0)
        _exit(global = local = *allocated = 7);
    must(wait(&status));
    printf("%d %d %c %d", global, local, *allocated, WEXITSTATUS(status));
}

static void misbehave(const char *how)
{
    if (strcmp(how, "abort") == 0)
        abort();
    if (strcmp(how, "fault") == 0)
        *(volatile char *)getenv("none") = 0;
    syscall(SYS_times, NULL);
}

void programs_run(char **argv)
{
    static const struct {
        const char *name;
        void (*run)(const char *argument);
    } programs[] = {
        {"write", write_file},     {"exchange", exchange},   {"clock", print_clock},
        {"fork", change_in_child}, {"misbehave", misbehave}, {"multicast", multicast},
    };
    for (size_t i = 0; i < sizeof programs / sizeof *programs; i++)
        if (strcmp(argv[0], programs[i].name) == 0) {
            programs[i].run(argv[1]);
            exit(0);
        }
}
