/* See alerts.h. */
#include "controlplane/api/notify/alerts.h"

#include "lib/base/backoff.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/time.h"

#define OVERFLOW_REASON "More problems"

enum {
    CHECKS_TO_FIRE = 3,
    FIRST_HOLD_MS = 2 * 60 * 1000,
    MAX_HOLD_MS = 2 * 3600 * 1000,
    MAX_REPEATS = 1000,
    FORGET_PENDING_MS = 3600 * 1000,
    FORGET_RESOLVED_MS = 6 * 3600 * 1000,
};

void alerts_init(struct alerts *t)
{
    list_init(&t->all);
    t->count = 0;
}

static void forget(struct alerts *t, struct alert *alert)
{
    list_remove(&alert->link);
    mem_free(alert);
    t->count--;
}

void alerts_clear(struct alerts *t, const char *kept_reason)
{
    struct alert *alert, *next;
    LIST_EACH_SAFE (alert, next, &t->all, link)
        if (!cstr_eq(alert->reason, kept_reason))
            forget(t, alert);
}

static void identify(struct alert *alert, const char *reason, const struct json *object)
{
    str_shorten(alert->reason, sizeof alert->reason, str_of(reason));
    str_shorten(alert->kind, sizeof alert->kind, json_path_str(object, "kind"));
    str_shorten(alert->namespace, sizeof alert->namespace, json_path_str(object, "namespace"));
    str_shorten(alert->name, sizeof alert->name, json_path_str(object, "name"));
}

static struct alert *find(const struct alerts *t, const struct alert *wanted)
{
    struct alert *alert;
    LIST_EACH (alert, &t->all, link)
        if (cstr_eq(alert->name, wanted->name) && cstr_eq(alert->reason, wanted->reason) &&
            cstr_eq(alert->kind, wanted->kind) && cstr_eq(alert->namespace, wanted->namespace))
            return alert;
    return NULL;
}

static struct alert *add(struct alerts *t, const struct alert *initial)
{
    struct alert *alert = mem_alloc(sizeof *alert);
    if (!alert)
        return NULL;
    *alert = *initial;
    list_push_back(&t->all, &alert->link);
    t->count++;
    return alert;
}

static bool is_disposable(const struct alert *alert)
{
    return alert->state != ALERT_FIRING && !alert->unsent && !alert->problems &&
           !cstr_eq(alert->reason, OVERFLOW_REASON);
}

static bool is_workload(const char *kind)
{
    return cstr_eq(kind, "Deployment") || cstr_eq(kind, "StatefulSet") ||
           cstr_eq(kind, "DaemonSet");
}

static bool make_room(struct alerts *t, const struct alert *wanted)
{
    struct alert *alert, *next;
    size_t rivals = 0;
    LIST_EACH (alert, &t->all, link)
        rivals += is_workload(wanted->kind) && is_workload(alert->kind);
    LIST_EACH_SAFE (alert, next, &t->all, link)
        if (rivals >= ALERTS_WORKLOADS_MAX && is_workload(alert->kind) && is_disposable(alert)) {
            forget(t, alert);
            rivals--;
        }
    if (rivals >= ALERTS_WORKLOADS_MAX)
        return false;
    LIST_EACH_SAFE (alert, next, &t->all, link)
        if (t->count >= ALERTS_MAX && is_disposable(alert))
            forget(t, alert);
    return t->count < ALERTS_MAX;
}

/* Times and counts change in a problem that stays the same. */
static uint32_t digest_without_digits(const char *message)
{
    char text[ALERT_MESSAGE_BYTES];
    size_t n = 0;
    for (; *message && n < sizeof text; message++)
        if (*message < '0' || *message > '9')
            text[n++] = *message;
    return (uint32_t)str_hash_stable(str_make(text, n));
}

static void add_problem(struct alert *alert, const char *message)
{
    if (!alert->problems++) {
        alert->message[0] = '\0';
        alert->digest = 0;
    }
    alert->digest += digest_without_digits(message);
    str_shorten_append(alert->message, sizeof alert->message, "%s%s",
                       alert->problems > 1 ? "; " : "", message);
    for (char *c = alert->message; *c; c++)
        if ((unsigned char)*c < ' ')
            *c = ' ';
}

/* Known problems come first, so that only what is absent makes room for new ones. */
static int add_problems(struct alerts *t, const struct json *problems)
{
    struct alert wanted = {0}, *alert;
    size_t unplaced = 0;
    for (const struct json *p = json_first(problems); p; p = p->next) {
        identify(&wanted, json_path_cstr(p, "reason"), json_get(p, "object"));
        if ((alert = find(t, &wanted)))
            add_problem(alert, json_path_cstr(p, "message"));
    }
    for (const struct json *p = json_first(problems); p; p = p->next) {
        identify(&wanted, json_path_cstr(p, "reason"), json_get(p, "object"));
        alert = find(t, &wanted);
        if (!alert && !make_room(t, &wanted))
            unplaced++;
        else if (!alert && !(alert = add(t, &wanted)))
            return -E_NOMEM;
        if (alert && alert->state == ALERT_PENDING && !alert->checks)
            add_problem(alert, json_path_cstr(p, "message"));
    }
    if (!unplaced)
        return 0;
    char message[100];
    identify(&wanted, OVERFLOW_REASON, NULL);
    if (!(alert = find(t, &wanted)) && !(alert = add(t, &wanted)))
        return -E_NOMEM;
    STR_MUST_FORMAT(message, sizeof message, "%zu more problems: see keelson health", unplaced);
    add_problem(alert, message);
    return 0;
}

static int64_t hold_ms(unsigned repeats)
{
    return backoff_delay(FIRST_HOLD_MS, MAX_HOLD_MS, 2 * (int64_t)repeats);
}

int64_t alert_hold_ms(const struct alert *alert)
{
    return hold_ms(alert->recurrences);
}

static void fire(struct alert *alert, const struct alerts_check *check)
{
    const bool receiver_knows = alert->unsent; /* it has not heard of the resolution */
    if (!receiver_knows) {
        alert->recurrences += alert->state == ALERT_RESOLVED && alert->recurrences < MAX_REPEATS;
        alert->start_s = check->unix_s;
    }
    alert->state = ALERT_FIRING;
    alert->unsent = !receiver_knows;
}

static void step_present(struct alert *alert, const struct alerts_check *check)
{
    alert->seen_ms = check->now_ms;
    if (alert->state == ALERT_FIRING) {
        if (!alert->unsent && alert->digest != alert->sent_digest &&
            check->now_ms - alert->sent_ms >= hold_ms(alert->updates)) {
            alert->unsent = true;
            alert->updates += alert->updates < MAX_REPEATS;
        }
    } else if (!alert->checks || check->now_ms - alert->counted_ms >= ALERTS_CHECK_MS) {
        alert->counted_ms = check->now_ms;
        if (++alert->checks == CHECKS_TO_FIRE)
            fire(alert, check);
    }
}

/* The hold time also follows the delivery, or Alertmanager would not pass a late alert on. */
static void step_absent(struct alerts *t, struct alert *alert, int64_t now_ms)
{
    const int64_t quiet_ms =
        now_ms - (alert->seen_ms > alert->sent_ms ? alert->seen_ms : alert->sent_ms);
    if (alert->unsent)
        return;
    if (alert->state == ALERT_FIRING && quiet_ms >= alert_hold_ms(alert)) {
        alert->state = ALERT_RESOLVED;
        alert->unsent = true;
        alert->checks = 0;
    } else if ((alert->state == ALERT_PENDING && quiet_ms >= FORGET_PENDING_MS) ||
               (alert->state == ALERT_RESOLVED && quiet_ms >= FORGET_RESOLVED_MS)) {
        forget(t, alert);
    }
}

static bool only_counts_some_workloads(const struct json *problems)
{
    for (const struct json *p = json_first(problems); p; p = p->next)
        if (is_workload(json_path_cstr(p, "object.kind")) && !json_path_str(p, "object.name").n)
            return true;
    return false;
}

int alerts_observe(struct alerts *t, const struct alerts_check *check)
{
    struct alert *alert, *next;
    LIST_EACH (alert, &t->all, link)
        alert->problems = 0;
    const int rc = add_problems(t, check->problems);
    const bool uncertain = only_counts_some_workloads(check->problems);
    LIST_EACH_SAFE (alert, next, &t->all, link) {
        if (alert->problems)
            step_present(alert, check);
        else if (!check->partial && rc == 0 && !(uncertain && is_workload(alert->kind)))
            step_absent(t, alert, check->now_ms);
    }
    return rc;
}

void alerts_delivered(struct alerts *t, int64_t now_ms)
{
    struct alert *alert;
    LIST_EACH (alert, &t->all, link) {
        if (!alert->unsent)
            continue;
        alert->unsent = false;
        alert->sent_ms = now_ms;
        alert->sent_digest = alert->digest;
    }
}

size_t alerts_unsent(const struct alerts *t)
{
    const struct alert *alert;
    size_t count = 0;
    LIST_EACH (alert, &t->all, link)
        count += alert->unsent;
    return count;
}

size_t alerts_firing(const struct alerts *t)
{
    const struct alert *alert;
    size_t count = 0;
    LIST_EACH (alert, &t->all, link)
        count += alert->state == ALERT_FIRING;
    return count;
}

struct json *alerts_save(const struct alerts *t, struct arena *a)
{
    struct json *saved = json_new(a, JSON_ARRAY);
    const struct alert *alert;
    char time[TIME_TEXT];
    LIST_EACH (alert, &t->all, link) {
        if (alert->state == ALERT_PENDING)
            continue;
        struct json *item = json_append(a, saved, json_new(a, JSON_OBJECT));
        time_format(alert->start_s * 1000000, time);
        json_set_cstr(a, item, "reason", alert->reason);
        json_set_cstr(a, item, "kind", alert->kind);
        json_set_cstr(a, item, "namespace", alert->namespace);
        json_set_cstr(a, item, "name", alert->name);
        json_set_cstr(a, item, "state", alert->state == ALERT_FIRING ? "Firing" : "Resolved");
        json_set_bool(a, item, "unsent", alert->unsent);
        json_set_cstr(a, item, "startTime", time);
        json_set_i64(a, item, "recurrences", alert->recurrences);
        json_set_i64(a, item, "digest", alert->sent_digest);
    }
    return saved;
}

int alerts_load(struct alerts *t, const struct json *saved, int64_t now_ms)
{
    for (const struct json *item = json_first(saved); item && t->count <= ALERTS_MAX;
         item = item->next) {
        const int64_t recurrences = json_path_i64(item, "recurrences", 0);
        const uint32_t digest = (uint32_t)json_path_i64(item, "digest", 0);
        struct alert alert = {
            .state = str_is(json_path_str(item, "state"), "Firing") ? ALERT_FIRING : ALERT_RESOLVED,
            .unsent = json_path_bool(item, "unsent", false),
            .recurrences = recurrences > 0 && recurrences <= MAX_REPEATS ? recurrences : 0,
            .start_s = time_text_ms(json_path_str(item, "startTime"), 0) / 1000,
            .digest = digest,
            .sent_digest = digest,
            .seen_ms = now_ms,
            .sent_ms = now_ms};
        identify(&alert, json_path_cstr(item, "reason"), item);
        if (!find(t, &alert) && !add(t, &alert))
            return -E_NOMEM;
    }
    return 0;
}
