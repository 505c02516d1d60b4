/*
 * The status screen: node name, addresses, API endpoint, processes, health, notices and the last error.
 * It appears on the monitor and on every serial console, and is redrawn at most once a second when
 * something has changed. It is also redrawn periodically, because kernel messages scroll it away
 * and a serial cable can be plugged in at any time.
 *
 * Never waits for a terminal: what does not fit its buffer is sent a second later.
 */
#ifndef INIT_CONSOLE_H
#define INIT_CONSOLE_H

#include "machine/init/supervisor.h"
#include "kernel-glue/boot/terminals.h"

/* Each subject has at most one notice. They are shown in this order. */
enum console_subject {
    NOTICE_DISK,
    NOTICE_CONFIG,
    NOTICE_SECRETS,
    NOTICE_INSTALL,
    NOTICE_NOCLOUD,
    NOTICE_IDENTITY,
    NOTICE_RESTORE,
    NOTICE_HOST_PATHS,
    NOTICE_NETWORK,
    NOTICE_CLUSTER,
    NOTICE_TIME,
    NOTICE_DRIVERS,
    NOTICE_KERNEL,
    NOTICE__COUNT,
};

enum { CONSOLE_MESSAGE_BYTES = 640, CONSOLE_DETAILS_BYTES = 4096, CONSOLE_SCREEN_BYTES = 16384 };

struct console_terminal {
    char name[TERMINAL_NAME_BYTES];
    int fd;
    size_t sent_bytes; /* of the current screen */
    int64_t drawn_ms;
};

struct console {
    struct loop *loop;
    const struct supervisor *sup;
    struct console_terminal terminals[TERMINALS_MAX];
    size_t terminal_count;
    struct loop_timer timer, refresh;
    char version[64], fingerprint[48];
    bool unhealthy; /* shows how to connect to the rescue port */
    char error[CONSOLE_MESSAGE_BYTES], notices[NOTICE__COUNT][CONSOLE_MESSAGE_BYTES];
    char details[CONSOLE_DETAILS_BYTES];
    bool installer; /* it has no API, and starts few processes */
    char setup_page[CONSOLE_MESSAGE_BYTES];
    char screen[CONSOLE_SCREEN_BYTES];
    size_t screen_bytes;
    uint64_t screen_hash;
};

void console_init(struct console *c, struct loop *loop, const struct supervisor *sup);
/* Something that is shown has changed. */
void console_changed(struct console *c);
/* Replaces the last error; "" clears it. */
void console_error(struct console *c, const char *text);
/* Replaces the notice of one subject, which stays on the screen; "" clears it. */
void console_notice(struct console *c, enum console_subject subject, const char *text);
/* Replaces the lines that follow the notices, such as a table; "" clears them. */
void console_details(struct console *c, struct str lines);
/* On an installer: shows the setup page's addresses and these lines; "" hides them. */
void console_setup_page(struct console *c, struct str lines);
/* Prints a line at once, for boot and shutdown. */
void console_line(struct console *c, const char *fmt, ...) PRINTF_LIKE(2, 3);

#endif
