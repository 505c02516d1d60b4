/* A LAN with a simulated clock, a DHCP server and one other host, for dhcp_lease_test.c. It
 * replaces kernel-glue/boot/packet.c. The clock jumps whenever the loop would wait. */
#ifndef TESTS_UNIT_MAIN_DHCP_LAN_H
#define TESTS_UNIT_MAIN_DHCP_LAN_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "drivers/loop/epoll.h"
#include "kernel-glue/boot/packet.h"
#include "lib/loop/loop.h"

enum { DISCOVER = 1, OFFER, REQUEST, DECLINE, ACK, NAK, RELEASE, MESSAGE_TYPES };
enum { SERVER = 1, STRANGER = 9, FIRST_ADDRESS = 50 }; /* last bytes of MAC and IP addresses */
enum { FRAME_BYTES = 1600, IP_AT = 14, UDP_AT = 34, DHCP_AT = 42, OPTIONS_AT = DHCP_AT + 240 };

static struct lan {
    struct poll real;
    int64_t now_ms;
    int fd;    /* the far end of the node's packet socket; -1: none */
    int waits; /* of the loop */

    bool server_is_off;
    uint32_t lease_s;
    uint8_t offered;          /* grows with each DHCPDECLINE */
    uint8_t stranger_address; /* for which the other host responds to ARP; 0: none */

    int heard[MESSAGE_TYPES]; /* also while the server is off */
    int unicast_requests;
    uint8_t requested; /* option 50 of the last message; or 0 */
} lan;

int packet_open(const char *card, enum packet_use use, int *ret_fd, struct packet_card *ret_card,
                struct err *error)
{
    int pair[2];
    (void)card, (void)use, (void)ret_card, (void)error;
    assert_int_equal(socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_NONBLOCK, 0, pair), 0);
    if (lan.fd >= 0)
        close(lan.fd);
    lan.fd = pair[0];
    *ret_fd = pair[1];
    return 0;
}

ssize_t packet_receive(int fd, void *frame, size_t room)
{
    return recv(fd, frame, room, 0);
}

/* A broadcast from the host with this MAC address. */
static void lan_send(uint8_t *frame, size_t size, uint8_t from, unsigned type)
{
    memset(frame, 0xff, 6);
    memcpy(frame + 6, (uint8_t[]){2, 0, 0, 0, 0, from, (uint8_t)(type >> 8), (uint8_t)type}, 8);
    assert_int_equal(send(lan.fd, frame, size, 0), size);
}

/* operation: 1 for a request, 2 for a reply. target: a MAC and an IP address. */
static void lan_send_arp(uint8_t operation, uint8_t from, uint8_t address, const uint8_t *target)
{
    uint8_t frame[42] = {[14] = 0, 1, 8, 0, 6, 4, 0, operation};
    memcpy(frame + 22, (uint8_t[]){2, 0, 0, 0, 0, from, 192, 168, 7, address}, 10);
    memcpy(frame + 32, target, 10);
    lan_send(frame, sizeof frame, from, 0x806);
}

static void lan_hear_arp(const uint8_t *frame)
{
    const bool is_request = frame[21] == 1;
    const uint8_t wanted = frame[41];
    if (is_request && wanted == SERVER) /* as its router does, also while it is off */
        lan_send_arp(2, SERVER, SERVER, frame + 22);
    else if (is_request && wanted == lan.stranger_address)
        lan_send_arp(2, STRANGER, wanted, frame + 22);
}

static void lan_send_dhcp(const uint8_t *request, uint8_t type)
{
    static const uint8_t ip[] = {0x45, 0, 1,   72,  0, 0, 0,   0,   64,  17,
                                 0,    0, 192, 168, 7, 1, 255, 255, 255, 255};
    static const char options[] = "\x36\4\xc0\xa8\7\1" /* server */
                                  "\1\4\xff\xff\xff\0" /* netmask */
                                  "\3\4\xc0\xa8\7\1"   /* router */
                                  "\6\4\xc0\xa8\7\1"   /* DNS */
                                  "\xff";
    const uint8_t high = (uint8_t)(lan.lease_s >> 8), low = (uint8_t)lan.lease_s;
    uint8_t frame[DHCP_AT + 300] = {0};
    uint32_t sum = 0;
    memcpy(frame + IP_AT, ip, sizeof ip);
    for (size_t i = 0; i < sizeof ip; i += 2)
        sum += (uint32_t)ip[i] << 8 | ip[i + 1];
    sum = ~(sum % 0xffff);
    memcpy(frame + IP_AT + 10, (uint8_t[]){(uint8_t)(sum >> 8), (uint8_t)sum}, 2);
    memcpy(frame + UDP_AT, (uint8_t[]){0, 67, 0, 68, 1, 52}, 6);
    memcpy(frame + DHCP_AT, request + DHCP_AT, OPTIONS_AT - DHCP_AT);
    frame[DHCP_AT] = 2;
    memcpy(frame + DHCP_AT + 16, (uint8_t[]){192, 168, 7, lan.offered}, 4);
    memcpy(frame + OPTIONS_AT, (uint8_t[]){53, 1, type, 51, 4, 0, 0, high, low}, 9);
    memcpy(frame + OPTIONS_AT + 9, options, sizeof options);
    lan_send(frame, sizeof frame, SERVER, 0x800);
}

/* The last byte of its value, or 0. */
static uint8_t lan_option(const uint8_t *frame, size_t size, uint8_t code)
{
    for (size_t i = OPTIONS_AT; i + 2 < size && frame[i] != 255;
         i += frame[i] ? 2U + frame[i + 1] : 1)
        if (frame[i] == code)
            return frame[i + 1 + frame[i + 1]];
    return 0;
}

static void lan_hear_dhcp(const uint8_t *frame, size_t size)
{
    const uint8_t type = lan_option(frame, size, 53);
    assert_in_range(type, DISCOVER, RELEASE);
    lan.heard[type]++;
    lan.unicast_requests += type == REQUEST && frame[IP_AT + 19] == SERVER;
    lan.requested = lan_option(frame, size, 50);
    lan.offered += type == DECLINE;
    if (!lan.server_is_off && (type == DISCOVER || type == REQUEST))
        lan_send_dhcp(frame, type == DISCOVER ? OFFER : ACK);
}

static int lan_wait(void *ctx, int timeout_ms, struct poll_event *events, int max)
{
    uint8_t frame[FRAME_BYTES];
    for (ssize_t n; (n = recv(lan.fd, frame, sizeof frame, 0)) > 0;)
        if (frame[13] == 6)
            lan_hear_arp(frame);
        else
            lan_hear_dhcp(frame, (size_t)n);
    const int count = lan.real.ops->wait(ctx, 0, events, max);
    if (!count && timeout_ms > 0)
        lan.now_ms += timeout_ms;
    lan.waits++;
    return count;
}

static int64_t lan_monotonic_ns(void *ctx)
{
    (void)ctx;
    return lan.now_ms * 1000000;
}

static struct loop *lan_loop(void)
{
    static struct poll_ops ops;
    struct loop *loop;
    lan.fd = -1;
    assert_int_equal(poll_epoll_open(&lan.real), 0);
    ops = *lan.real.ops;
    ops.monotonic_ns = lan_monotonic_ns;
    ops.wait = lan_wait;
    assert_int_equal(loop_new((struct poll){&ops, lan.real.ctx}, &loop), 0);
    return loop;
}

#endif
