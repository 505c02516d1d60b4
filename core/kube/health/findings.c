/* See findings.h. */
#include "kube/health/findings.h"

#include <inttypes.h>

#include "lib/base/str_buffer.h"
#include "lib/codec/time.h"

static bool is_acknowledged(const struct json *item)
{
    return json_path_bool(item, "acknowledged", false);
}

static bool has_same(const struct json *one, const struct json *other, const char *member)
{
    return str_eq(json_path_str(one, member), json_path_str(other, member));
}

static struct json *find(const struct json *list, const struct json *like, uint32_t *ret_index)
{
    struct json *item = json_first(list);
    for (*ret_index = 0;
         item && !(has_same(item, like, "reason") && has_same(item, like, "source"));
         item = item->next)
        ++*ret_index;
    return item;
}

static bool make_room(struct json *list)
{
    uint32_t index = 0;
    if (json_count(list) < FINDINGS_MAX)
        return true;
    for (const struct json *item = json_first(list); item; item = item->next, index++)
        if (is_acknowledged(item)) {
            json_remove_at(list, index);
            return true;
        }
    return false;
}

static void count_change(struct arena *a, struct json *item)
{
    json_set_i64(a, item, "revision", (json_path_i64(item, "revision", 0) & INT32_MAX) + 1);
}

static void copy_member(struct arena *a, struct json *item, const struct json *from,
                        const char *member)
{
    if (json_get(from, member))
        json_set(a, item, member, json_clone(a, json_get(from, member)));
}

static void raise_item(struct arena *a, struct json *item, int64_t now_ms)
{
    char time[TIME_TEXT], id[9];
    const char *unique =
        arena_printf(a, "%s %s %" PRId64 " %" PRId64, json_path_cstr(item, "reason"),
                     json_path_cstr(item, "source"), json_path_i64(item, "revision", 0), now_ms);
    STR_MUST_FORMAT(id, sizeof id, "%08" PRIx32, (uint32_t)str_hash_stable(str_of(unique)));
    time_format(now_ms * 1000, time);
    json_set_cstr(a, item, "id", id);
    json_set_cstr(a, item, "time", time);
    json_remove(item, "acknowledged");
}

const struct json *health_findings_observe(struct arena *a, struct json *list,
                                           const struct json *observation, int64_t now_ms)
{
    uint32_t index;
    struct json *item = find(list, observation, &index);
    const int64_t count = json_path_i64(observation, "count", 0),
                  before = json_path_i64(item, "count", 0);
    const bool began_again =
        json_get(observation, "epoch") && !has_same(item, observation, "epoch");
    const bool is_worse = count > 0 && (count > before || began_again), is_new = !item;
    const bool dismisses = is_acknowledged(observation) && !is_acknowledged(item);
    if ((!is_worse && count == before && !dismisses) || (is_new && (!is_worse || !make_room(list))))
        return NULL;
    if (is_new)
        item = json_append(a, list, json_clone(a, observation));
    count_change(a, item);
    json_set_i64(a, item, "count", count);
    copy_member(a, item, observation, "acknowledged");
    if (!is_worse)
        return NULL;
    copy_member(a, item, observation, "epoch");
    copy_member(a, item, observation, "message");
    if (!is_new && !is_acknowledged(item))
        return NULL;
    raise_item(a, item, now_ms);
    copy_member(a, item, observation, "acknowledged");
    return is_acknowledged(item) ? NULL : item;
}

void health_findings_acknowledge(struct arena *a, struct json *list, struct str ids)
{
    for (struct str id; ids.n && str_split(&ids, ',', &id);)
        for (struct json *item = json_first(list); item; item = item->next)
            if (!is_acknowledged(item) && str_eq(str_trim(id), json_path_str(item, "id"))) {
                json_set_bool(a, item, "acknowledged", true);
                count_change(a, item);
            }
}

void health_findings_merge(struct arena *a, struct json *list, const struct json *other)
{
    for (const struct json *theirs = json_first(other); theirs; theirs = theirs->next) {
        uint32_t index;
        const struct json *own = find(list, theirs, &index);
        struct json *copy = json_clone(a, theirs);
        if (!copy || json_path_i64(own, "revision", 0) > json_path_i64(theirs, "revision", 0))
            continue;
        if (own) {
            json_remove_at(list, index);
            json_insert_at(list, index, copy);
        } else if (make_room(list)) {
            json_append(a, list, copy);
        }
    }
}

/* ---- the report ---- */

static bool warns_of_present_disk(const struct json *item, const struct json *machine)
{
    const struct str source = json_path_str(item, "source");
    const struct json *d = json_first(json_get(machine, "disks"));
    while (d && !str_eq(source, json_path_str(d, json_get(d, "serial") ? "serial" : "name")))
        d = d->next;
    return d && str_is(json_path_str(item, "reason"), FINDING_DISK_WARNING) &&
           json_path_i64(item, "count", 0) > 0;
}

static bool is_note(const struct json *item)
{
    const struct str reason = json_path_str(item, "reason");
    return str_is(reason, FINDING_POWER_LOSS) || str_is(reason, FINDING_DISKS_NOT_WATCHED);
}

static bool has_known_reason(const struct json *item)
{
    static const char *const reasons[] = {
        FINDING_DISK_WARNING,     FINDING_IO_ERRORS,      FINDING_FILE_SYSTEM_ERRORS,
        FINDING_REPAIR,           FINDING_KERNEL_PANIC,   FINDING_UNCLEAN_SHUTDOWN,
        FINDING_MACHINE_CHECK,    FINDING_MEMORY_ERRORS,  FINDING_NIC_HANG,
        FINDING_CONTROLLER_RESET, FINDING_MIRROR_DEGRADED};
    for (size_t i = 0; i < sizeof reasons / sizeof reasons[0]; i++)
        if (str_is(json_path_str(item, "reason"), reasons[i]))
            return true;
    return is_note(item);
}

/* The node writes the list, and a reason becomes a metric's label, so both are bounded here. A
 * reason of a newer release is still reported. */
void health_findings_check(struct health_report *r, const struct json *node,
                           const struct json *machine)
{
    const char *name = json_path_cstr(node, "metadata.name");
    const struct json *first = json_first(json_get(machine, "findings"));
    if (!first)
        return;
    unsigned left = FINDINGS_MAX;
    for (const struct json *item = first; item && left; item = item->next, left--) {
        const char *id = json_path_cstr(item, "id"), *message = json_path_cstr(item, "message");
        const char *reason = has_known_reason(item) ? json_path_cstr(item, "reason") : "Unknown";
        const struct health_finding finding = {
            {"v1", "Node", node}, !is_acknowledged(item), reason, json_path_cstr(item, "time")};
        const uint32_t index = json_count(r->problems);
        if (finding.problem)
            health_report_add(r, finding, "%s: %s. To dismiss this: keelson acknowledge %s %s",
                              name, message, name, id);
        else if (warns_of_present_disk(item, machine))
            health_report_add(r, finding, "%s: acknowledged: %s", name, message);
        else if (is_note(item) && json_path_i64(item, "count", 0) > 0)
            health_report_add(r, finding, "%s: %s", name, message);
        if (json_count(r->problems) > index) {
            json_set_cstr(r->arena, json_at(r->problems, index), "id", id);
            r->unacknowledged++;
        }
    }
}
