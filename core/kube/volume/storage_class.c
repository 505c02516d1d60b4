/* See storage_class.h. */
#include "kube/volume/storage_class.h"

#include "kube/volume/data_disks.h"
#include "kube/volume/replicated.h"
#include "kube/volume/storage.h"
#include "kube/volume/volume_encryption.h"

#define PARAMETER "the class's parameter "

static const char *parameter_fault(struct arena *a, struct str key, struct str value)
{
    if (str_is(key, STORAGE_ENCRYPTED_PARAMETER))
        return str_is(value, "true") || str_is(value, "false")
                   ? NULL
                   : PARAMETER STORAGE_ENCRYPTED_PARAMETER " must be \"true\" or \"false\"";
    if (str_is(key, STORAGE_REPLICAS_PARAMETER))
        return str_is(value, "1") || str_is(value, "2") ? NULL
                                                        : PARAMETER STORAGE_REPLICAS_PARAMETER
                   " must be \"1\" or \"2\"";
    if (str_is(key, STORAGE_DISK_PARAMETER) && value.n)
        return NULL;
    const char *why =
        arena_printf(a,
                     PARAMETER STR_FMT " is unknown or empty; " STORAGE_LOCAL
                                       " takes only " STORAGE_DISK_PARAMETER
                                       ", the name of a data disk, " STORAGE_REPLICAS_PARAMETER
                                       " and " STORAGE_ENCRYPTED_PARAMETER,
                     STR_ARG(key));
    return why ? why : "out of memory";
}

const char *storage_class_fault(struct arena *a, const struct json *class)
{
    for (const struct json *m = json_first(json_get(class, "parameters")); m; m = m->next) {
        const char *why = parameter_fault(a, m->key, json_str(m));
        if (why)
            return why;
    }
    if (json_count(json_get(class, "mountOptions")))
        return "the class's mountOptions are not supported by " STORAGE_LOCAL;
    return NULL;
}
