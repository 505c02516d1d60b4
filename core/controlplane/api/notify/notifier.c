/* See notifier.h. */
#include "controlplane/api/notify/notifier.h"

#include "controlplane/api/about/health_report.h"
#include "controlplane/api/notify/quorum_record.h"
#include "controlplane/api/notify/receiver.h"
#include "controlplane/api/object.h"
#include "controlplane/api/problems.h"
#include "controlplane/api/server.h"
#include "controlplane/store/replica_status.h"
#include "lib/base/backoff.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/json_format.h"
#include "lib/codec/time.h"

enum {
    REPEAT_MS = 60 * 1000, /* of heartbeats, and of alerts to Alertmanager */
    EARLY_MS = 5 * 1000,   /* what is due so soon does not wait for the next check */
    MAX_RETRY_MS = 5 * 60 * 1000,
    MAX_RETRY_AFTER_MS = 3600 * 1000,
    BURST_MESSAGES = 5, /* to people; then one in each SUSTAINED_MS */
    SUSTAINED_MS = 5 * 60 * 1000,
    NAME_BYTES = 64,
};

struct notifier {
    const struct notifier_context *context;
    struct api *api;
    char name[NAME_BYTES], uid[NAME_BYTES], problem_key[2 * NAME_BYTES];
    int64_t generation, secret_revision;
    enum message_format format;
    struct alerts alerts;
    bool has_quorum_record;
    bool leading;
    uint64_t term; /* in which it has loaded the status */

    struct url_request *request;
    int64_t delivered_s;         /* 0: never */
    int64_t repeat_ms, retry_ms; /* when those are due */
    int64_t budget_ms;           /* when the whole burst is available again */
    struct backoff backoff;
    char failure[sizeof(struct err)]; /* "": none */
    struct {
        char id[NAME_BYTES], message[sizeof(struct err)];
        bool running, succeeded;
        int64_t time_s;
    } test;

    struct client_call *write;
    uint64_t written_hash; /* of the status that is stored, or is being written */
};

static int64_t now_ms(const struct notifier *n)
{
    return loop_now_ms(n->api->loop);
}

static int64_t unix_s(const struct notifier *n)
{
    return api_now_us(n->api) / 1000000;
}

/* ---- status ---- */

static void set_time(struct arena *a, struct json *object, const char *key, int64_t time_s)
{
    char text[TIME_TEXT];
    time_format(time_s * 1000000, text);
    if (time_s)
        json_set_cstr(a, object, key, text);
}

static struct json *status_of(const struct notifier *n, struct arena *a)
{
    struct json *status = json_new(a, JSON_OBJECT);
    json_set_i64(a, status, "observedGeneration", n->generation);
    json_set_cstr(a, status, "phase",
                  n->failure[0]    ? "Failed"
                  : n->delivered_s ? "Delivered"
                                   : "Waiting");
    if (n->failure[0])
        json_set_cstr(a, status, "message", n->failure);
    set_time(a, status, "lastDeliveryTime", n->delivered_s);
    json_set(a, status, "alerts", alerts_save(&n->alerts, a));
    if (n->test.id[0] && !n->test.running) {
        struct json *test = json_object_at(a, status, "test");
        json_set_cstr(a, test, "id", n->test.id);
        json_set_bool(a, test, "succeeded", n->test.succeeded);
        json_set_cstr(a, test, "message", n->test.message);
        set_time(a, test, "time", n->test.time_s);
    }
    return status;
}

static void write_status(struct notifier *n);

static void status_written(void *ctx, const struct client_reply *reply)
{
    struct notifier *n = ctx;
    n->write = NULL;
    if (reply->rc < 0)
        n->written_hash = 0; /* the next check tries again */
    else
        write_status(n);
}

static void write_status(struct notifier *n)
{
    CLEANUP_ARENA struct arena a;
    CLEANUP_BUF struct buf patch;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    buf_init(&patch, LIMIT_REQUEST_ARENA);
    if (!n->leading || n->write)
        return;
    json_format(&patch,
                "[{\"op\":\"test\",\"path\":\"/metadata/uid\",\"value\":\"%s\"},"
                "{\"op\":\"add\",\"path\":\"/status\",\"value\":",
                n->uid);
    json_write(&patch, status_of(n, &a));
    buf_puts(&patch, "}]");
    const struct client_request request = {
        .method = "PATCH",
        .path = arena_printf(&a, NOTIFIERS_PATH "/%s/status", n->name),
        .content_type = "application/json-patch+json",
        .body = buf_str(&patch)};
    const uint64_t hash = str_hash(request.body);
    if (!a.failed && !patch.failed && hash != n->written_hash &&
        client_do(n->context->client, &request, status_written, n, &n->write) == 0)
        n->written_hash = hash;
}

static int load_status(struct notifier *n, const struct json *status)
{
    const struct json *test = json_get(status, "test");
    n->written_hash = 0;
    n->delivered_s = time_text_ms(json_path_str(status, "lastDeliveryTime"), 0) / 1000;
    str_shorten(n->failure, sizeof n->failure, json_path_str(status, "message"));
    str_shorten(n->test.id, sizeof n->test.id, json_path_str(test, "id"));
    str_shorten(n->test.message, sizeof n->test.message, json_path_str(test, "message"));
    n->test.succeeded = json_path_bool(test, "succeeded", false);
    n->test.time_s = time_text_ms(json_path_str(test, "time"), 0) / 1000;
    return alerts_load(&n->alerts, json_get(status, "alerts"), now_ms(n));
}

/* ---- results ---- */

static void clear_failure(struct notifier *n)
{
    n->failure[0] = '\0';
    n->retry_ms = 0;
    backoff_reset(&n->backoff);
    api_problem_clear(n->api, n->problem_key);
}

/* The first failure is only a warning, because a receiver may just be restarting. */
static void fail(struct notifier *n, const char *why, int64_t retry_after_ms)
{
    const int64_t max_ms = n->format == MESSAGE_HEARTBEAT ? REPEAT_MS : MAX_RETRY_MS;
    int64_t delay_ms = backoff_next_exact(&n->backoff, ALERTS_CHECK_MS, max_ms);
    if (retry_after_ms > delay_ms)
        delay_ms =
            EARLY_MS + (retry_after_ms < MAX_RETRY_AFTER_MS ? retry_after_ms : MAX_RETRY_AFTER_MS);
    n->retry_ms = now_ms(n) + delay_ms;
    api_problem_set(n->api, n->problem_key, n->failure[0] ? API_PROBLEM : API_WARNING,
                    "the Notifier %s cannot deliver: %s", n->name, why);
    api_problem_about(n->api, n->problem_key, "Delivery failed", "notifiers", STR(""),
                      str_of(n->name));
    str_shorten(n->failure, sizeof n->failure, str_of(why));
    const struct api_event event = {.api_version = "machine.keelson.dev/v1alpha1",
                                    .kind = "Notifier",
                                    .namespace = "",
                                    .name = n->name,
                                    .uid = n->uid,
                                    .resource_version = "",
                                    .field_path = "",
                                    .component = "notifier",
                                    .host = "",
                                    .type = "Warning",
                                    .reason = "DeliveryFailed",
                                    .message = n->failure};
    if (n->leading)
        event_record(n->context->events, &event);
}

static void end_test(struct notifier *n, bool succeeded, const char *message)
{
    n->test.running = false;
    n->test.succeeded = succeeded;
    n->test.time_s = unix_s(n);
    str_shorten(n->test.message, sizeof n->test.message, str_of(message));
    if (succeeded) {
        n->delivered_s = n->test.time_s;
        clear_failure(n);
    }
}

/* After the delivery, so that a slow disk does not delay the alarm. */
static void record_quorum(struct notifier *n)
{
    const bool reported = notifier_reports_quorum(n);
    if (reported == n->has_quorum_record || replica_disk_stuck(n->api->store))
        return;
    if (!reported)
        quorum_record_remove(n->context->dir_fd, n->uid);
    n->has_quorum_record = reported && quorum_record_save(n->context->dir_fd, n->uid, &n->alerts);
}

/* Only the status counts: a body that breaks off must not make it repeat the message. */
static void ended(void *ctx, const struct url_result *result)
{
    struct notifier *n = ctx;
    const bool accepted = result->status / 100 == 2;
    char only_status[64];
    STR_MUST_FORMAT(only_status, sizeof only_status, "the receiver responded with HTTP %d",
                    result->status);
    const char *message = result->rc < 0 && result->status ? only_status : result->message;
    n->request = NULL;
    if (n->test.running) {
        end_test(n, accepted, message);
    } else if (accepted) {
        alerts_delivered(&n->alerts, now_ms(n));
        record_quorum(n);
        clear_failure(n);
        n->delivered_s = unix_s(n);
        n->repeat_ms = now_ms(n) + REPEAT_MS;
        n->budget_ms = (n->budget_ms > now_ms(n) ? n->budget_ms : now_ms(n)) + SUSTAINED_MS;
    } else {
        fail(n, message, result->retry_after_ms);
    }
    write_status(n);
}

/* ---- sending ---- */

static bool has_message(const struct notifier *n, const struct alerts_check *check)
{
    const bool repeats = now_ms(n) + EARLY_MS >= n->repeat_ms;
    if (n->format == MESSAGE_HEARTBEAT)
        return n->leading && !check->partial && repeats;
    if (n->format == MESSAGE_ALERTMANAGER)
        return alerts_unsent(&n->alerts) || (repeats && alerts_firing(&n->alerts));
    return alerts_unsent(&n->alerts) &&
           n->budget_ms - now_ms(n) <= (int64_t)(BURST_MESSAGES - 1) * SUSTAINED_MS;
}

static int send_message(struct notifier *n, struct arena *a, const struct json *spec,
                        const struct receiver *receiver, struct err *err)
{
    const struct message_content content = {.format = n->format,
                                            .cluster = json_path_cstr(spec, "clusterName"),
                                            .alerts = n->test.running ? NULL : &n->alerts,
                                            .unix_s = unix_s(n)};
    struct message message;
    if (message_make(a, &content, &message) < 0)
        return err_set(err, E_NOMEM, "out of memory");
    return receiver_send(n->api->http, a, &(struct delivery){receiver, &message, ended, n},
                         &n->request, err);
}

/* A change of the Notifier or its Secret may be the remedy, so it ends the back-off. */
static int read_receiver(struct notifier *n, struct arena *a, const struct json *object,
                         struct receiver *ret_receiver, struct err *err)
{
    const struct json *spec = json_get(object, "spec");
    struct store_value *stored = NULL;
    const struct json *secret = object_load(n->api, a, "", "secrets", STR(RECEIVER_NAMESPACE),
                                            json_path_str(spec, "secretName"), &stored);
    const int64_t generation = json_path_i64(object, "metadata.generation", 0);
    const int64_t secret_revision = secret ? stored->mod_revision : 0;
    if (generation != n->generation || secret_revision != n->secret_revision)
        n->retry_ms = 0;
    n->generation = generation;
    n->secret_revision = secret_revision;
    return receiver_read(a, spec, secret, ret_receiver, err);
}

static void send_if_due(struct notifier *n, const struct json *object,
                        const struct alerts_check *check)
{
    const struct json *spec = json_get(object, "spec");
    const struct str test = json_path_str(spec, "test");
    CLEANUP_ARENA struct arena a;
    struct receiver receiver;
    struct err err = {0};
    arena_init(&a, LIMIT_REQUEST_ARENA);
    int rc = read_receiver(n, &a, object, &receiver, &err);
    n->test.running = n->leading && test.n && !str_is(test, n->test.id);
    if (n->test.running)
        str_shorten(n->test.id, sizeof n->test.id, test);
    else if (now_ms(n) + EARLY_MS < n->retry_ms)
        return;
    if (rc == 0 && (n->test.running || has_message(n, check)))
        rc = send_message(n, &a, spec, &receiver, &err);
    else if (rc == 0)
        clear_failure(n);
    if (rc < 0 && n->test.running)
        end_test(n, false, err.text);
    if (rc < 0 && n->leading)
        fail(n, err.text, -1);
}

/* ---- leadership ---- */

static void cancel_requests(struct notifier *n)
{
    url_request_cancel(n->request);
    if (n->write)
        client_cancel(n->context->client, n->write);
    n->request = NULL;
    n->write = NULL;
    n->test.running = false;
}

/* In a new term, another member may have led in between. */
static void follow_leadership(struct notifier *n, const struct json *object, bool leading)
{
    const uint64_t term = store_term(n->api->store);
    if (n->leading && (!leading || term != n->term)) {
        cancel_requests(n);
        clear_failure(n);
        alerts_clear(&n->alerts, HEALTH_NO_QUORUM);
        n->leading = false;
    }
    if (leading && !n->leading && !n->request) {
        n->leading = load_status(n, json_get(object, "status")) == 0;
        n->term = term;
    }
}

void notifier_step(struct notifier *n, const struct json *object, const struct alerts_check *check,
                   bool leading)
{
    follow_leadership(n, object, leading);
    if (n->request || n->leading != leading)
        return;
    if (n->format != MESSAGE_HEARTBEAT && alerts_observe(&n->alerts, check) < 0)
        fail(n, "out of memory", -1);
    else
        send_if_due(n, object, check);
    write_status(n);
}

bool notifier_reports_quorum(const struct notifier *n)
{
    const struct alert *alert;
    LIST_EACH (alert, &n->alerts.all, link)
        if (cstr_eq(alert->reason, HEALTH_NO_QUORUM) && alert->state == ALERT_FIRING)
            return true;
    return false;
}

struct notifier *notifier_new(const struct notifier_context *context, const struct json *object)
{
    struct notifier *n = mem_zalloc(sizeof *n);
    if (!n)
        return NULL;
    n->context = context;
    n->api = context->api;
    n->format = message_format_of(json_path_str(object, "spec.format"));
    str_shorten(n->name, sizeof n->name, json_path_str(object, "metadata.name"));
    str_shorten(n->uid, sizeof n->uid, json_path_str(object, "metadata.uid"));
    STR_MUST_FORMAT(n->problem_key, sizeof n->problem_key, "notifier/%s", n->name);
    alerts_init(&n->alerts);
    n->has_quorum_record = quorum_record_load(context->dir_fd, n->uid, &n->alerts, now_ms(n));
    return n;
}

void notifier_free(struct notifier *n)
{
    if (!n)
        return;
    cancel_requests(n);
    clear_failure(n);
    alerts_clear(&n->alerts, NULL);
    mem_free(n);
}
