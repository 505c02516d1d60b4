/*
 * Brings the node to spec.release, and reports status.release and status.slots.
 *
 *   Staging --> Staged --activate--> Rebooting --> Trial --> Confirmed
 *      +--> Refused                      +-----------+-----> RolledBack
 *
 * The first three phases are remembered in the status, and the others on the disk. A trial is
 * checked by the timer, since it must end even where there is no NodeMachine.
 */
#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "machine/agent/parts.h"
#include "machine/agent/release_int.h"

enum { CHECK_MS = 1000, READ_AGAIN_MS = 10000, MAX_ACTIVATIONS = 4 };

void release_request(struct release_part *r, enum machine_operation operation,
                     const struct json *arguments, int fd, operation_done_fn *done)
{
    const struct machine_operations *operations = &r->options->operations;
    r->busy = true;
    int rc = operations->request(operations->self, operation, arguments, fd, done, r);
    if (rc < 0)
        done(r, &(struct operation_result){.rc = rc, .message = err_text(rc), .fd = -1});
}

static bool is_on_trial(const struct release_part *r)
{
    return json_path_bool(r->disk, "onTrial", false);
}

void release_finish(struct release_part *r, const struct operation_result *result)
{
    r->busy = false;
    if (result && result->rc == 0) {
        arena_clear(&r->arena);
        r->disk = json_clone(&r->arena, result->body);
        r->disk = r->arena.failed ? NULL : r->disk;
        if (r->disk)
            machine_agent_set_status(r->agent, "slots", json_get(r->disk, "slots"));
    }
    if (!r->disk || is_on_trial(r))
        loop_timer_set(r->options->loop, &r->timer, CHECK_MS);
    machine_agent_wake(r->agent, 0);
}

void release_status_read(void *ctx, const struct operation_result *result)
{
    struct release_part *r = ctx;
    if (result->rc < 0 && result->rc != -E_UNSUPPORTED && !cstr_eq(result->message, r->problem))
        log_warn("cannot read the boot slots: %s", result->message);
    str_shorten(r->problem, sizeof r->problem, str_of(result->message));
    if (result->rc == 0 && !r->disk) {
        const char *cause = json_path_cstr(result->body, "notFound");
        machine_agent_set_status(r->agent, "accepts", json_get(result->body, "accepts"));
        if (cause[0])
            machine_agent_event(r->agent, true, "BootSlotNotFound",
                                "The release in the other slot cannot boot: %s", cause);
        if (json_get(result->body, "argumentsProblem"))
            machine_agent_event(r->agent, true, "KernelArgumentsNotApplied",
                                "kernel.arguments are not in effect: %s",
                                json_path_cstr(result->body, "argumentsProblem"));
    }
    release_finish(r, result);
    if (result->rc == -E_UNSUPPORTED) { /* without a disk; staging says so */
        r->disk = json_new(&r->arena, JSON_OBJECT);
    } else if (result->rc < 0) {
        loop_timer_set(r->options->loop, &r->timer, READ_AGAIN_MS);
    }
}

static void tick(void *ctx)
{
    struct release_part *r = ctx;
    if (r->busy)
        return;
    if (!r->options->client)
        loop_timer_set(r->options->loop, &r->timer, CHECK_MS);
    else if (!r->disk)
        release_request(r, OPERATION_RELEASE_STATUS, NULL, -1, release_status_read);
    else if (is_on_trial(r))
        release_trial_check(r);
}

struct step {
    struct release_part *part;
    struct arena *arena;
    const struct json *spec, *node;
    const char *request, *version;
    const char *reported; /* the phase that the API has for this request; or "" */
};

static void report_reason(const struct step *s, const char *phase, enum trial_reason reason,
                          const char *message)
{
    struct arena *a = s->arena;
    struct json *status = json_new(a, JSON_OBJECT);
    trial_set_message(a, status, reason, message);
    json_set_cstr(a, status, "phase", phase);
    json_set_cstr(a, status, "request", s->request);
    json_set_cstr(a, status, "version", s->version);
    if (a->failed)
        machine_agent_wake(s->part->agent, CHECK_MS);
    else
        machine_agent_set_status(s->part->agent, "release", status);
}

static void report(const struct step *s, const char *phase, const char *message)
{
    report_reason(s, phase, TRIAL_REASON_OTHER, message);
}

static void report_trial(const struct step *s)
{
    const struct release_part *r = s->part;
    const bool ends = r->options->is_shutting_down && r->options->is_shutting_down(r->options->ctx);
    report_reason(s, "Trial", ends ? TRIAL_REASON_SHUTTING_DOWN : r->check_reason, r->check);
}

/* Reports a final phase, with one event. */
static void conclude(const struct step *s, const char *phase, enum trial_reason reason,
                     const char *message)
{
    struct release_part *r = s->part;
    report_reason(s, phase, reason, message);
    if (r->busy || cstr_eq(r->concluded_request, s->request))
        return;
    if (!str_copy(r->concluded_request, sizeof r->concluded_request, str_of(s->request)))
        r->concluded_request[0] = 0;
    if (cstr_eq(s->reported, phase))
        return;
    if (cstr_eq(phase, "Confirmed")) {
        machine_agent_event(r->agent, false, "ReleaseConfirmed", "Running release %s", s->version);
        release_fetch_remove_upload(r, s->spec);
    } else {
        bool refused = cstr_eq(phase, "Refused");
        machine_agent_event(r->agent, true, refused ? "ReleaseRefused" : "ReleaseRolledBack",
                            "Release %.64s was %s: %s", s->version,
                            refused ? "refused" : "rolled back", message);
    }
}

static void activated(void *ctx, const struct operation_result *result)
{
    struct release_part *r = ctx;
    if (result->rc == 0) { /* busy until the reboot */
        machine_agent_event(r->agent, false, "ReleaseActivated", "Rebooting into release %s",
                            r->fetch.version);
        return;
    }
    /* The pods are down meanwhile, so not even a temporary error is waited out for long. */
    release_fetch_fail(r, ++r->failed_activations < MAX_ACTIVATIONS ? result->rc : -E_INVALID,
                       result->message);
    r->disk = NULL; /* it may have got part of the way */
    release_finish(r, NULL);
}

static bool is_due(struct release_part *r)
{
    int64_t left_ms = r->fetch.retry_at_ms - loop_now_ms(r->options->loop);
    if (left_ms > 0)
        machine_agent_wake(r->agent, left_ms);
    return left_ms <= 0 && !r->busy;
}

/* The API must have the phase first: it cannot be written while the node is down. */
static void activate(const struct step *s)
{
    struct release_part *r = s->part;
    struct err waiting = {0};
    const bool stored = cstr_eq(s->reported, "Rebooting");
    r->terminating |= stored;
    if (stored && !r->options->terminate_pods(r->options->ctx, false, &waiting)) {
        report(s, "Rebooting", waiting.text);
        machine_agent_wake(r->agent, CHECK_MS);
        return;
    }
    report(s, "Rebooting", r->fetch.message);
    if (!stored || !is_due(r))
        return;
    struct json *arguments = json_clone(s->arena, s->spec);
    json_set_cstr(s->arena, arguments, "nodeUID", json_path_cstr(s->node, "metadata.uid"));
    if (s->arena->failed)
        machine_agent_wake(r->agent, CHECK_MS);
    else
        release_request(r, OPERATION_RELEASE_ACTIVATE, arguments, -1, activated);
}

/* NULL: that does not have this version. */
static const struct json *find_other_slot(const struct release_part *r, const char *version)
{
    for (const struct json *slot = json_first(json_get(r->disk, "slots")); slot; slot = slot->next)
        if (!json_path_bool(slot, "booted", false) &&
            str_is(json_path_str(slot, "version"), version))
            return slot;
    return NULL;
}

/* A release that fails early never reports its trial, and must not get a second one. Its slot is
 * not Bad yet if the firmware cannot write to the disk. */
static bool has_lost_attempt(const struct step *s)
{
    const struct release_part *r = s->part;
    const struct str state = json_path_str(find_other_slot(r, s->version), "state");
    return cstr_eq(s->reported, "Rebooting") && !cstr_eq(r->fetch.request, s->request) &&
           json_path_bool(r->disk, "attemptUnreadable", false) &&
           (str_is(state, "Bad") || str_is(state, "Trial"));
}

/* Starts on a request, or resumes it from the status after a restart. */
static void adopt(const struct step *s, const struct json *status)
{
    struct release_fetch *f = &s->part->fetch;
    struct release_version version;
    struct err err = {0};
    *f = (struct release_fetch){.stored_format =
                                    json_path_i64(s->spec, "storedFormat", RELEASE_FORMAT_WRITES)};
    f->allow_module_loss = json_path_bool(s->spec, "allowModuleLoss", false);
    if (!str_copy(f->request, sizeof f->request, str_of(s->request)))
        f->request[0] = 0;
    str_shorten(f->version, sizeof f->version, str_of(s->version));
    if (release_version_parse(json_path_str(s->spec, "version"), &version, &err) < 0) {
        f->state = FETCH_REFUSED;
        str_shorten_format(f->message, sizeof f->message, "spec.release.version %s", err.text);
    } else if (cstr_eq(s->reported, "Refused")) {
        f->state = FETCH_REFUSED;
        str_shorten(f->message, sizeof f->message, json_path_str(status, "message"));
    } else if ((cstr_eq(s->reported, "Staged") || cstr_eq(s->reported, "Rebooting")) &&
               find_other_slot(s->part, s->version)) {
        f->state = FETCH_STAGED;
    }
}

static void prepare(const struct step *s, const struct json *status)
{
    struct release_part *r = s->part;
    struct release_fetch *f = &r->fetch;
    if (!cstr_eq(f->request, s->request) ||
        strncmp(f->version, s->version, sizeof f->version - 1) != 0) {
        if (r->busy) {
            report(s, "Staging", "waiting for the previous request");
            return;
        }
        adopt(s, status);
    }
    if (f->state == FETCH_REFUSED) {
        conclude(s, "Refused", TRIAL_REASON_OTHER, f->message);
    } else if (f->state == FETCH_WANTED) {
        report(s, "Staging", f->message);
        if (is_due(r))
            release_fetch_begin(r, s->spec);
    } else if (json_path_bool(s->spec, "activate", false)) {
        activate(s);
    } else {
        report(s, "Staged", "");
    }
}

static void reconcile(const struct step *s, const struct json *status)
{
    struct release_part *r = s->part;
    const struct json *attempt = json_get(r->disk, "attempt");
    bool attempted = str_is(json_path_str(attempt, "request"), s->request) &&
                     str_is(json_path_str(attempt, "version"), s->version);
    bool running = cstr_eq(s->version, r->options->version);
    if (running && is_on_trial(r) && !json_get(attempt, "arguments"))
        report_trial(s);
    else if (running)
        conclude(s, "Confirmed", TRIAL_REASON_OTHER, "");
    else if (attempted && str_is(json_path_str(attempt, "phase"), "RolledBack"))
        conclude(s, "RolledBack", trial_reason_parse(json_path_str(attempt, "checkReason")),
                 json_path_cstr(attempt, "message"));
    else if (attempted && str_is(json_path_str(attempt, "phase"), "Confirmed"))
        conclude(s, "RolledBack", TRIAL_REASON_OTHER,
                 "it was confirmed, but the node has booted the other slot since");
    else if (cstr_eq(s->reported, "RolledBack"))
        conclude(s, "RolledBack", trial_reason_of(status), json_path_cstr(status, "message"));
    else if (cstr_eq(s->reported, "Trial") || has_lost_attempt(s))
        conclude(s, "RolledBack", TRIAL_REASON_OTHER,
                 "the node has booted the other slot, and has no record of why");
    else if (is_on_trial(r))
        report(s, "Staging", "waiting for the trial of the running release to end");
    else
        prepare(s, status);
}

static bool is_final(struct str phase)
{
    return str_is(phase, "Confirmed") || str_is(phase, "RolledBack") || str_is(phase, "Refused");
}

static void sync_release(void *self, const struct json *machine, const struct json *node)
{
    struct release_part *r = self;
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    const struct json *spec = json_path(machine, "spec.release");
    const struct json *status = json_path(machine, "status.release");
    struct step s = {.part = r,
                     .arena = &a,
                     .spec = spec,
                     .node = node,
                     .request = json_path_cstr(spec, "request"),
                     .version = json_path_cstr(spec, "version")};
    bool current = str_is(json_path_str(status, "request"), s.request) &&
                   str_is(json_path_str(status, "version"), s.version);
    s.reported = current ? json_path_cstr(status, "phase") : "";
    if (r->terminating && !r->busy && !cstr_eq(s.reported, "Rebooting")) {
        r->options->restart(r->options->ctx); /* the machine stays up, and takes pods again */
    } else if (json_absent(spec)) {
        if (status && !is_final(json_path_str(status, "phase")))
            machine_agent_set_status(r->agent, "release", NULL);
        release_fetch_abandon(r);
    } else if (!s.request[0] || strlen(s.request) >= RELEASE_REQUEST_BYTES) {
        report(&s, "Refused", "spec.release.request must have 1 to 253 bytes");
    } else if (!r->options->appliance) {
        conclude(&s, "Refused", TRIAL_REASON_OTHER,
                 "A/B upgrades are available only on the appliance, and this node is a Linux host: "
                 "install the new package there, and restart the service");
    } else if (r->disk) {
        reconcile(&s, status);
    } else if (r->problem[0] && !s.reported[0]) {
        report(&s, "Staging", r->problem);
    }
}

static void take_report(void *self, const struct machine_report *report)
{
    trial_take_report(&((struct release_part *)self)->trial, report);
}

static int start(struct machine_agent *agent, void **ret_self)
{
    struct release_part *r = mem_zalloc(sizeof *r);
    if (!r)
        return -E_NOMEM;
    r->agent = agent;
    r->options = machine_agent_options(agent);
    trial_init(&r->trial, agent);
    arena_init(&r->arena, LIMIT_RECONCILE_ARENA);
    loop_timer_init(&r->timer, tick, r);
    if (r->options->appliance)
        loop_timer_set(r->options->loop, &r->timer, 0);
    *ret_self = r;
    return 0;
}

static void stop(void *self)
{
    struct release_part *r = self;
    r->options->operations.cancel(r->options->operations.self, r);
    trial_done(&r->trial);
    loop_timer_cancel(r->options->loop, &r->timer);
    arena_done(&r->arena);
    mem_free(r);
}

const struct machine_part machine_part_release = {
    .name = "release", .start = start, .sync = sync_release, .report = take_report, .stop = stop};
