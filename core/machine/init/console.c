/* See console.h. */
#include "machine/init/console.h"

#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <unistd.h>

#include "lib/base/assert.h"
#include "lib/base/str_buffer.h"
#include "lib/base/version.h"
#include "machine/rescue/rescue.h"

enum { DRAW_DELAY_MS = 1000, MONITOR_REFRESH_MS = 10000, SERIAL_REFRESH_MS = 60000 };

#define CLEAR_SCREEN "\033[H\033[J"

static PRINTF_LIKE(2, 3) void put(struct console *c, const char *fmt, ...)
{
    size_t room = sizeof c->screen - c->screen_bytes;
    va_list ap;
    va_start(ap, fmt);
    bool fits = str_vformat(c->screen + c->screen_bytes, room, fmt, ap);
    va_end(ap);
    c->screen_bytes += fits ? strlen(c->screen + c->screen_bytes) : room - 1;
}

/* Messages can quote a file or a server, whose control characters must not reach a terminal. */
static void put_message(struct console *c, const char *text)
{
    size_t at = c->screen_bytes;
    put(c, "%s", text);
    for (; at < c->screen_bytes; at++)
        if ((unsigned char)c->screen[at] < ' ')
            c->screen[at] = ' ';
    put(c, "\r\n");
}

static void put_field(struct console *c, const char *label, const char *text)
{
    if (!text[0])
        return;
    put(c, "  %-10s  ", label);
    put_message(c, text);
}

static void put_addresses(struct console *c, const struct role_start *start)
{
    char text[NET_ADDR_TEXT];
    put(c, "  addresses  ");
    for (size_t i = 0; i < start->net.addr_count; i++)
        put(c, " %s", net_addr_format(&start->net.addrs[i], false, text));
    put(c, "%s\r\n", start->net.addr_count ? "" : " none yet");
}

static void put_web_console(struct console *c, const struct role_start *start)
{
    char text[NET_ADDR_TEXT];
    struct net_addr own = start->net.addrs[0];
    own.port = start->listen.port;
    if (start->with_control && start->web_console && (start->endpoint[0] || start->net.addr_count))
        put(c, "  web         https://%s/ui/\r\n",
            start->endpoint[0] ? start->endpoint : net_addr_format(&own, true, text));
}

static void put_processes(struct console *c)
{
    for (int i = 1; i < ROLE__COUNT; i++) {
        const struct supervised *r = &c->sup->roles[i];
        bool spare = i >= ROLE_FRONT2 && i <= ROLE_FRONT4 && r->state == ROLE_HELD;
        bool unused = c->installer && (r->state == ROLE_HELD || r->state == ROLE_STOPPED);
        if (r->state == ROLE_ABSENT || spare || unused)
            continue;
        put(c, "  %-10s  %-10s", role_get((enum role_id)i)->name, role_state_text(r->state));
        if (r->restarts)
            put(c, "  restarts %llu", (unsigned long long)r->restarts);
        put(c, "%s", r->status[0] ? "  " : "");
        put_message(c, r->status);
    }
}

/* A `node` process with a status of its own cannot reach the API, and has only old objects. */
static void put_health(struct console *c)
{
    const struct supervised *node = &c->sup->roles[ROLE_NODE];
    if (node->pid == c->sup->report.health_pid && !node->status[0])
        put_field(c, "health", c->sup->report.health);
}

static void put_lines(struct console *c, const char *indent, const char *lines)
{
    char text[CONSOLE_MESSAGE_BYTES];
    for (struct str rest = str_of(lines), line; rest.n && str_split(&rest, '\n', &line);) {
        str_shorten(text, sizeof text, line);
        put(c, "%s", indent);
        put_message(c, text);
    }
}

static void put_setup_page(struct console *c, const struct role_start *start)
{
    char text[NET_ADDR_TEXT];
    put(c, "\r\n  To install, open the setup page in a browser and enter the code.\r\n\r\n");
    for (size_t i = 0; i < start->net.addr_count; i++) {
        struct net_addr at = start->net.addrs[i];
        at.port = start->listen.port;
        put(c, "  setup page  https://%s\r\n", net_addr_format(&at, true, text));
    }
    if (!start->net.addr_count)
        put_field(c, "setup page", "waiting for an address from DHCP");
    put_lines(c, "  ", c->setup_page);
    put(c, "\r\n");
}

/* It stays once a client has connected, whose user may have a long way to this screen. */
static void put_rescue_page(struct console *c, const struct role_start *start)
{
    char text[NET_ADDR_TEXT];
    struct net_addr at = start->net.addrs[0];
    at.port = RESCUE_PORT;
    if ((c->installer && !c->unhealthy) || !c->sup->rescue_code[0] || !start->net.addr_count)
        return;
    put(c, "%s  rescue      https://%s  code ", c->installer ? "\r\n" : "", net_addr_format(&at, true, text));
    put_message(c, c->sup->rescue_code);
    put(c, "  fingerprint ");
    put_message(c, c->sup->rescue_fingerprint);
}

static void put_api(struct console *c, const struct role_start *start)
{
    if (start->endpoint[0])
        put(c, "  API         https://%s\r\n", start->endpoint);
    else if (start->with_control)
        put(c, "  API         port %u of these addresses\r\n", start->listen.port);
    put_web_console(c, start);
    if (c->fingerprint[0] || start->with_control)
        put_field(c, "CA", c->fingerprint[0] ? c->fingerprint : "not known yet");
}

static void render(struct console *c)
{
    const struct role_start *start = &c->sup->start;
    c->screen_bytes = 0;
    put(c, CLEAR_SCREEN "\r\nKeelson %s  %s\r\n", c->version, start->node_name);
    put_addresses(c, start);
    if (c->setup_page[0])
        put_setup_page(c, start);
    else if (!c->installer)
        put_api(c, start);
    put_processes(c);
    put_health(c);
    if (!c->installer && (c->unhealthy || c->sup->state.locked || c->sup->roles[ROLE_RESCUE].pid))
        put_field(c, "port 10270", c->sup->rescue_notice);
    put_rescue_page(c, start);
    for (int i = 0; i < NOTICE__COUNT; i++)
        put_field(c, "NOTE", c->notices[i]);
    put_lines(c, "    ", c->details);
    put_field(c, "last error", c->error);
}

static bool is_monitor(const struct console_terminal *t)
{
    return cstr_eq(t->name, "tty1");
}

static bool is_open(const struct console *c, const char *name)
{
    for (size_t i = 0; i < c->terminal_count; i++)
        if (cstr_eq(c->terminals[i].name, name))
            return true;
    return false;
}

static void open_new_terminals(struct console *c)
{
    static const char no_blanking_no_cursor[] = "\033[9;0]\033[?25l";
    char names[TERMINALS_MAX][TERMINAL_NAME_BYTES];
    size_t count = terminals_list(names);
    for (size_t i = 0; i < count && c->terminal_count < TERMINALS_MAX; i++) {
        int fd = is_open(c, names[i]) ? -1 : terminal_open(names[i]);
        if (fd < 0)
            continue;
        struct console_terminal *t = &c->terminals[c->terminal_count++];
        *t = (struct console_terminal){.fd = fd};
        STR_MUST_COPY(t->name, sizeof t->name, str_of(names[i]));
        if (is_monitor(t))
            (void)!write(fd, no_blanking_no_cursor, sizeof no_blanking_no_cursor - 1);
    }
}

/* Returns false if the terminal has hung up. */
static bool send_screen(struct console *c, struct console_terminal *t, bool changed)
{
    int64_t now_ms = loop_now_ms(c->loop);
    int64_t refresh_ms = is_monitor(t) ? MONITOR_REFRESH_MS : SERIAL_REFRESH_MS;
    if (changed || now_ms - t->drawn_ms >= refresh_ms) {
        t->sent_bytes = 0;
        t->drawn_ms = now_ms;
    }
    if (t->sent_bytes == c->screen_bytes)
        return true;
    char text[sizeof c->screen];
    const size_t columns = terminal_columns(t->fd); /* a serial port has none */
    memcpy(text, c->screen, c->screen_bytes);
    if (columns)
        str_wrap_lines(text, c->screen_bytes, columns);
    ssize_t n = write(t->fd, text + t->sent_bytes, c->screen_bytes - t->sent_bytes);
    if (n < 0)
        return errno == EAGAIN; /* output is stopped: the next refresh tries again */
    t->sent_bytes += (size_t)n;
    if (t->sent_bytes < c->screen_bytes)
        console_changed(c);
    return true;
}

static void draw(void *ctx)
{
    struct console *c = ctx;
    open_new_terminals(c);
    render(c);
    uint64_t hash = str_hash(str_make(c->screen, c->screen_bytes));
    for (size_t i = c->terminal_count; i-- > 0;) {
        if (send_screen(c, &c->terminals[i], hash != c->screen_hash))
            continue;
        close(c->terminals[i].fd); /* the next drawing opens it again */
        c->terminals[i] = c->terminals[--c->terminal_count];
    }
    c->screen_hash = hash;
    loop_timer_set(c->loop, &c->refresh, MONITOR_REFRESH_MS);
}

void console_init(struct console *c, struct loop *loop, const struct supervisor *sup)
{
    *c = (struct console){.loop = loop, .sup = sup};
    STR_MUST_COPY(c->version, sizeof c->version, str_of(keelson_version));
    open_new_terminals(c);
    loop_timer_init(&c->timer, draw, c);
    loop_timer_init(&c->refresh, draw, c);
    /* Setting both now reserves their slots in the loop. */
    loop_timer_set(loop, &c->timer, DRAW_DELAY_MS);
    loop_timer_set(loop, &c->refresh, MONITOR_REFRESH_MS);
}

void console_changed(struct console *c)
{
    if (!loop_timer_armed(&c->timer))
        loop_timer_set(c->loop, &c->timer, DRAW_DELAY_MS);
}

void console_error(struct console *c, const char *text)
{
    str_shorten(c->error, sizeof c->error, str_of(text));
    console_changed(c);
}

void console_notice(struct console *c, enum console_subject subject, const char *text)
{
    ASSERT(subject < NOTICE__COUNT);
    str_shorten(c->notices[subject], sizeof c->notices[subject], str_of(text));
    console_changed(c);
}

void console_details(struct console *c, struct str lines)
{
    str_shorten(c->details, sizeof c->details, lines);
    console_changed(c);
}

void console_setup_page(struct console *c, struct str lines)
{
    c->installer = true;
    str_shorten(c->setup_page, sizeof c->setup_page, lines);
    console_changed(c);
}

void console_line(struct console *c, const char *fmt, ...)
{
    char text[CONSOLE_MESSAGE_BYTES];
    va_list ap;
    va_start(ap, fmt);
    str_shorten_vformat(text, sizeof text - 2, fmt, ap);
    va_end(ap);
    int n = (int)strlen(text);
    text[n++] = '\r';
    text[n++] = '\n';
    for (size_t i = 0; i < c->terminal_count; i++)
        (void)!write(c->terminals[i].fd, text, (size_t)n);
}
