/*
 * New TCP connections to all Services in a scattered order, one at a time, for a second. The one
 * process is the client in its own network namespace and the server in another, so nothing waits
 * for a wake-up.
 *
 *   connect_bench SERVER_NAMESPACE FIRST_ADDRESS COUNT
 *
 * Prints connections a second, and the median and 99th percentile of connect() in microseconds.
 */
#include <arpa/inet.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

#include "kernel-glue/netlink/netlink.h"

enum { MOST = 50000, RUN_US = 1000000, SERVICE_PORT = 80, SERVER_PORT = 8080, STRIDE = 7919 };

static double now_us(void)
{
    struct timespec t;
    clock_gettime(CLOCK_MONOTONIC, &t);
    return (double)t.tv_sec * 1e6 + (double)t.tv_nsec / 1e3;
}

static void must(bool done, const char *what)
{
    if (done)
        return;
    perror(what);
    exit(1);
}

static int by_size(const void *a, const void *b)
{
    return (*(const double *)a > *(const double *)b) - (*(const double *)a < *(const double *)b);
}

static double connect_once(int server, uint32_t ip)
{
    const struct sockaddr_in to = {AF_INET, htons(SERVICE_PORT), {htonl(ip)}, {0}};
    const struct linger reset = {1, 0};
    const int fd = socket(AF_INET, SOCK_STREAM, 0);
    must(fd >= 0 && setsockopt(fd, SOL_SOCKET, SO_LINGER, &reset, sizeof reset) == 0, "socket");
    const double began = now_us();
    must(connect(fd, (const struct sockaddr *)&to, sizeof to) == 0, "connect");
    const double took = now_us() - began;
    const int accepted = accept(server, NULL, NULL);
    must(accepted >= 0, "accept");
    close(fd);
    close(accepted);
    return took;
}

int main(int argc, char **argv)
{
    static double took[MOST];
    const struct sockaddr_in any = {.sin_family = AF_INET, .sin_port = htons(SERVER_PORT)};
    int server = -1;
    size_t done = 0;
    must(argc == 4, "connect_bench SERVER_NAMESPACE FIRST_ADDRESS COUNT");
    const uint32_t first = ntohl(inet_addr(argv[2]));
    uint64_t count = 0;
    must(str_to_u64(str_make(argv[3], strlen(argv[3])), &count) == 0, argv[3]);
    const int space = open(argv[1], O_RDONLY);
    must(count && space >= 0 && netlink_socket_in(space, AF_INET, SOCK_STREAM, 0, &server) == 0,
         argv[1]);
    must(bind(server, (const struct sockaddr *)&any, sizeof any) == 0 && listen(server, 8) == 0,
         "listen");
    const double began = now_us();
    for (; done < MOST && now_us() - began < RUN_US; done++)
        took[done] = connect_once(server, first + (uint32_t)(done * STRIDE % count));
    const double rate = (double)done * 1e6 / (now_us() - began);
    qsort(took, done, sizeof *took, by_size);
    printf("%f %f %f\n", rate, took[done / 2], took[done * 99 / 100]);
    return 0;
}
