/*
 * A packet capture in the pcap format. See repair.h.
 *
 * The header is written when the capture begins. The packets stay in memory until it has ended:
 * sending them at once would make the capture record itself.
 */
#include <inttypes.h>

#include "drivers/repair/output.h"
#include "kernel-glue/abi/path.h"
#include "kernel-glue/boot/capture.h"
#include "kernel-glue/boot/clock.h"
#include "lib/base/log.h"
#include "lib/port/repair.h"
#include "machine/init/operations/logs.h"
#include "machine/init/operations/repair.h"

enum { LINKTYPE_LINUX_SLL2 = 276, SECOND_US = 1000000, MILLISECOND_NS = 1000000 };

struct pcap_header {
    uint32_t magic;
    uint16_t major, minor;
    uint32_t reserved[2], snap_bytes, link_type;
};

struct pcap_record {
    uint32_t s, us, stored_bytes, size_bytes;
    struct capture_link_header link;
};

struct capture {
    struct capture_filter filter;
    int64_t seconds, max_bytes, packet_bytes;
    int socket_fd, out_fd;
    struct buf records;
};

static int read_number(const struct json *arguments, const char *name, int64_t min, int64_t max,
                       int64_t *value, struct err *err)
{
    const struct str text = json_path_str(arguments, name);
    if (text.n && (str_to_i64(text, value) < 0 || *value < min || *value > max))
        return err_set(err, E_INVALID, "%s must be between %" PRId64 " and %" PRId64, name, min,
                       max);
    return 0;
}

static int read_arguments(const struct json *arguments, struct capture *c, struct err *err)
{
    const struct str host = json_path_str(arguments, "host");
    int64_t port = 0;
    int rc = read_number(arguments, "port", 1, UINT16_MAX, &port, err);
    if (rc == 0)
        rc = read_number(arguments, "seconds", 1, CAPTURE_MAX_S, &c->seconds, err);
    if (rc == 0)
        rc = read_number(arguments, "maxBytes", CAPTURE_MIN_BYTES, CAPTURE_MAX_BYTES, &c->max_bytes,
                         err);
    if (rc == 0)
        rc = read_number(arguments, "packetBytes", CAPTURE_PACKET_MIN_BYTES,
                         CAPTURE_PACKET_MAX_BYTES, &c->packet_bytes, err);
    if (rc == 0 && host.n && net_addr_parse(host, false, &c->filter.host) < 0)
        rc = err_set(err, E_INVALID, "host must be an IP address");
    c->filter.interface = json_path_cstr(arguments, "interface");
    c->filter.port = (uint16_t)port;
    return rc;
}

/* False: it does not fit, which ends the capture. */
static bool add_packet(struct capture *c, const struct capture_packet *p, struct str stored)
{
    const struct pcap_record r = {.s = (uint32_t)(p->time_us / SECOND_US),
                                  .us = (uint32_t)(p->time_us % SECOND_US),
                                  .stored_bytes = (uint32_t)(sizeof r.link + stored.n),
                                  .size_bytes = (uint32_t)(sizeof r.link + p->size_bytes),
                                  .link = p->link};
    if (sizeof(struct pcap_header) + buf_len(&c->records) + sizeof r + stored.n >
        (size_t)c->max_bytes)
        return false;
    buf_append(&c->records, &r, sizeof r);
    buf_append_str(&c->records, stored);
    return !c->records.failed;
}

static int collect(struct capture *c, struct err *err)
{
    const size_t room = (size_t)c->packet_bytes - sizeof(struct capture_link_header);
    const int64_t end_ms = clock_monotonic_ns() / MILLISECOND_NS + c->seconds * 1000;
    CLEANUP_FREE char *bytes = mem_alloc(room);
    struct capture_packet p = {0};
    int rc = 0;
    for (int64_t left_ms;
         bytes && rc >= 0 && (left_ms = end_ms - clock_monotonic_ns() / MILLISECOND_NS) > 0;) {
        rc = capture_receive(c->socket_fd, bytes, room, &p, err);
        if (rc == 0)
            rc = output_wait(c->out_fd, c->socket_fd, (int)left_ms, err);
        else if (rc > 0 &&
                 !add_packet(c, &p, str_make(bytes, p.size_bytes < room ? p.size_bytes : room)))
            break;
    }
    if (p.dropped)
        log_warn("packet capture: the kernel dropped %u packets; use a filter", p.dropped);
    if (!bytes || c->records.failed)
        return err_set(err, E_NOMEM, "out of memory");
    return rc < 0 ? rc : 0;
}

int operation_capture(struct operation_call *call, struct err *err)
{
    struct capture c = {.seconds = CAPTURE_DEFAULT_S,
                        .max_bytes = CAPTURE_DEFAULT_BYTES,
                        .packet_bytes = CAPTURE_PACKET_MAX_BYTES,
                        .socket_fd = -1,
                        .out_fd = call->input_fd};
    int rc = repair_begin(call, err);
    if (rc < 0 || (rc = read_arguments(call->arguments, &c, err)) < 0 ||
        (rc = capture_open(&c.filter, &c.socket_fd, err)) < 0)
        return rc;
    const struct pcap_header header = {.magic = 0xa1b2c3d4,
                                       .major = 2,
                                       .minor = 4,
                                       .snap_bytes = (uint32_t)c.packet_bytes,
                                       .link_type = LINKTYPE_LINUX_SLL2};
    buf_init(&c.records, (size_t)c.max_bytes);
    rc = logs_drop_rights(err);
    if (rc == 0)
        rc = output_write(c.out_fd, str_make(&header, sizeof header), err);
    if (rc == 0)
        rc = collect(&c, err);
    path_close(&c.socket_fd);
    if (rc == 0)
        rc = output_write(c.out_fd, buf_str(&c.records), err);
    buf_done(&c.records);
    return rc;
}
