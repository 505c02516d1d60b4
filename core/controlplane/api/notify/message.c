/* See message.h. */
#include "controlplane/api/notify/message.h"

#include "lib/base/limits.h"
#include "lib/codec/time.h"

#define TEST_TEXT "This is a test. Problems of the cluster will be reported here."

/* Alertmanager resolves an alert that is not renewed, which must not happen during a reboot. */
enum { ALERT_LIFETIME_S = 3600, TEST_LIFETIME_S = 5 * 60, LAST_LINE_BYTES = 200 };

enum message_format message_format_of(struct str name)
{
    static const char *const names[MESSAGE_FORMATS] = {[MESSAGE_ALERTMANAGER] = "Alertmanager",
                                                       [MESSAGE_NTFY] = "Ntfy",
                                                       [MESSAGE_SLACK] = "Slack",
                                                       [MESSAGE_JSON] = "JSON",
                                                       [MESSAGE_HEARTBEAT] = "Heartbeat"};
    enum message_format format = 0;
    while (format < MESSAGE_FORMATS && !str_is(name, names[format]))
        format++;
    return format;
}

/* ---- text ---- */

static const char *summary_of(struct arena *a, const struct alert *alert)
{
    if (!alert->name[0])
        return alert->reason;
    return arena_printf(a, "%s (%s %s%s%s)", alert->reason, alert->kind, alert->namespace,
                        alert->namespace[0] ? "/" : "", alert->name)
               ?: "";
}

static const char *description_of(struct arena *a, const struct alert *alert)
{
    return alert->message[0] ? alert->message : summary_of(a, alert);
}

static const char *line_of(struct arena *a, const struct alert *alert)
{
    if (alert->state == ALERT_RESOLVED)
        return arena_printf(a, "Resolved: %s", summary_of(a, alert));
    if (!alert->recurrences)
        return arena_printf(a, "Problem%s: %s", alert->problems ? "" : ", no longer present",
                            description_of(a, alert));
    return arena_printf(a,
                        "Problem again: %s. It counts as resolved after %lld minutes without it.",
                        description_of(a, alert), (long long)alert_hold_ms(alert) / 60000);
}

/* Returns how many did not fit. */
static size_t put_lines(struct arena *a, const struct alerts *alerts, enum alert_state state,
                        struct buf *out)
{
    const struct alert *alert;
    size_t omitted = 0;
    LIST_EACH (alert, &alerts->all, link) {
        if (!alert->unsent || alert->state != state)
            continue;
        const struct str line = str_of(line_of(a, alert));
        if (buf_len(out) + line.n >= MESSAGE_TEXT_BYTES - LAST_LINE_BYTES)
            omitted++;
        else
            buf_printf(out, "%s" STR_FMT, buf_len(out) ? "\n" : "", STR_ARG(line));
    }
    return omitted;
}

static struct str text_of(struct arena *a, const struct message_content *c)
{
    CLEANUP_BUF struct buf text;
    buf_init(&text, MESSAGE_TEXT_BYTES);
    if (!c->alerts)
        return STR(TEST_TEXT);
    const size_t problems = put_lines(a, c->alerts, ALERT_FIRING, &text);
    const size_t resolved = put_lines(a, c->alerts, ALERT_RESOLVED, &text);
    if (problems)
        buf_printf(&text, "\nFurther problems: %zu. See the web console or keelson health.",
                   problems);
    if (resolved)
        buf_printf(&text, "\nAlso resolved: %zu.", resolved);
    a->failed |= text.failed;
    return arena_str(a, buf_str(&text));
}

static struct str title_of(struct arena *a, const struct message_content *c)
{
    const size_t firing = c->alerts ? alerts_firing(c->alerts) : 0;
    if (!firing)
        return str_of(arena_printf(a, "%s: %s", c->cluster, c->alerts ? "resolved" : "test"));
    return str_of(arena_printf(a, "%s: %zu problem%s", c->cluster, firing, firing > 1 ? "s" : ""));
}

/* ---- formats ---- */

static void add_header(struct message *m, const char *name, struct str value)
{
    m->headers[m->header_count++] = (struct http_header){str_of(name), value};
}

static void set_time(struct arena *a, struct json *object, const char *key, int64_t unix_s)
{
    char text[TIME_TEXT];
    time_format(unix_s * 1000000, text);
    json_set_cstr(a, object, key, text);
}

static void set_identity(struct arena *a, struct json *object, const struct alert *alert)
{
    const char *const fields[][2] = {{"reason", alert->reason},
                                     {"kind", alert->kind},
                                     {"namespace", alert->namespace},
                                     {"name", alert->name}};
    for (size_t i = 0; i < sizeof fields / sizeof fields[0]; i++)
        if (fields[i][1][0])
            json_set_cstr(a, object, fields[i][0], fields[i][1]);
}

static struct json *alertmanager_item(struct arena *a, const struct message_content *c,
                                      const struct alert *alert, int64_t lifetime_s)
{
    struct json *item = json_new(a, JSON_OBJECT), *labels = json_object_at(a, item, "labels");
    struct json *annotations = json_object_at(a, item, "annotations");
    json_set_cstr(a, labels, "alertname", c->alerts ? "KeelsonProblem" : "KeelsonTest");
    json_set_cstr(a, labels, "severity", "critical");
    json_set_cstr(a, labels, "cluster", c->cluster);
    set_identity(a, labels, alert);
    json_set_cstr(a, annotations, "summary", summary_of(a, alert));
    json_set_cstr(a, annotations, "description", description_of(a, alert));
    /* It refuses an end before the start, which another leader's clock can cause. */
    set_time(a, item, "startsAt", alert->start_s < c->unix_s ? alert->start_s : c->unix_s);
    set_time(a, item, "endsAt", c->unix_s + lifetime_s);
    return item;
}

static struct json *alertmanager_body(struct arena *a, const struct message_content *c)
{
    struct json *body = json_new(a, JSON_ARRAY);
    const struct alert *alert;
    if (!c->alerts) {
        const struct alert test = {.reason = "Test", .message = TEST_TEXT, .start_s = c->unix_s};
        json_append(a, body, alertmanager_item(a, c, &test, TEST_LIFETIME_S));
        return body;
    }
    LIST_EACH (alert, &c->alerts->all, link) {
        const bool firing = alert->state == ALERT_FIRING;
        if (firing || alert->unsent)
            json_append(a, body, alertmanager_item(a, c, alert, firing ? ALERT_LIFETIME_S : 0));
    }
    return body;
}

/* Slack reads mentions and links between angle brackets even without mrkdwn. */
static void put_escaped(struct buf *out, struct str text)
{
    for (size_t i = 0; i < text.n; i++) {
        if (text.p[i] == '&' || text.p[i] == '<' || text.p[i] == '>')
            buf_puts(out, text.p[i] == '&' ? "&amp;" : text.p[i] == '<' ? "&lt;" : "&gt;");
        else
            buf_putc(out, text.p[i]);
    }
}

static struct json *slack_body(struct arena *a, const struct message_content *c)
{
    struct json *body = json_new(a, JSON_OBJECT);
    CLEANUP_BUF struct buf text;
    buf_init(&text, LIMIT_REQUEST_ARENA);
    put_escaped(&text, title_of(a, c));
    buf_putc(&text, '\n');
    put_escaped(&text, text_of(a, c));
    a->failed |= text.failed;
    json_set_str(a, body, "text", buf_str(&text));
    json_set_bool(a, body, "mrkdwn", false);
    json_set_bool(a, body, "unfurl_links", false);
    json_set_bool(a, body, "unfurl_media", false);
    return body;
}

static struct json *json_body(struct arena *a, const struct message_content *c)
{
    struct json *body = json_new(a, JSON_OBJECT);
    const struct alert *alert;
    json_set_cstr(a, body, "cluster", c->cluster);
    set_time(a, body, "time", c->unix_s);
    json_set_bool(a, body, "test", !c->alerts);
    json_set_str(a, body, "title", title_of(a, c));
    json_set_str(a, body, "message", text_of(a, c));
    struct json *list = json_array_at(a, body, "alerts");
    if (!c->alerts)
        return body;
    LIST_EACH (alert, &c->alerts->all, link) {
        if (alert->state != ALERT_FIRING && !alert->unsent)
            continue;
        struct json *item = json_append(a, list, json_new(a, JSON_OBJECT));
        json_set_cstr(a, item, "state", alert->state == ALERT_FIRING ? "Firing" : "Resolved");
        json_set_bool(a, item, "changed", alert->unsent);
        set_identity(a, item, alert);
        json_set_cstr(a, item, "message", description_of(a, alert));
        set_time(a, item, "startTime", alert->start_s);
    }
    return body;
}

static void set_json(struct arena *a, struct message *m, const struct json *body)
{
    CLEANUP_BUF struct buf text;
    buf_init(&text, LIMIT_REQUEST_ARENA);
    json_write(&text, body);
    a->failed |= text.failed;
    add_header(m, "content-type", STR("application/json"));
    m->body = arena_str(a, buf_str(&text));
}

static void set_ntfy(struct arena *a, struct message *m, const struct message_content *c)
{
    const struct alert *alert;
    bool alarming = false;
    if (c->alerts)
        LIST_EACH (alert, &c->alerts->all, link)
            alarming |= alert->unsent && alert->state == ALERT_FIRING;
    add_header(m, "content-type", STR("text/plain; charset=utf-8"));
    add_header(m, "x-title", title_of(a, c));
    add_header(m, "x-priority", alarming ? STR("high") : STR("default"));
    add_header(m, "x-tags", alarming ? STR("warning") : STR("white_check_mark"));
    m->body = text_of(a, c);
}

int message_make(struct arena *a, const struct message_content *c, struct message *ret_message)
{
    struct message m = {.method = c->format == MESSAGE_HEARTBEAT ? "GET" : "POST",
                        .path = c->format == MESSAGE_ALERTMANAGER ? "/api/v2/alerts" : ""};
    if (c->format == MESSAGE_ALERTMANAGER)
        set_json(a, &m, alertmanager_body(a, c));
    else if (c->format == MESSAGE_NTFY)
        set_ntfy(a, &m, c);
    else if (c->format == MESSAGE_SLACK)
        set_json(a, &m, slack_body(a, c));
    else if (c->format == MESSAGE_JSON)
        set_json(a, &m, json_body(a, c));
    if (a->failed)
        return -E_NOMEM;
    *ret_message = m;
    return 0;
}
