/* See clock.h. The last known time is the mtime of the random seed (setup/setup_seed.c). */
#include "machine/init/clock.h"

#include <stdlib.h>

#include "kernel-glue/boot/clock.h"
#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/time.h"

enum { SECOND_NS = 1000000000, RESTART_STEP_S = 60, MAX_ERROR_S = 16 };

/* No correct clock is outside these: 2026-11-01, and the end of NTP's range in 2104. */
static const int64_t earliest_s = 1793491200, latest_s = 4233462144;

static int64_t now_s(void)
{
    return clock_realtime_ns() / SECOND_NS;
}

static void restart_processes(struct init_clock *c)
{
    unsigned char buffer[64];
    struct imsg_out m;
    imsg_begin(&m, buffer, sizeof buffer, MSG_STOP, 0);
    for (enum role_id id = ROLE_INIT; id < ROLE__COUNT && !c->sup->stopping; id++)
        if (c->sup->roles[id].pid && (id == ROLE_KEYS || role_linked(id, ROLE_KEYS)))
            supervisor_send(c->sup, id, &m);
}

static void step(struct init_clock *c, int64_t offset_ns, const char *source)
{
    struct err err = {0};
    if (clock_step(offset_ns, &err) < 0) {
        log_err("%s", err.text);
        console_error(c->console, err.text);
        return;
    }
    log_warn("stepped the clock by %+.3f s, to %s", (double)offset_ns / SECOND_NS, source);
    if (llabs(offset_ns) / SECOND_NS >= RESTART_STEP_S)
        restart_processes(c);
    c->stepped(c->ctx);
}

static void advance_to(struct init_clock *c, int64_t floor_s, const char *source)
{
    if (!c->synchronized && floor_s > now_s() && floor_s < latest_s)
        step(c, floor_s * SECOND_NS - clock_realtime_ns(), source);
}

void init_clock_restore(struct init_clock *c, int64_t last_known_s)
{
    advance_to(c, last_known_s, "the last known time");
}

static void check_ca(struct init_clock *c)
{
    char text[CONSOLE_MESSAGE_BYTES], from[TIME_TEXT];
    if (!c->synchronized || c->ca_not_before_s <= now_s())
        return;
    time_format(c->ca_not_before_s * 1000000, from);
    str_shorten_format(
        text, sizeof text,
        "the cluster CA is not valid before %s: check the NTP server, and the clock of the "
        "computer that created the CA",
        from);
    console_notice(c->console, NOTICE_TIME, text);
}

static void report_sample(struct init_clock *c, const struct imsg_in *m, int64_t offset_ns)
{
    struct str server;
    if (imsg_get(m, TAG_TEXT, &server))
        str_shorten(c->sup->report.clock_source, sizeof c->sup->report.clock_source, server);
    c->sup->report.clock_offset_ns = offset_ns;
    supervisor_report_changed(c->sup);
}

void init_clock_sample(struct init_clock *c, const struct imsg_in *m)
{
    uint64_t base_ns, error_ns, poll_s, is_step;
    struct err err = {0};
    if (!imsg_get_u64(m, TAG_VALUE, &base_ns) || !imsg_get_u64(m, TAG_ERROR_NS, &error_ns) ||
        !imsg_get_u64(m, TAG_POLL_S, &poll_s) || !imsg_get_u64(m, TAG_CLOCK_STEP, &is_step) ||
        error_ns / SECOND_NS >= MAX_ERROR_S)
        return;
    uint64_t time_ns = base_ns + (uint64_t)clock_monotonic_ns();
    if ((int64_t)(time_ns / SECOND_NS) < earliest_s || (int64_t)(time_ns / SECOND_NS) > latest_s) {
        console_notice(c->console, NOTICE_TIME,
                       "ignoring the NTP server: its time is earlier than this release");
        return;
    }
    int64_t offset_ns = (int64_t)time_ns - clock_realtime_ns();
    /* Also if another source has moved the clock since the measurement. */
    if (is_step || llabs(offset_ns) > SECOND_NS + (int64_t)error_ns) {
        step(c, offset_ns, "the NTP server's time");
        offset_ns = 0;
    }
    if (clock_slew(offset_ns, (int64_t)error_ns, (unsigned)poll_s, &err) < 0)
        log_err("%s", err.text);
    c->synchronized = true;
    report_sample(c, m, offset_ns);
    console_notice(c->console, NOTICE_TIME, "");
    check_ca(c);
}

void init_clock_floor(struct init_clock *c, enum role_id from, const struct imsg_in *m)
{
    uint64_t not_before_s;
    if ((from != ROLE_KEYS && from != ROLE_CONTROL && from != ROLE_NODE) ||
        !imsg_get_u64(m, TAG_VALUE, &not_before_s) || not_before_s > (uint64_t)latest_s)
        return;
    c->ca_not_before_s = (int64_t)not_before_s;
    advance_to(c, (int64_t)not_before_s, "the start of the cluster CA's validity");
    check_ca(c);
}

bool init_clock_is_plausible(void)
{
    return now_s() >= earliest_s;
}

void init_clock_start(struct init_clock *c)
{
    advance_to(c, earliest_s, "the date of this release");
}
