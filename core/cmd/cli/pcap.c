/* `keelson pcap`. */
#include "cmd/cli/commands.h"
#include "cmd/cli/repair.h"
#include "lib/codec/quantity.h"
#include "lib/port/repair.h"
#include "lib/port/workstation.h"

struct pcap {
    const char *words[2]; /* the node and the file */
    const char *interface, *host, *port, *packet_bytes;
    int64_t duration_ms, max_bytes;
    struct workstation_output out;
    bool begun;
};

/* The node sends the file's header when the capture begins. */
static int write_piece(void *ctx, struct str bytes, struct err *err)
{
    struct pcap *p = ctx;
    char size[TERMINAL_SIZE_TEXT];
    if (!p->begun)
        terminal_line(stderr, "Capturing on %s for %lld s, or until the file has %s.", p->words[0],
                      (long long)p->duration_ms / 1000,
                      terminal_size((uint64_t)p->max_bytes, size));
    p->begun = true;
    return workstation_output_write(&p->out, bytes, err);
}

static int capture(struct session *s, struct pcap *p, struct err *err)
{
    const char *const parameters[] = {
        "interface",   p->interface,
        "host",        p->host,
        "port",        p->port,
        "packetBytes", p->packet_bytes,
        "seconds",     arena_printf(s->arena, "%lld", (long long)p->duration_ms / 1000),
        "maxBytes",    arena_printf(s->arena, "%lld", (long long)p->max_bytes),
        NULL};
    const struct session_request r = {
        .path = repair_path(s, p->words[0], "pcap", parameters), .sink = write_piece, .ctx = p};
    int rc = workstation_output_open(&p->out, p->words[1], err);
    if (rc < 0)
        return rc;
    if (workstation_terminal_columns(p->out.fd))
        rc = err_set(err, E_INVALID, "a capture is not text: write it to a file or a pipe");
    if (rc == 0 && (rc = repair_send(s, p->words[0], r, err)) == 0)
        rc = workstation_output_commit(&p->out, err);
    if (rc == 0 && !p->out.direct)
        terminal_line(stdout, "Wrote %s.", p->words[1]);
    workstation_output_close(&p->out);
    return rc;
}

int pcap_main(const struct args *a)
{
    const char *duration = a->flags[FLAG_DURATION], *max_size = a->flags[FLAG_MAX_SIZE];
    struct pcap p = {
        .words = {a->words[0], a->words[1]},
        .interface = a->flags[FLAG_INTERFACE],
        .host = a->flags[FLAG_HOST],
        .port = a->flags[FLAG_PORT],
        .packet_bytes = a->flags[FLAG_PACKET_SIZE],
        .duration_ms = args_duration_ms(a, FLAG_DURATION, CAPTURE_DEFAULT_S * INT64_C(1000)),
        .max_bytes = max_size ? quantity_text_value(str_of(max_size)) : CAPTURE_DEFAULT_BYTES};
    struct session s;
    struct err err = {0};
    session_init(&s, a);
    if (p.duration_ms < 1000 || p.duration_ms / 1000 > CAPTURE_MAX_S)
        return args_error(a, "--duration '%s': expected 1s to %dm", duration, CAPTURE_MAX_S / 60);
    if (p.max_bytes < CAPTURE_MIN_BYTES || p.max_bytes > CAPTURE_MAX_BYTES)
        return args_error(a, "--max-size '%s': expected %dKi to %dMi", max_size,
                          CAPTURE_MIN_BYTES >> 10, CAPTURE_MAX_BYTES >> 20);
    const int rc = session_open(&s, &err);
    return session_finish(&s, rc < 0 ? rc : capture(&s, &p, &err), &err);
}
