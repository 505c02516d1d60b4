/* See temperatures.h. */
#include "machine/agent/temperatures.h"

#include <stdlib.h>

static int64_t celsius_of(const struct json *sensor)
{
    return json_path_i64(sensor, "celsius", 0);
}

static uint64_t hash_names(const struct json *sensors)
{
    static const char *const names[] = {"chip", "device", "label"};
    uint64_t hash = 0;
    for (const struct json *s = json_first(sensors); s; s = s->next)
        for (size_t i = 0; i < sizeof names / sizeof names[0]; i++)
            hash = hash * 31 + str_hash(json_path_str(s, names[i]));
    return hash;
}

/* The first sensor that is at most margin_c below its critical temperature, or NULL. */
static const struct json *find_critical(const struct json *sensors, int margin_c)
{
    for (const struct json *s = json_first(sensors); s; s = s->next)
        if (celsius_of(s) + margin_c >= json_path_i64(s, "criticalCelsius", INT64_MAX))
            return s;
    return NULL;
}

static bool has_drifted(const struct temperatures *t, const struct json *sensors)
{
    size_t i = 0;
    for (const struct json *s = json_first(sensors); s && i < TEMPERATURES_MAX; s = s->next, i++)
        if (llabs(celsius_of(s) - t->celsius[i]) >= TEMPERATURE_STEP_C)
            return true;
    return false;
}

void temperatures_sample(struct temperatures *t, const struct json *sensors, bool after_hotplug)
{
    struct machine_agent *agent = t->status.agent;
    int64_t now = loop_now_ms(machine_agent_options(agent)->loop);
    const struct json *hot = find_critical(sensors, t->critical ? TEMPERATURE_RECOVERY_C - 1 : 0);
    uint64_t names_hash = hash_names(sensors);
    bool others = names_hash != t->names_hash;
    bool urgent = !t->known || (hot != NULL) != t->critical || (others && after_hotplug);
    if (!urgent &&
        (now - t->time_ms < TEMPERATURE_INTERVAL_MS || !(others || has_drifted(t, sensors))))
        return;
    if (hot && !t->critical)
        machine_agent_event(agent, true, "CriticalTemperature",
                            "Sensor %s of %s has reached its critical temperature of %lld C",
                            json_path_cstr(hot, "label"), json_path_cstr(hot, "chip"),
                            (long long)json_path_i64(hot, "criticalCelsius", 0));
    t->known = true;
    t->critical = hot != NULL;
    t->time_ms = now;
    t->names_hash = names_hash;
    size_t i = 0;
    for (const struct json *s = json_first(sensors); s && i < TEMPERATURES_MAX; s = s->next)
        t->celsius[i++] = (int16_t)celsius_of(s);
    throttle_set(&t->status, json_count(sensors) ? sensors : NULL);
}

void temperatures_init(struct temperatures *t, struct machine_agent *agent)
{
    *t = (struct temperatures){0};
    throttle_init(&t->status, agent, "temperatures");
}

void temperatures_done(struct temperatures *t)
{
    throttle_done(&t->status);
}
