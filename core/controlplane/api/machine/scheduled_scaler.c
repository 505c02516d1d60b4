/* ScheduledScalers: how many pods a workload has at which time. See machine.h. */
#include "controlplane/api/machine/machine.h"

#include "controlplane/api/server.h"
#include "lib/codec/cron.h"

enum { WINDOWS_MOST = 100 };

static void set_defaults(struct write *w)
{
    set_missing_i64(w->a, json_object_at(w->a, w->object, "spec"), "replicas", 1);
}

static void check_not_negative(struct write *w, const struct field *f, const struct json *replicas)
{
    if (json_i64(replicas, 0) < 0)
        field_invalid(&w->errors, f, replicas, "must be greater than or equal to 0");
}

static void check_time(struct write *w, const struct field *f, const struct json *time)
{
    struct str text = json_str(time);
    struct cron cron;
    struct err why = {0};
    int64_t next;
    if (!text.n)
        field_required(&w->errors, f, "a time of day like 08:00, or a cron schedule as in a CronJob");
    else if (str_find(text, STR("TZ")) >= 0)
        field_invalid(&w->errors, f, time, "the time zone belongs in spec.timeZone");
    else if (cron_parse_daily(text, NULL, w->a, &cron, &why) < 0)
        field_invalid(&w->errors, f, time, arena_strdup(w->a, why.text));
    else if (cron.every_s)
        field_invalid(&w->errors, f, time, "must be a schedule of times, not an interval");
    else if (cron_next(&cron, api_now_us(w->r->api), NULL, &next) < 0)
        field_invalid(&w->errors, f, time, "this schedule never fires");
}

static void check_target(struct write *w, const struct field *f, const struct json *target)
{
    static const char *const needed[] = {"kind", "name"};
    for (size_t i = 0; i < 2; i++)
        if (!json_path_str(target, needed[i]).n)
            field_required(&w->errors, FIELD(f, needed[i]), NULL);
}

static void validate(struct write *w)
{
    const struct field *f = FIELD(NULL, "spec"), *windows = FIELD(f, "windows");
    const struct json *spec = json_get(w->object, "spec"), *zone = json_get(spec, "timeZone"), *list = json_get(spec, "windows");
    const struct zone *found;
    struct err why = {0};
    int64_t i = 0;
    check_target(w, FIELD(f, "scaleTargetRef"), json_get(spec, "scaleTargetRef"));
    check_not_negative(w, FIELD(f, "replicas"), json_get(spec, "replicas"));
    if (json_str(zone).n && zone_find(&w->r->api->zones, w->a, json_str(zone), &found, &why) < 0)
        field_invalid(&w->errors, FIELD(f, "timeZone"), zone, arena_strdup(w->a, why.text));
    if (!json_count(list))
        field_required(&w->errors, windows, "at least one window");
    if (json_count(list) > WINDOWS_MOST)
        field_too_many(&w->errors, windows, json_count(list), WINDOWS_MOST);
    for (const struct json *m = json_first(list); m && i < WINDOWS_MOST; m = m->next, i++) {
        const struct field *at = FIELD_AT(windows, i);
        check_time(w, FIELD(at, "start"), json_get(m, "start"));
        check_time(w, FIELD(at, "end"), json_get(m, "end"));
        check_not_negative(w, FIELD(at, "replicas"), json_get(m, "replicas"));
    }
}

const struct kind kind_scheduled_scaler = {
    .group = MACHINE_GROUP,
    .resource = "scheduledscalers",
    .flags = KIND_STATUS | KIND_GENERATION,
    .set_defaults = set_defaults,
    .validate = validate,
};
