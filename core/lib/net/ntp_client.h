/*
 * Polls NTP servers (lib/net/sntp.h), given by name or address, and reports each measurement. It
 * stays with a server while that responds, and tries the others in order when it does not. The poll
 * interval grows from 32 s to 1024 s while the clock holds its time. It never sets the clock.
 */
#ifndef WIRE_NTP_CLIENT_H
#define WIRE_NTP_CLIENT_H

#include "lib/net/resolve.h"

enum { NTP_MAX_SERVERS = 4, NTP_SERVER_NAME = 254 };

struct ntp_servers {
    char names[NTP_MAX_SERVERS][NTP_SERVER_NAME];
    size_t count;
    struct net_addr resolvers[RESOLVE_RESOLVERS];
    size_t resolver_count;
};

struct ntp_sample {
    int64_t base_ns;    /* the server's time minus the monotonic clock; does not age */
    int64_t error_ns;   /* see sntp_response */
    unsigned poll_s;    /* until the next sample */
    bool step;          /* the clock is too far off to be slewed */
    const char *server; /* as it is configured */
};

struct ntp_client_options {
    struct loop *loop;
    struct net net;
    int64_t (*monotonic_ns)(void); /* read at each call, unlike the loop's */
    /* After the first sample, a step is reported only when two measurements in a row agree. */
    void (*sample)(void *ctx, const struct ntp_sample *sample);
    /* All servers have failed; `why` is about the last one. They are tried again. */
    void (*failed)(void *ctx, const char *why);
    void *ctx;
};

struct ntp_client;

int ntp_client_new(const struct ntp_client_options *o, struct ntp_client **ret_client) MUST_CHECK;
void ntp_client_free(struct ntp_client *c); /* accepts NULL */
/* Starts polling at once, unless these are the current servers. A count of 0 stops it. */
void ntp_client_set_servers(struct ntp_client *c, const struct ntp_servers *servers);
/* The network has changed: a client that is backing off tries again now. */
void ntp_client_retry(struct ntp_client *c);

#endif
