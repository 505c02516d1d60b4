/* See listeners.h. sock_diag would need modules that a host may not have loaded. */
#include "drivers/netif/listeners.h"

#include <errno.h>
#include <stdlib.h>
#include <unistd.h>

#include "lib/port/file.h"

enum { STATE_UNCONNECTED = 0x07, STATE_LISTEN = 0x0a, WORD_DIGITS = 8 };
enum { LINE_BYTES = 256, CHUNK_BYTES = 4096 };

static const struct table {
    const char *path;
    enum rules_protocol protocol;
    uint8_t family;
} tables[] = {
    {"/proc/net/tcp", RULES_TCP, 4},
    {"/proc/net/tcp6", RULES_TCP, 6},
    {"/proc/net/udp", RULES_UDP, 4},
    {"/proc/net/udp6", RULES_UDP, 6},
};

/* "  0: 0100007F:0016 00000000:0000 0A ...", where addresses are words in host byte order. False
 * for the heading. */
static bool parse_row(const char *line, uint8_t family, struct net_addr *ret_at,
                      unsigned long *ret_state)
{
    static const uint8_t mapped[12] = {[10] = 0xff, 0xff};
    const size_t words = family == 6 ? 4 : 1;
    struct net_addr at = {.family = family};
    char digits[WORD_DIGITS + 1] = {0}, *end;
    const char *p = strstr(line, ": ");
    if (!p || strlen(p) < 3 + words * WORD_DIGITS)
        return false;
    p += 2;
    for (size_t i = 0; i < words; i++, p += WORD_DIGITS) {
        memcpy(digits, p, WORD_DIGITS);
        const uint32_t word = (uint32_t)strtoul(digits, NULL, 16);
        memcpy(at.ip + i * sizeof word, &word, sizeof word);
    }
    at.port = (uint16_t)strtoul(p + 1, &end, 16);
    if (!*end || !(p = strchr(end + 1, ' ')))
        return false;
    *ret_state = strtoul(p, NULL, 16);
    *ret_at = at;
    if (family == 6 && memcmp(at.ip, mapped, sizeof mapped) == 0)
        *ret_at = (struct net_addr){
            .family = 4, .ip = {at.ip[12], at.ip[13], at.ip[14], at.ip[15]}, .port = at.port};
    return true;
}

struct reader {
    const struct table *table;
    void (*found)(void *ctx, enum rules_protocol protocol, const struct net_addr *at);
    void *ctx;
    char line[LINE_BYTES];
    size_t length;
};

/* False: the rest does not matter. TCP's listeners come before its connections, which may be many.
 */
static bool take_rows(struct reader *r, struct str text)
{
    const enum rules_protocol protocol = r->table->protocol;
    struct net_addr at;
    unsigned long state;
    for (size_t i = 0; i < text.n; i++) {
        if (text.p[i] != '\n') {
            if (r->length + 1 < sizeof r->line)
                r->line[r->length++] = text.p[i];
            continue;
        }
        r->line[r->length] = 0;
        r->length = 0;
        if (!parse_row(r->line, r->table->family, &at, &state))
            continue;
        if (state == (protocol == RULES_TCP ? STATE_LISTEN : STATE_UNCONNECTED))
            r->found(r->ctx, protocol, &at);
        else if (protocol == RULES_TCP)
            return false;
    }
    return true;
}

static int read_table(struct reader *r, struct err *err)
{
    const char *path = r->table->path;
    char chunk[CHUNK_BYTES];
    ssize_t n;
    int fd;
    if (r->table->family == 6 && !file_exists(FILE_HERE, path))
        return 0;
    int rc = file_open(FILE_HERE, path, &fd, err);
    if (rc < 0)
        return rc;
    while ((n = read(fd, chunk, sizeof chunk)) > 0)
        if (!take_rows(r, str_make(chunk, (size_t)n)))
            break;
    if (n < 0)
        rc = err_set(err, E_IO, "%s: %s", path, strerror(errno));
    close(fd);
    return rc;
}

int listeners_each(void (*found)(void *ctx, enum rules_protocol protocol,
                                 const struct net_addr *at),
                   void *ctx, struct err *err)
{
    int rc = 0;
    for (size_t i = 0; i < sizeof tables / sizeof tables[0] && rc == 0; i++)
        rc = read_table(&(struct reader){.table = &tables[i], .found = found, .ctx = ctx}, err);
    return rc;
}
