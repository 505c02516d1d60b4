/* See volume_backup.h. */
#include "kube/volume/volume_backup.h"

#include "lib/codec/selector.h"
#include "lib/codec/time.h"

bool volume_backup_has_phase(const struct json *status, const char *phase)
{
    return str_is(json_path_str(status, "phase"), phase);
}

bool volume_backup_has_namespace(const struct json *backup, struct str ns)
{
    const struct json *list = json_path(backup, "spec.volumes.namespaces"), *n = json_first(list);
    while (n && !str_eq(json_str(n), ns))
        n = n->next;
    return json_path(backup, "spec.volumes") && (n || !json_count(list));
}

bool volume_backup_selects(struct arena *a, const struct json *backup, const struct json *claim)
{
    const struct json *object = json_path(backup, "spec.volumes.selector");
    struct selector selector = {0};
    return volume_backup_has_namespace(backup, json_path_str(claim, "metadata.namespace")) &&
           (!object || selector_from_object(a, object, &selector, NULL) == 0) &&
           selector_matches(&selector, json_path(claim, "metadata.labels"));
}

const struct json *volume_backup_entry(const struct json *backup, struct str ns, struct str name)
{
    const struct json *c = json_first(json_path(backup, "status.volumes.claims"));
    while (c &&
           !(str_eq(json_path_str(c, "name"), name) && str_eq(json_path_str(c, "namespace"), ns)))
        c = c->next;
    return c;
}

/* The files of 0.4.0 do not name their Backup. It is one that had a run due, and had not begun with
 * that run's volumes. 0: this one had none. */
static int64_t unstarted_run_ms(struct arena *a, const struct json *backup, int64_t file_ms,
                                const struct zone_files *zones)
{
    const struct str schedule = json_path_str(backup, "spec.schedule");
    int64_t due_us = 1000 * time_text_ms(json_path_str(backup, "metadata.creationTimestamp"), 0);
    struct cron cron;
    if (json_path_bool(backup, "spec.suspend", false) ||
        (schedule.n && (cron_parse(schedule, zones, a, &cron, NULL) < 0 ||
                        cron_last(&cron, due_us, file_ms * 1000, NULL, &due_us) < 0)))
        return 0;
    const int64_t started_ms = time_text_ms(json_path_str(backup, "status.volumes.time"), 0);
    return due_us / 1000 > started_ms && due_us / 1000 <= file_ms ? due_us / 1000 : 0;
}

struct json *volume_backup_predecessor(struct arena *a, const struct json *backup, struct str run,
                                       const struct zone_files *zones)
{
    struct json *predecessor = json_new(a, JSON_OBJECT);
    struct str file_time = STR(""), run_time = STR("");
    const int64_t file_ms = str_split(&run, ' ', &file_time) ? time_text_ms(file_time, 0) : 0;
    json_set_str(a, predecessor, "cluster", json_path_str(backup, "status.volumes.cluster"));
    if (file_ms)
        json_set_str(a, predecessor, "time", file_time);
    if (str_split(&run, ' ', &run_time) && time_text_ms(run_time, 0)) {
        if (str_eq(run, json_path_str(backup, "metadata.name"))) {
            json_set_str(a, predecessor, "time", run_time);
            json_set_str(a, predecessor, "dueTime", run_time);
        }
        return predecessor;
    }
    const int64_t due_ms = unstarted_run_ms(a, backup, file_ms, zones);
    char due[TIME_TEXT];
    time_format(due_ms * 1000, due);
    if (due_ms)
        json_set_cstr(a, predecessor, "dueTime", due);
    return predecessor;
}

static struct str restored_run(const struct json *backup)
{
    return json_path_str(json_first(json_path(backup, "status.volumes.predecessors")), "dueTime");
}

static bool is_in_bucket(const struct json *backup)
{
    return !json_path_str(backup, "spec.volumes.disk").n &&
           !json_path_str(backup, "spec.volumes.path").n;
}

/* The one that wrote the file. Otherwise a bucket, since another target may have been lost together
 * with the volume. */
bool volume_backup_is_preferred(const struct json *backup, const struct json *other)
{
    int order = str_cmp(restored_run(backup), restored_run(other));
    if (!order)
        order = (int)is_in_bucket(backup) - (int)is_in_bucket(other);
    if (!order)
        order = str_cmp(json_path_str(backup, "status.volumes.time"),
                        json_path_str(other, "status.volumes.time"));
    if (!order)
        order =
            str_cmp(json_path_str(other, "metadata.name"), json_path_str(backup, "metadata.name"));
    return order > 0;
}
