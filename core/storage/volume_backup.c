/* See volume_backup.h. */
#include "storage/volume_backup.h"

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
