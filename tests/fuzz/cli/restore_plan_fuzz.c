/* The values of a backup, as `keelson objects restore` takes them. The first line is a selector or
 * empty; each further one has a key, a space and a value. */
#include "base/assert.h"
#include "restore/plan.h"
#include "restore/volume.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void transform(const struct restore_plan *plan, const struct restore_type *type,
                      struct str text)
{
    CLEANUP_ARENA struct arena a = {0};
    struct json *stored;
    arena_init(&a, 1 << 26);
    if (!type->kind || json_parse(&a, text, NULL, &stored, NULL) < 0)
        return;
    const struct json *owners = json_path(stored, "metadata.ownerReferences");
    const char *version = restore_type_version(type, json_path_str(stored, "apiVersion"));
    struct json *wanted = json_clone(&a, stored);
    restore_types_of_reference(&plan->types, json_first(owners));
    restore_object_prepare(&a, type, version ? version : "v1", wanted);
    ASSERT(!restore_object_differs(&a, type, wanted, stored) || a.failed);
    restore_volume_state(wanted, stored, stored);
    restore_object_completion(&a, stored, stored, owners);
    restore_object_replace(&a, type, wanted, stored);
    while (restore_service_release(wanted, stored))
        ;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct str rest = str_make(size ? (const char *)data : "", size), line, key;
    struct restore_plan plan;
    struct restore_entry *e;
    str_split(&rest, '\n', &line);
    CLEANUP_FREE char *selector = line.n ? mem_strndup(line.p, line.n) : NULL;
    const char *const selectors[] = {selector, NULL};
    int rc = restore_plan_init(&plan, &(struct restore_request){"shop", selectors}, NULL);
    while (rc == 0 && str_split(&rest, '\n', &line))
        if (str_split(&line, ' ', &key) && line.n &&
            (rc = restore_plan_add(&plan, key, line, &e, NULL)) == 0 && e)
            transform(&plan, e->type, line);
    if (rc == 0 && restore_plan_finish(&plan, NULL) == 0)
        for (uint32_t i = 0; i < plan.count; i++) {
            e = plan.entries[i];
            ASSERT(e->selected && (!e->ns[0] || cstr_eq(e->ns, "shop")));
            restore_entry_obstacle(e);
            restore_entry_fail(e);
        }
    restore_plan_done(&plan);
    return 0;
}
