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

int pcap_main(int argc, char **argv)
{
    struct pcap p = {.duration_ms = CAPTURE_DEFAULT_S * INT64_C(1000),
                     .max_bytes = CAPTURE_DEFAULT_BYTES};
    const char *duration = NULL, *max_size = NULL;
    const struct args_option options[] = {{"--interface", &p.interface},
                                          {"--host", &p.host},
                                          {"--port", &p.port},
                                          {"--duration", &duration},
                                          {"--max-size", &max_size},
                                          {"--packet-size", &p.packet_bytes},
                                          {0}};
    struct args args = {.options = options, .ret_words = p.words, .max_words = 2};
    struct session s;
    struct err err = {0};
    if (!session_parse(&s, argc, argv, &args) ||
        !args_duration("--duration", duration, &p.duration_ms))
        return 2;
    if (max_size)
        p.max_bytes = quantity_text_value(str_of(max_size));
    if (!p.words[1])
        return args_error("pcap requires a NODE and a FILE");
    if (p.duration_ms < 1000 || p.duration_ms / 1000 > CAPTURE_MAX_S)
        return args_error("--duration '%s': expected 1s to %dm", duration, CAPTURE_MAX_S / 60);
    if (p.max_bytes < CAPTURE_MIN_BYTES || p.max_bytes > CAPTURE_MAX_BYTES)
        return args_error("--max-size '%s': expected %dKi to %dMi", max_size,
                          CAPTURE_MIN_BYTES >> 10, CAPTURE_MAX_BYTES >> 20);
    const int rc = session_open(&s, &err);
    return session_finish(&s, rc < 0 ? rc : capture(&s, &p, &err), &err);
}
