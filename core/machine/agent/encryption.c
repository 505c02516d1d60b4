/*
 * Reports status.encryption, lets the node's stored format follow the cluster's, and has the
 * secrets removed from the boot partition if the configuration says so:
 *
 *   read the status --> the format is old: ask the API until it has risen --> raise it --+
 *         ^         --> the boot partition is due --> remove its secrets ----------------+
 *         `------------------------------------------------------------------------------'
 */
#include <stdio.h>

#include "lib/base/backoff.h"
#include "lib/base/limits.h"
#include "lib/base/str_buffer.h"
#include "lib/port/secret_file.h"
#include "lib/release/format_gate.h"
#include "lib/release/version.h"
#include "machine/agent/parts.h"
#include "machine/agent/status_writer.h"

enum {
    PAUSE_MIN_MS = 1000,
    PAUSE_MAX_MS = 30 * 1000,
    /* Other processes write their files after a start or a change, so it looks more often then. */
    REFRESH_MIN_MS = 5000,
    REFRESH_MAX_MS = 3600 * 1000,
    CALL_TIMEOUT_MS = 10000,
    PATH_BYTES = 400,
};

struct encryption {
    struct machine_agent *agent;
    const struct machine_agent_options *options;
    struct arena arena;  /* of `status` */
    struct json *status; /* NULL: not known */
    bool operating, removal_due;
    bool outdated; /* the disk has changed since the last inspection began */
    uint64_t device_changes;
    struct client_call *call;
    int64_t not_before_ms, refresh_ms;
    struct backoff backoff, refresh_backoff;
    uint64_t configuration; /* a hash of how far the configuration has come */
    char message[512];      /* what it waits for */
};

static int64_t now_ms(const struct encryption *e)
{
    return loop_now_ms(e->options->loop);
}

static void go_on(struct encryption *e)
{
    e->message[0] = 0;
    backoff_reset(&e->backoff);
    e->refresh_ms = 0;
    machine_agent_wake(e->agent, 0);
}

static void wait_for(struct encryption *e, const char *message)
{
    str_shorten(e->message, sizeof e->message, str_of(message));
    e->not_before_ms = now_ms(e) + backoff_next(&e->backoff, PAUSE_MIN_MS, PAUSE_MAX_MS);
    machine_agent_wake(e->agent, 0);
}

/* False after a failure, which it has handled. */
static bool has_succeeded(struct encryption *e, const struct operation_result *r, const char *what)
{
    char message[sizeof e->message];
    const bool passing = r->rc == -E_AGAIN || r->rc == -E_BUSY || r->rc == -E_UNAVAILABLE;
    e->operating = false;
    if (r->rc == 0)
        return true;
    str_shorten_format(message, sizeof message, "cannot %s%s: %s", what, passing ? " yet" : "",
                       r->message);
    if (!passing && !cstr_eq(message, e->message))
        machine_agent_event(e->agent, true, "DiskProtectionFailed", "%s", message);
    wait_for(e, message);
    return false;
}

static void operate(struct encryption *e, enum machine_operation operation, operation_done_fn *done)
{
    const struct machine_operations *o = &e->options->operations;
    CLEANUP_ARENA struct arena a;
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    struct json *arguments = json_new(&a, JSON_OBJECT);
    json_set_bool(&a, arguments, "offlineRestart",
                  json_path_bool(e->options->settings, "pods.offline_restart", false));
    const int rc = a.failed ? -E_NOMEM : o->request(o->self, operation, arguments, -1, done, e);
    e->operating = rc == 0;
    if (rc < 0)
        wait_for(e, err_text(rc));
}

static void got_status(void *ctx, const struct operation_result *r)
{
    struct encryption *e = ctx;
    if (!has_succeeded(e, r, "inspect the disk"))
        return;
    arena_clear(&e->arena);
    e->status = json_clone(&e->arena, r->body);
    if (e->arena.failed) {
        e->status = NULL;
        wait_for(e, err_text(E_NOMEM));
        return;
    }
    go_on(e);
    e->refresh_ms = now_ms(e) + backoff_next(&e->refresh_backoff, REFRESH_MIN_MS, REFRESH_MAX_MS);
}

static void raised(void *ctx, const struct operation_result *r)
{
    struct encryption *e = ctx;
    if (!has_succeeded(e, r, "raise the stored format"))
        return;
    backoff_reset(&e->refresh_backoff);
    go_on(e);
}

/* An API server of an older release does not know the field, or the subresource. */
static void got_cluster_format(void *ctx, const struct client_reply *r)
{
    struct encryption *e = ctx;
    CLEANUP_ARENA struct arena a;
    struct json *body = NULL;
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    e->call = NULL;
    if (r->rc == 0 && json_parse(&a, r->body, &json_options_trusted, &body, NULL) == 0 &&
        json_path_i64(body, "storedFormat", 1) >= RELEASE_FORMAT_WRITES)
        operate(e, OPERATION_RAISE_FORMAT, raised);
    else if (format_allows(json_path_i64(e->status, "storedFormat", 0), GATE_SECRET_FILES))
        wait_for(e, "");
    else
        wait_for(e, "secrets stay in clear text until all control plane nodes run this release");
}

static void get_cluster_format(struct encryption *e)
{
    char path[PATH_BYTES];
    const struct client_request r = {.method = "GET", .path = path, .timeout_ms = CALL_TIMEOUT_MS};
    STR_MUST_FORMAT(path, sizeof path, NODE_MACHINES_PATH "/%s/layers", e->options->node_name);
    const int rc = client_do(e->options->client, &r, got_cluster_format, e, &e->call);
    if (rc < 0)
        wait_for(e, err_text(rc));
}

static void removed(void *ctx, const struct operation_result *r)
{
    struct encryption *e = ctx;
    if (!has_succeeded(e, r, "remove the secrets from the boot partition"))
        return;
    if (json_path_bool(r->body, "changed", false))
        machine_agent_event(e->agent, false, "BootSecretsRemoved",
                            "Removed the secrets from the boot partition");
    e->removal_due = false;
    go_on(e);
}

/* A trial that is confirmed stores a file, and may end the wait for it. */
static void notice_configuration(struct encryption *e, const struct json *machine)
{
    const struct json *status = json_path(machine, "status.configuration");
    const uint64_t configuration = str_hash(json_path_str(status, "revision")) * 31 +
                                   str_hash(json_path_str(status, "phase")) + 1;
    if (configuration == e->configuration)
        return;
    e->configuration = configuration;
    e->refresh_ms = e->not_before_ms = 0;
    backoff_reset(&e->refresh_backoff);
    e->removal_due = e->options->appliance &&
                     json_path_bool(e->options->settings, "boot_partition.remove_secrets", false);
}

static void report(struct encryption *e)
{
    CLEANUP_ARENA struct arena a;
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    struct json *status = e->status ? json_clone(&a, e->status) : json_new(&a, JSON_OBJECT);
    if (e->message[0])
        json_set_cstr(&a, status, "message", e->message);
    if (a.failed)
        machine_agent_wake(e->agent, PAUSE_MIN_MS);
    else
        machine_agent_set_status(e->agent, "encryption", status);
}

static void sync_encryption(void *self, const struct json *machine, const struct json *node)
{
    struct encryption *e = self;
    (void)node;
    if (e->operating || e->call)
        return;
    const int64_t format = json_path_i64(e->status, "storedFormat", 0);
    notice_configuration(e, machine);
    if (e->outdated)
        e->refresh_ms = 0;
    e->outdated = false;
    if (e->status || e->message[0])
        report(e);
    if (e->not_before_ms > now_ms(e))
        machine_agent_wake(e->agent, e->not_before_ms - now_ms(e));
    else if (!e->status || e->refresh_ms <= now_ms(e))
        operate(e, OPERATION_ENCRYPTION_STATUS, got_status);
    else if (e->removal_due && format_allows(format, GATE_SECRET_FILES))
        operate(e, OPERATION_REMOVE_BOOT_SECRETS, removed);
    else if (format < RELEASE_FORMAT_WRITES)
        get_cluster_format(e);
    else
        machine_agent_wake(e->agent, e->refresh_ms - now_ms(e));
}

static void outdate(void *self)
{
    struct encryption *e = self;
    e->outdated = true;
    machine_agent_wake(e->agent, 0);
}

/* A cidata volume may have come or gone. Its link follows later, so the refreshes start over. */
static void take_report(void *self, const struct machine_report *report)
{
    struct encryption *e = self;
    if (report->device_changes == e->device_changes)
        return;
    e->device_changes = report->device_changes;
    backoff_reset(&e->refresh_backoff);
    outdate(e);
}

static int start(struct machine_agent *agent, void **ret_self)
{
    struct encryption *e = mem_zalloc(sizeof *e);
    if (!e)
        return -E_NOMEM;
    e->agent = agent;
    e->options = machine_agent_options(agent);
    arena_init(&e->arena, LIMIT_RECONCILE_ARENA);
    *ret_self = e;
    return 0;
}

static void stop(void *self)
{
    struct encryption *e = self;
    e->options->operations.cancel(e->options->operations.self, e);
    if (e->call)
        client_cancel(e->options->client, e->call);
    arena_done(&e->arena);
    mem_free(e);
}

const struct machine_part machine_part_encryption = {.name = "encryption",
                                                     .start = start,
                                                     .sync = sync_encryption,
                                                     .report = take_report,
                                                     .keys_changed = outdate,
                                                     .stop = stop};
