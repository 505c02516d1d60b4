/* See volume_encryption.h. */
#include "kube/volume/volume_encryption.h"

#include "kube/volume/storage.h"

bool storage_is_encrypted(const struct json *volume)
{
    return str_is(storage_annotation(volume, STORAGE_ENCRYPTED), "true");
}

const struct json *storage_encryption_problems(struct arena *a, const struct json *node)
{
    const struct str text = storage_annotation(node, STORAGE_ENCRYPTION_PROBLEMS);
    struct json *problems;
    return text.n && json_parse(a, text, NULL, &problems, NULL) == 0 &&
                   json_is(problems, JSON_OBJECT)
               ? problems
               : NULL;
}
