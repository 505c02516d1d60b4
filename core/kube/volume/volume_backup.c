/* See volume_backup.h. */
#include "kube/volume/volume_backup.h"

struct str volume_backup_annotation(const struct json *volume, const char *prefix, struct str job)
{
    const size_t n = strlen(prefix);
    for (const struct json *m = json_first(json_path(volume, "metadata.annotations")); m;
         m = m->next)
        if (m->key.n == n + job.n && str_starts(m->key, str_of(prefix)) && str_ends(m->key, job))
            return json_str(m);
    return STR("");
}

const struct json *volume_backup_result(struct arena *a, const struct json *volume, struct str job)
{
    const struct str text = volume_backup_annotation(volume, VOLUME_JOB_RESULT, job);
    struct json *result;
    return text.n && json_parse(a, text, NULL, &result, NULL) == 0 ? result : NULL;
}

void volume_backup_remove_results(struct json *annotations)
{
    for (const struct json *m = json_first(annotations), *next; m; m = next) {
        next = m->next;
        if (str_starts(m->key, STR(VOLUME_JOB_RESULT)))
            json_remove_key(annotations, m->key);
    }
}

bool volume_backup_has_phase(const struct json *status, const char *phase)
{
    return str_is(json_path_str(status, "phase"), phase);
}

/* `time` may be absent: a file is written before its volumes are backed up. */
bool volume_backup_covers(const struct json *entry)
{
    return json_get(entry, "node") && !volume_backup_has_phase(entry, "Removed");
}

static bool is_in_bucket(const struct json *backup)
{
    return !json_path_str(backup, "spec.volumes.disk").n &&
           !json_path_str(backup, "spec.volumes.path").n;
}

/* Another target may have been lost together with the volume. */
bool volume_backup_is_preferred(const struct json *backup, const struct json *other)
{
    if (is_in_bucket(backup) != is_in_bucket(other))
        return is_in_bucket(backup);
    const int order = str_cmp(json_path_str(backup, "status.volumes.time"),
                              json_path_str(other, "status.volumes.time"));
    return order ? order > 0
                 : str_cmp(json_path_str(backup, "metadata.name"),
                           json_path_str(other, "metadata.name")) < 0;
}
