/* See condition.h. */
#include "lib/codec/condition.h"

struct json *condition_list_find(const struct json *list, const char *type)
{
    struct json *c = json_first(list);
    while (c && !str_is(json_path_str(c, "type"), type))
        c = c->next;
    return c;
}

bool condition_list_is_true(const struct json *list, const char *type)
{
    return str_is(json_path_str(condition_list_find(list, type), "status"), "True");
}

struct json *condition_find(const struct json *object, const char *type)
{
    return condition_list_find(json_path(object, "status.conditions"), type);
}

bool condition_is_true(const struct json *object, const char *type)
{
    return condition_list_is_true(json_path(object, "status.conditions"), type);
}

bool condition_is_false(const struct json *object, const char *type)
{
    return str_is(json_path_str(condition_find(object, type), "status"), "False");
}

static bool is_current(const struct json *c, const struct condition_update *u)
{
    return str_is(json_path_str(c, "status"), u->status) &&
           str_eq(json_path_str(c, "reason"), str_of(u->reason)) &&
           str_eq(json_path_str(c, "message"), str_of(u->message)) &&
           (!u->generation || json_path_i64(c, "observedGeneration", 0) == u->generation);
}

static void set_text(struct arena *a, struct json *c, const char *member, const char *text,
                     bool null_if_empty)
{
    if (null_if_empty && !(text && text[0]))
        json_set(a, c, member, json_new(a, JSON_NULL));
    else if (text)
        json_set_cstr(a, c, member, text);
    else
        json_remove(c, member);
}

static void set_other_time(struct arena *a, struct json *c, const struct condition_update *u)
{
    static const char *const members[] = {[CONDITION_UPDATE_TIME] = "lastUpdateTime",
                                          [CONDITION_HEARTBEAT_TIME] = "lastHeartbeatTime",
                                          [CONDITION_PROBE_TIME] = "lastProbeTime"};
    if (u->other_time == CONDITION_NULL_PROBE_TIME)
        json_set(a, c, "lastProbeTime", json_new(a, JSON_NULL));
    else if (u->other_time != CONDITION_NO_OTHER_TIME && u->now)
        json_set_cstr(a, c, members[u->other_time], u->now);
}

bool condition_set(struct arena *a, struct json *status, const struct condition_update *update)
{
    struct json *list = json_array_at(a, status, "conditions");
    struct json *c = condition_list_find(list, update->type);
    if (c && !update->refresh && is_current(c, update))
        return false;
    const struct json *before = c ? c : update->stored;
    const char *since = update->now;
    if (before && str_is(json_path_str(before, "status"), update->status) &&
        json_path_str(before, "lastTransitionTime").n)
        since = json_path_cstr(before, "lastTransitionTime");
    if (!c) {
        c = json_append(a, list, json_new(a, JSON_OBJECT));
        json_set_cstr(a, c, "type", update->type);
    }
    if (update->generation)
        json_set_i64(a, c, "observedGeneration", update->generation);
    json_set_cstr(a, c, "status", update->status);
    set_other_time(a, c, update);
    if (since)
        json_set_cstr(a, c, "lastTransitionTime", since);
    set_text(a, c, "reason", update->reason, update->null_if_empty);
    set_text(a, c, "message", update->message, update->null_if_empty);
    return true;
}

void condition_remove(struct json *status, const char *type)
{
    struct json *list = json_get(status, "conditions");
    if (!json_is(list, JSON_ARRAY))
        return;
    uint32_t at = 0;
    for (struct json *c = json_first(list), *next; c; c = next) {
        next = c->next;
        if (str_is(json_path_str(c, "type"), type))
            json_remove_at(list, at);
        else
            at++;
    }
    if (!at)
        json_remove(status, "conditions");
}
