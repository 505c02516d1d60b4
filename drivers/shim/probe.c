/* See probe.h. It runs inside a container, and uses libc's resolver as an application would. */
#include "drivers/shim/probe.h"

#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <netdb.h>
#include <stdbool.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <unistd.h>

#include "lib/base/err.h"

enum { TOKEN_BYTES = 128, CONNECT_S = 3 };

static int read_token(const char *path, char ret_token[TOKEN_BYTES], struct err *err)
{
    const int fd = open(path, O_RDONLY | O_CLOEXEC);
    const ssize_t n = fd < 0 ? -1 : read(fd, ret_token, TOKEN_BYTES - 1);
    const int rc = n < 0 ? err_set_errno(err, "a pod cannot read %s on its volume", path) : 0;
    if (n >= 0)
        ret_token[n] = 0;
    if (fd >= 0)
        close(fd);
    return rc;
}

static int write_text(const char *path, const char *text, struct err *err)
{
    const int fd = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    const int rc = fd < 0 || write(fd, text, strlen(text)) < 0
                       ? err_set_errno(err, "a pod cannot write %s on its volume", path)
                       : 0;
    if (fd >= 0)
        close(fd);
    return rc;
}

static int connect_to(const struct addrinfo *service, struct err *err)
{
    const struct timeval limit = {.tv_sec = CONNECT_S};
    struct sockaddr_in addr;
    memcpy(&addr, service->ai_addr, sizeof addr);
    const char *ip = inet_ntoa(addr.sin_addr);
    const int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    int rc = 0;
    if (fd < 0 || setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &limit, sizeof limit) < 0 ||
        connect(fd, service->ai_addr, service->ai_addrlen) < 0)
        rc = err_set(err, E_UNAVAILABLE,
                     "a pod cannot connect to the Service default/kubernetes at %s:443: %s", ip,
                     strerror(errno == EINPROGRESS ? ETIMEDOUT : errno));
    if (fd >= 0)
        close(fd);
    return rc;
}

static enum probe_exit check_service(const char *host, const char *port, struct err *err)
{
    const struct addrinfo hints = {.ai_family = AF_INET, .ai_socktype = SOCK_STREAM};
    struct addrinfo *service;
    int rc = getaddrinfo(host, port, &hints, &service);
    if (rc != 0) {
        err_set(err, E_UNAVAILABLE, "a pod cannot look up %s in the cluster's DNS: %s", host,
                rc == EAI_AGAIN ? "it fails or does not respond" : gai_strerror(rc));
        return PROBE_LOOKUP_FAILED;
    }
    rc = strcmp(port, "0") == 0 ? 0 : connect_to(service, err);
    freeaddrinfo(service);
    return rc < 0 ? PROBE_CONNECT_FAILED : PROBE_PASSED;
}

int probe_main(const char *token_path, const char *scratch_path, const char *host, const char *port)
{
    char token[TOKEN_BYTES] = "", copy[TOKEN_BYTES] = "";
    struct err err = {0};
    const bool copied = read_token(token_path, token, &err) == 0 &&
                        write_text(scratch_path, token, &err) == 0 &&
                        read_token(scratch_path, copy, &err) == 0;
    const enum probe_exit code = copied ? check_service(host, port, &err) : PROBE_VOLUME_FAILED;
    if (write_text(PROBE_MESSAGE_PATH, code == PROBE_PASSED ? copy : err.text, NULL) < 0)
        return PROBE_VOLUME_FAILED;
    return (int)code;
}
