/* What a Notifier sends, and when. The problems are Nodes that are not Ready, and the receivers run
 * on the workstation. */
#include "lib/codec/time.h"
#include "tests/sim/scenarios/observe.h"

#define NOTIFIERS MACHINE_API "/notifiers/"

enum { PORT = 8080, MINUTE_S = 60 };

static struct receiver {
    const char *name, *format;
    int status; /* 0: 200 */
    const char *retry_after;
    int attempts, accepted;
    struct buf last, all; /* bodies that it has accepted */
} receivers[] = {{.name = "chat", .format = "Slack"},
                 {.name = "beat", .format = "Heartbeat"},
                 {.name = "am", .format = "Alertmanager"}};
#define CHAT         (&receivers[0])
#define BEAT         (&receivers[1])
#define ALERTMANAGER (&receivers[2])

static void begin(void *ctx, struct http_request *request, const struct http_head *head)
{
    (void)ctx;
    for (struct receiver *r = receivers; r < receivers + COUNT(receivers); r++)
        if (str_starts(head->target, str_of(sim_text("/%s", r->name)))) {
            buf_clear(&r->last);
            http_request_set_ctx(request, r);
        }
}

static void body(void *ctx, struct http_request *request, struct str bytes)
{
    struct receiver *r = ctx;
    (void)request;
    if (r->status)
        return;
    buf_append_str(&r->last, bytes);
    buf_append_str(&r->all, bytes);
}

static void complete(void *ctx, struct http_request *request)
{
    struct receiver *r = ctx;
    const struct http_header header = {STR("retry-after"), str_of(r->retry_after)};
    sim_trace("%s receives: %s", r->name, buf_cstr(&r->last));
    r->attempts++;
    r->accepted += !r->status;
    http_reply(request, r->status ?: 200, &header, r->retry_after != NULL, 0);
    http_reply_end(request);
}

static void aborted(void *ctx, struct http_request *request)
{
    (void)ctx;
    (void)request;
}

static void add_receiver(struct receiver *r)
{
    static const struct http_server_handlers handlers = {begin, body, complete, aborted, NULL};
    static bool serving;
    if (!serving)
        world_serve(PORT, (struct http_server_options){.handlers = &handlers});
    serving = true;
    buf_init(&r->last, 1 << 24);
    buf_init(&r->all, 1 << 24);
    UNTIL(owner_apply(sim_text("/api/v1/namespaces/kube-system/secrets/%s", r->name),
                      sim_text("{apiVersion: v1, kind: Secret, metadata: {name: %s}, stringData: "
                               "{url: 'http://10.0.0.%d:%d/%s'}}",
                               r->name, WORKSTATION + 1, PORT, r->name)));
    UNTIL(owner_apply(sim_text(NOTIFIERS "%s", r->name),
                      sim_text("{apiVersion: " MACHINE_VERSION ", kind: Notifier, metadata: {name: "
                               "%s}, spec: {format: %s, secretName: %s}}",
                               r->name, r->format, r->name)));
}

static void add_problem(const char *name, const char *message)
{
    UNTIL(owner_apply(sim_text("/api/v1/nodes/%s", name),
                      sim_text("{apiVersion: v1, kind: Node, metadata: {name: %s}}", name)));
    UNTIL(owner_patch(sim_text("/api/v1/nodes/%s/status", name),
                      sim_text("{\"status\":{\"conditions\":[{\"type\":\"Ready\",\"status\":"
                               "\"Unknown\",\"message\":\"%s\"}]}}",
                               message)));
}

static void remove_problem(const char *name)
{
    UNTIL(owner_delete(sim_text("/api/v1/nodes/%s", name)));
}

static const char *has_received(struct receiver *r, const char *pattern)
{
    return matches(buf_cstr(&r->all), pattern);
}

static int count_of(struct receiver *r, const char *text)
{
    int count = 0;
    for (const char *at = buf_cstr(&r->all); (at = strstr(at, text)); at++)
        count++;
    return count;
}

static void once_per_cluster(void)
{
    add_receiver(CHAT);
    add_problem("bad", "<!channel> & *co*");
    BETWEEN(sim.now_ns, 29, 47, equals_number(CHAT->accepted, 1));
    struct json *message;
    EXPECT(unless(json_parse(&sim.arena, buf_str(&CHAT->last), NULL, &message, NULL) == 0, "JSON"));
    EXPECT(equals(json_path_cstr(message, "text"),
                  "keelson: 1 problem\nProblem: bad is not Ready: &lt;!channel&gt; &amp; *co*"));
    EXPECT(unless(!json_path_bool(message, "mrkdwn", true), "mrkdwn is on"));
    task_sleep(5 * SECOND);
    struct machine *first = current_leader();
    machine_power_off(first);
    WITHIN(120, has_received(CHAT, sim_text("member %s at [^ ]* is not connected", first->name)));
    machine_power_on(first);
    WITHIN(400, has_received(CHAT, "Resolved: Disconnected"));
    task_sleep(5 * SECOND);
    remove_problem("bad");
    EACH_MEMBER (m)
        machine_restart_service(m);
    BETWEEN(sim.now_ns, 120, 200, has_received(CHAT, "Resolved: NotReady \\(Node bad\\)"));
    task_sleep(3 * MINUTE_S * SECOND);
    EXPECT(equals_number(count_of(CHAT, "bad is not Ready"), 1));
    EXPECT(equals_number(count_of(CHAT, "(Node bad)"), 1));
}

static void flapping(void)
{
    add_receiver(CHAT);
    add_problem("blip", "");
    task_sleep(20 * SECOND);
    remove_problem("blip");
    for (int i = 0; i < 20; i++) { /* never in two checks in a row */
        add_problem("fast", "");
        task_sleep(10 * SECOND);
        remove_problem("fast");
        task_sleep(25 * SECOND);
    }
    EXPECT(equals_number(CHAT->accepted, 1) ?: has_received(CHAT, "fast is not Ready"));
    WITHIN(140, has_received(CHAT, "Resolved: NotReady \\(Node fast\\)"));
    for (int i = 0; i < 8; i++) {
        add_problem("slow", "");
        task_sleep(MINUTE_S * SECOND);
        remove_problem("slow");
        task_sleep(4 * MINUTE_S * SECOND);
    }
    EXPECT(equals_number(CHAT->accepted, 5) ?: has_received(CHAT, "again: slow.*after 8 minutes"));
    BETWEEN(sim.now_ns, 220, 260, equals_number(count_of(CHAT, "(Node slow)"), 2));
    EXPECT(lacks(buf_cstr(&CHAT->all), "blip"));
}

/* The last ones exceed ALERTS_MAX. */
static void many_problems(void)
{
    for (int i = 0; i < 100; i++)
        add_problem(sim_text("a%d", i), "with a message that takes some room in the text");
    add_receiver(CHAT);
    WITHIN(47, equals_number(CHAT->accepted, 1));
    EXPECT(has_received(CHAT, sim_text("100 problems.*Further problems: %d\\.",
                                       100 - count_of(CHAT, "is not Ready"))));
    for (int i = 0; i < 20; i++) {
        add_problem(sim_text("b%d", i), "");
        task_sleep(20 * SECOND);
    }
    EXPECT(equals_number(CHAT->accepted, 6));
    WITHIN(300, equals_number(count_of(CHAT, "Problem: b"), 20));
    for (int i = 0; i < 140; i++)
        add_problem(sim_text("c%d", i), "");
    add_receiver(ALERTMANAGER);
    WITHIN(47, has_received(ALERTMANAGER, "\"4 more problems"));
}

static void retries(void)
{
    CHAT->status = 503;
    add_receiver(CHAT);
    add_problem("bad", "");
    WITHIN(47, equals_number(CHAT->attempts, 1));
    remove_problem("bad");
    BETWEEN(sim.now_ns, 13, 17, equals_number(CHAT->attempts, 2));
    BETWEEN(sim.now_ns, 28, 32, equals_number(CHAT->attempts, 3));
    EXPECT(matches(health_output(""), "Problem: .*the Notifier chat cannot deliver: .*HTTP 503"));
    EXPECT(matches(events_of("chat"), "DeliveryFailed .*HTTP 503"));
    EXPECT(equals(field(NOTIFIERS "chat", "status.phase"), "Failed"));
    machine_restart_service(NODE1);
    CHAT->status = 429;
    CHAT->retry_after = "200";
    WITHIN(40, equals_number(CHAT->attempts, 4));
    CHAT->status = 0;
    BETWEEN(sim.now_ns, 199, 220, has_received(CHAT, "no longer present: NotReady \\(Node bad\\)"));
    WITHIN(2, equals(field(NOTIFIERS "chat", "status.phase"), "Delivered"));
    EXPECT(matches(health_output(""), "exit 0"));
    BETWEEN(sim.now_ns, 110, 140, has_received(CHAT, "Resolved: NotReady"));
}

static void quorum_loss(void)
{
    add_receiver(CHAT);
    add_receiver(BEAT);
    task_sleep((5 * MINUTE_S + 30) * SECOND);
    EXPECT(equals_number(BEAT->accepted, 6) ?: equals_number(CHAT->accepted, 0));
    struct machine *survivor = current_leader();
    EACH_MEMBER (m)
        if (m != survivor)
            machine_power_off(m);
    BETWEEN(sim.now_ns, 30, 70, has_received(CHAT, "has lost quorum: only 1 of 3"));
    const struct response r =
        world_request(owner_api(survivor->id), "GET", "/metrics/health", NULL);
    EXPECT(matches(r.text.p, "keelson_healthy\\{\\} 0.*reason=\"No quorum\"\\} 1"));
    THROUGHOUT(3 * MINUTE_S, equals_number(BEAT->accepted, 6));
    EACH_MEMBER (m)
        if (m != survivor)
            machine_power_on(m);
    WITHIN(40, equals_number(BEAT->accepted, 7));
    WITHIN(160, has_received(CHAT, "Resolved: No quorum"));
    task_sleep(3 * MINUTE_S * SECOND);
    EXPECT(equals_number(count_of(CHAT, "has lost quorum"), 1));
    EXPECT(equals_number(count_of(CHAT, "Resolved: No quorum"), 1));
}

/* While quorum is lost, as it returns, and after the end was sent. */
static void quorum_reporter_restarts(void)
{
    add_receiver(CHAT);
    task_sleep(10 * SECOND);
    struct machine *survivor = current_leader();
    EACH_MEMBER (m)
        if (m != survivor)
            machine_power_off(m);
    WITHIN(70, has_received(CHAT, "has lost quorum"));
    task_sleep(5 * SECOND);
    machine_power_off(survivor);
    machine_power_on(survivor);
    task_sleep(3 * MINUTE_S * SECOND);
    EXPECT(lacks(buf_cstr(&CHAT->all), "Resolved: No quorum"));
    machine_power_off(survivor);
    EACH_MEMBER (m)
        machine_power_on(m);
    WITHIN(220, has_received(CHAT, "Resolved: No quorum"));
    task_sleep(MINUTE_S * SECOND);
    machine_restart_service(survivor);
    task_sleep(4 * MINUTE_S * SECOND);
    EXPECT(equals_number(count_of(CHAT, "has lost quorum"), 1));
    EXPECT(equals_number(count_of(CHAT, "Resolved: No quorum"), 1));
}

static void alertmanager_is_reminded(void)
{
    add_receiver(ALERTMANAGER);
    add_problem("bad", "");
    WITHIN(47, equals_number(ALERTMANAGER->accepted, 1));
    BETWEEN(sim.now_ns, 178, 183, equals_number(ALERTMANAGER->accepted, 4));
    remove_problem("bad");
    task_sleep(140 * SECOND);
    const int resolved = ALERTMANAGER->accepted;
    THROUGHOUT(3 * MINUTE_S, equals_number(ALERTMANAGER->accepted, resolved));
    struct json *alerts;
    EXPECT(unless(json_parse(&sim.arena, buf_str(&ALERTMANAGER->last), NULL, &alerts, NULL) == 0,
                  "JSON"));
    EXPECT(unless(time_text_ms(json_path_str(json_first(alerts), "endsAt"), INT64_MAX) <
                      world_realtime_ns(NODE1->id) / MS,
                  "the alert has not ended"));
}

const struct scenario notify_scenarios[] = {
    {"notify/once-per-cluster", FOUR_NODES, once_per_cluster},
    {"notify/flapping", ONE_NODE, flapping},
    {"notify/many-problems", ONE_NODE, many_problems},
    {"notify/retries", ONE_NODE, retries},
    {"notify/quorum-loss", FOUR_NODES, quorum_loss},
    {"notify/quorum-reporter-restarts", FOUR_NODES, quorum_reporter_restarts},
    {"notify/alertmanager", ONE_NODE, alertmanager_is_reminded},
    {0},
};
