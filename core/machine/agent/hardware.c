/*
 * The members of the status that describe the hardware, its faults and the clock. They are read
 * every minute, and shortly after hotplug. Sensors are read by an operation of their own, because
 * one can hang.
 */
#include <stdlib.h>

#include "lib/base/limits.h"
#include "lib/base/str_buffer.h"
#include "machine/agent/findings.h"
#include "machine/agent/parts.h"
#include "machine/agent/temperatures.h"

enum { SCAN_MS = 60 * 1000, SETTLE_MS = 1000, BUSY_MS = 5000 };
enum { OFFSET_STEP_MS = 50, SOURCE_MAX_BYTES = 256 };
enum { REMIND_MS = 50 * 60 * 1000 }; /* events expire after an hour */

static const char *const members[] = {"bootTime", "hardware", "disks", "interfaces"};
enum { MEMBER_COUNT = sizeof members / sizeof members[0] };

struct hardware {
    struct machine_agent *agent;
    struct throttle status[MEMBER_COUNT], clock;
    struct temperatures temperatures;
    struct findings findings;
    struct loop_timer scan;
    bool scanning, scan_again, failing;
    bool hotplug, scan_follows_hotplug;
    uint64_t device_changes;
    bool synchronized;
    char source[SOURCE_MAX_BYTES];
    int64_t offset_ms; /* as published */
    char network_problems[REPORT_PROBLEMS_BYTES];
    struct loop_timer remind;
};

static struct loop *loop_of(const struct hardware *h)
{
    return machine_agent_options(h->agent)->loop;
}

static void publish_clock(struct hardware *h)
{
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    struct json *clock = json_new(&a, JSON_OBJECT);
    if (h->source[0]) {
        json_set_i64(&a, clock, "offsetMilliseconds", h->offset_ms);
        json_set_cstr(&a, clock, "source", h->source);
    }
    json_set_bool(&a, clock, "synchronized", h->synchronized);
    if (!a.failed)
        throttle_set(&h->clock, clock);
}

static void finish_scan(struct hardware *h, int rc, const char *message)
{
    bool failed = rc < 0 && rc != -E_BUSY && rc != -E_UNAVAILABLE;
    if (failed && !h->failing)
        machine_agent_event(h->agent, true, "HardwareScanFailed",
                            "Cannot read the hardware's state: %s", message);
    h->failing = failed || (h->failing && rc < 0);
    h->hotplug |= rc < 0 && h->scan_follows_hotplug;
    loop_timer_set(loop_of(h), &h->scan,
                   h->scan_again                  ? SETTLE_MS
                   : rc == -E_BUSY && !h->failing ? BUSY_MS
                                                  : SCAN_MS);
    h->scanning = h->scan_again = false;
}

static void request(struct hardware *h, enum machine_operation operation, operation_done_fn *done)
{
    const struct machine_operations *operations = &machine_agent_options(h->agent)->operations;
    int rc = operations->request(operations->self, operation, NULL, -1, done, h);
    if (rc < 0)
        finish_scan(h, rc, err_text(rc));
}

static void sensors_read(void *ctx, const struct operation_result *result)
{
    struct hardware *h = ctx;
    if (result->rc == 0)
        temperatures_sample(&h->temperatures, json_get(result->body, "temperatures"),
                            h->scan_follows_hotplug);
    else if (result->rc == -E_TIMEOUT) /* unknown is better than outdated */
        temperatures_sample(&h->temperatures, NULL, false);
    finish_scan(h, result->rc, result->message);
}

static void hardware_read(void *ctx, const struct operation_result *result)
{
    struct hardware *h = ctx;
    if (result->rc < 0) {
        finish_scan(h, result->rc, result->message);
        return;
    }
    for (size_t i = 0; i < MEMBER_COUNT; i++)
        throttle_set(&h->status[i], json_get(result->body, members[i]));
    h->synchronized = json_path_bool(result->body, "clockSynchronized", false);
    publish_clock(h);
    findings_sample(&h->findings, json_get(result->body, "faultsFingerprint"));
    if (json_path_bool(result->body, "hasSensors", false))
        request(h, OPERATION_TEMPERATURES, sensors_read);
    else
        sensors_read(h, result);
}

static void scan(void *ctx)
{
    struct hardware *h = ctx;
    h->scanning = true;
    h->scan_follows_hotplug = h->hotplug;
    h->hotplug = false;
    request(h, OPERATION_HARDWARE, hardware_read);
}

static void scan_soon(struct hardware *h)
{
    if (h->scanning)
        h->scan_again = true;
    else if (h->scan.due_ns / 1000000 - loop_now_ms(loop_of(h)) > SETTLE_MS)
        loop_timer_set(loop_of(h), &h->scan, SETTLE_MS);
}

static void warn_of_network(void *ctx)
{
    struct hardware *h = ctx;
    if (!h->network_problems[0])
        return;
    machine_agent_event(h->agent, true, "HostNetworkProblem", "%s", h->network_problems);
    loop_timer_set(loop_of(h), &h->remind, REMIND_MS);
}

static void take_report(void *self, const struct machine_report *report)
{
    struct hardware *h = self;
    int64_t offset_ms = report->clock_offset_ns / 1000000;
    if (!str_is(report->network_problems, h->network_problems)) {
        str_shorten(h->network_problems, sizeof h->network_problems, report->network_problems);
        warn_of_network(h);
    }
    if (report->device_changes != h->device_changes) {
        h->device_changes = report->device_changes;
        h->hotplug = true;
        scan_soon(h);
    }
    if (!str_is(report->clock_source, h->source) ||
        llabs(offset_ms - h->offset_ms) >= OFFSET_STEP_MS) {
        str_shorten(h->source, sizeof h->source, report->clock_source);
        h->offset_ms = offset_ms;
        scan_soon(h);
    }
}

static void sync_findings(void *self, const struct json *machine, const struct json *node)
{
    struct hardware *h = self;
    (void)node;
    findings_sync(&h->findings, machine);
}

static int start(struct machine_agent *agent, void **ret_self)
{
    struct hardware *h = mem_zalloc(sizeof *h);
    if (!h)
        return -E_NOMEM;
    h->agent = agent;
    for (size_t i = 0; i < MEMBER_COUNT; i++)
        throttle_init(&h->status[i], agent, members[i]);
    throttle_init(&h->clock, agent, "clock");
    temperatures_init(&h->temperatures, agent);
    findings_init(&h->findings, agent);
    loop_timer_init(&h->remind, warn_of_network, h);
    loop_timer_init(&h->scan, scan, h);
    loop_timer_set(loop_of(h), &h->scan, SETTLE_MS);
    *ret_self = h;
    return 0;
}

static void stop(void *self)
{
    struct hardware *h = self;
    const struct machine_operations *operations = &machine_agent_options(h->agent)->operations;
    operations->cancel(operations->self, h);
    loop_timer_cancel(loop_of(h), &h->remind);
    loop_timer_cancel(loop_of(h), &h->scan);
    for (size_t i = 0; i < MEMBER_COUNT; i++)
        throttle_done(&h->status[i]);
    throttle_done(&h->clock);
    temperatures_done(&h->temperatures);
    findings_done(&h->findings);
    mem_free(h);
}

const struct machine_part machine_part_hardware = {
    .name = "hardware", .start = start, .sync = sync_findings, .report = take_report, .stop = stop};
