/*
 * A stream connection over the loop: plain or TLS, buffered, with back-pressure and deadlines.
 * Callbacks run from the loop; freeing the connection from inside any of them is fine.
 *
 * Memory: an idle connection holds no buffers of its own.
 */
#ifndef WIRE_CONN_H
#define WIRE_CONN_H

#include "lib/base/buf.h"
#include "lib/loop/loop.h"
#include "lib/port/net.h"
#include "lib/port/tls.h"

struct conn;

struct conn_handlers {                         /* all but `closed` may be NULL */
    void (*opened)(void *ctx);                 /* connected, and the TLS handshake is done */
    void (*data)(void *ctx, struct str bytes); /* plain text, all of it taken */
    /* Output fell below CONN_LOW after having been above it. (A writer that waits for this may stop
     * at any mark above, CONN_HIGH being the usual one, and never waits in vain.) */
    void (*drained)(void *ctx);
    /* The end, once, never after conn_free. rc 0: the peer closed in order. */
    void (*closed)(void *ctx, int rc, const char *message);
};

enum { CONN_LOW = 32 * 1024, CONN_HIGH = 256 * 1024, CONN_OUTPUT_MAX = 16 * 1024 * 1024 };
enum { CONN_STALL_MS = 60 * 1000 };
/* linger_ms for exec, attach and port-forward. They cross several connections, and the buffers of
 * each one hide a slow reader's progress from the previous one. */
enum { CONN_RELAYED_LINGER_MS = 5 * 60 * 1000 };

/* Connections that can be aborted together, whoever owns them by then. It must outlive them. */
struct conn_group {
    struct list members;
};

struct conn_options {
    struct loop *loop;
    struct net net;
    struct tls_context *tls;              /* NULL: plain; outlives the connection */
    const char *server_name;              /* TLS client: verified name */
    int handshake_ms;                     /* connect and handshake together; 0: 10 s */
    bool bulk;                            /* `data` may get 64 KB at once, not only 16 */
    int linger_ms;                        /* of conn_finish; 0: 10 s */
    struct conn_group *group;             /* or NULL */
    const struct conn_handlers *handlers; /* kept */
    void *ctx;
};

int conn_connect(const struct conn_options *o, const struct net_addr *to,
                 struct conn **ret_conn) MUST_CHECK;
/* Takes fd over on success. */
int conn_adopt(const struct conn_options *o, int fd, struct conn **ret_conn) MUST_CHECK;
void conn_free(struct conn *c); /* closes at once; accepts NULL */

/* A plain connection on which nothing was written becomes a TLS server's. hello: what was read of it
 * already. `opened` follows. */
int conn_accept_tls(struct conn *c, struct tls_context *tls, struct str hello) MUST_CHECK;
void conn_set_handlers(struct conn *c, const struct conn_handlers *handlers, void *ctx);
/* Queues bytes. -E_TOO_LARGE without memory, or past CONN_OUTPUT_MAX (the caller ignored
 * back-pressure): the connection then closes. -E_CLOSED. */
int conn_write(struct conn *c, struct str bytes) MUST_CHECK;
size_t conn_unsent(const struct conn *c);     /* 0 once it has ended */
void conn_pause(struct conn *c, bool paused); /* stops reading: the peer feels it */
/* Bytes that were read too far: delivered again first, in a later turn of the loop. */
int conn_unread(struct conn *c, struct str bytes) MUST_CHECK;
/* Sends what is queued, however long that takes, then closes our side. Input is read and dropped
 * meanwhile, since closing with unread input would reset the connection. `closed` comes when the
 * peer has closed too, or linger_ms after it has acknowledged everything. It comes with -E_TIMEOUT
 * if the peer accepts none of the remaining output for linger_ms, but at least CONN_STALL_MS. */
void conn_finish(struct conn *c);
/* The same for a peer that will send nothing more: its end is not waited for. */
void conn_finish_unheard(struct conn *c);
void conn_set_linger(struct conn *c, int linger_ms); /* before conn_finish */
/* For an owner with its own timeouts: the peer may stop reading for any length of time. */
void conn_allow_backpressure(struct conn *c);
/* For a connection whose input is relayed to a possibly slow reader. When a write fails, output is
 * dropped (-E_CLOSED), but all that the peer has sent is delivered before `closed`. */
void conn_keep_input(struct conn *c);

/* Ends the connection with -E_TIMEOUT after ms, whatever is transferred; 0: none. Not for the
 * length of a transfer. A connection has one deadline: this and the next function replace it. */
void conn_deadline(struct conn *c, int ms);
enum conn_progress_kind {
    CONN_SENDING = 1,   /* as conn_output_advanced */
    CONN_RECEIVING = 2, /* any byte arrives, or the owner has paused reading */
};
/* Ends it with -E_TIMEOUT after ms without progress of these kinds, up to a quarter later. */
void conn_progress_deadline(struct conn *c, int ms, unsigned kinds);

struct conn_sample { /* zeroed before the first use */
    int64_t acknowledged;
    bool backlog; /* output was waiting, here or in the kernel */
};
/* Was output waiting at *sample, and has the peer acknowledged some of it? Updates *sample. For
 * owners with their own timer, who call it CONN_SAMPLES times per timeout. Makes a system call. */
bool conn_output_advanced(struct conn *c, struct conn_sample *sample);
enum { CONN_SAMPLES = 4 };

void conn_group_init(struct conn_group *g);
/* Ends the established connections that `matches` selects, and drops their output. Their owners
 * get `closed` during the call, so it must not be made from one of their callbacks. */
void conn_group_abort(struct conn_group *g, bool (*matches)(const void *ctx, struct conn *c),
                      const void *ctx, int rc, const char *message);

struct tls *conn_tls(struct conn *c); /* NULL when plain; for the peer's certificate */
bool conn_is_open(const struct conn *c);

#endif
