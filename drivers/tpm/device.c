/* The way to the chip over a descriptor. See tpm.h. */
#include <errno.h>
#include <poll.h>
#include <unistd.h>

#include "drivers/tpm/tpm.h"

enum { HEAD = 10, ANSWER_MS = 30 * 1000 }; /* chips that test themselves first take seconds */

static int wait_for(int fd, short events, struct err *err)
{
    struct pollfd p = {.fd = fd, .events = events};
    int n;
    do
        n = poll(&p, 1, ANSWER_MS);
    while (n < 0 && errno == EINTR);
    return n > 0 ? 0 : n ? err_set_errno(err, "poll") : err_set(err, E_TIMEOUT, "no response within %d s", ANSWER_MS / 1000);
}

static size_t size_of(const uint8_t *head)
{
    return (size_t)head[2] << 24 | (size_t)head[3] << 16 | (size_t)head[4] << 8 | head[5];
}

/* The device wants a command in one write and gives an answer in one read; a socket in any pieces. */
static int exchange(void *ctx, struct str command, uint8_t answer[TPM_MESSAGE_MOST], size_t *ret_n, struct err *err)
{
    const int fd = (int)(intptr_t)ctx;
    size_t n = 0;
    ssize_t got;
    for (; command.n; command = str_make(command.p + got, command.n - (size_t)got)) {
        if ((got = write(fd, command.p, command.n)) >= 0)
            continue;
        got = 0;
        int rc = errno == EINTR ? 0 : errno == EAGAIN ? wait_for(fd, POLLOUT, err) : err_set_errno(err, "write");
        if (rc < 0)
            return rc;
    }
    while (n < HEAD || n < size_of(answer)) {
        int rc = wait_for(fd, POLLIN, err);
        if (rc < 0)
            return rc;
        got = read(fd, answer + n, TPM_MESSAGE_MOST - n);
        if (got < 0 && (errno == EINTR || errno == EAGAIN))
            continue;
        if (got < 0)
            return err_set_errno(err, "read");
        if (got == 0)
            return err_set(err, E_IO, "a truncated or oversized response");
        n += (size_t)got;
    }
    *ret_n = n;
    return 0;
}

static void done(void *ctx)
{
    close((int)(intptr_t)ctx);
}

int tpm_open(int fd, struct tpm *ret_tpm)
{
    const struct tpm_wire wire = {.exchange = exchange, .done = done, .ctx = (void *)(intptr_t)fd};
    return tpm_new(&wire, ret_tpm);
}
