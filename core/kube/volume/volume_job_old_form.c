/* See volume_job_old_form.h. */
#include "kube/volume/volume_job_old_form.h"

#include "lib/release/old_release.h"

bool volume_job_old_form_is_needed(const struct json *machine)
{
    return old_release_is_before_0_5(json_path_str(machine, "status.version"), false);
}

static struct str annotation(const struct json *volume, struct str prefix, struct str name)
{
    for (const struct json *m = json_first(json_path(volume, "metadata.annotations")); m;
         m = m->next)
        if (m->key.n == prefix.n + name.n && str_starts(m->key, prefix) && str_ends(m->key, name))
            return json_str(m);
    return STR("");
}

struct str volume_job_old_request(const struct json *volume, const char *name)
{
    return annotation(volume, STR(VOLUME_JOB_OLD_REQUEST), str_of(name));
}

const struct json *volume_job_old_result(struct arena *a, const struct json *volume,
                                         const char *name)
{
    const struct str text = annotation(volume, STR(VOLUME_JOB_OLD_RESULT), str_of(name));
    struct json *result;
    return text.n && json_parse(a, text, NULL, &result, NULL) == 0 ? result : NULL;
}

void volume_job_old_remove_results(struct json *annotations)
{
    for (const struct json *m = json_first(annotations), *next; m; m = next) {
        next = m->next;
        if (str_starts(m->key, STR(VOLUME_JOB_OLD_RESULT)))
            json_remove_key(annotations, m->key);
    }
}
