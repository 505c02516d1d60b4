/* The values of a backup, as `keelson objects restore` takes them. The first line is a selector or
 * empty; each further one has a key, a space and a value. A run then gets the lines again as
 * responses, with a number for a key as their status. */
#include "kube/object_restore/run.h"
#include "kube/object_restore/volume.h"
#include "lib/base/assert.h"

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

static int load(void *ctx, const struct restore_entry *e, struct arena *a, struct str *ret_text,
                struct err *err)
{
    (void)a, (void)err;
    *ret_text = str_make(((const struct str *)ctx)->p + e->offset_bytes, e->size_bytes);
    return 0;
}

static void report(void *ctx, const struct restore_line *line)
{
    (void)ctx;
    ASSERT(line->type && line->name && line->note);
}

static void carry_out(struct restore_plan *plan, struct str input)
{
    const struct restore_options o = {.dry_run = input.n & 1,
                                      .overwrite = input.n & 2,
                                      .volumes_from = input.n & 4 ? "daily" : NULL,
                                      .arena_bytes = 1 << 26,
                                      .load = load,
                                      .report = report,
                                      .ctx = &input};
    struct restore_run *run = restore_run_new(plan, &o);
    struct str rest = input, line, key;
    for (int64_t now_ms = 0; run; now_ms += 1000) {
        const struct restore_action action = restore_run_next(run, now_ms);
        uint64_t status;
        if (action.kind == RESTORE_WAIT)
            continue;
        if (action.kind == RESTORE_DONE || !str_split(&rest, '\n', &line))
            break;
        ASSERT(str_starts(str_of(action.path), STR("/api")));
        if (!str_split(&line, ' ', &key) || str_to_u64(key, &status) < 0)
            status = cstr_eq(action.method, "GET") && line.n & 1 ? 404 : 200;
        restore_run_respond(run, (int)(status % 1000), line.n ? line : STR(""));
    }
    restore_run_free(run);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct str input = str_make(size ? (const char *)data : "", size);
    struct str rest = input, line, key;
    struct restore_plan plan;
    struct restore_entry *e;
    str_split(&rest, '\n', &line);
    CLEANUP_FREE char *selector = line.n ? mem_strndup(line.p, line.n) : NULL;
    const char *const selectors[] = {selector, NULL};
    int rc = restore_plan_init(&plan, &(struct restore_request){"shop", selectors}, NULL);
    while (rc == 0 && str_split(&rest, '\n', &line))
        if (str_split(&line, ' ', &key) && line.n &&
            (rc = restore_plan_add(&plan, key, line, &e, NULL)) == 0 && e) {
            e->offset_bytes = (uint64_t)(line.p - input.p);
            e->size_bytes = (uint32_t)line.n;
            transform(&plan, e->type, line);
        }
    if (rc == 0 && (rc = restore_plan_finish(&plan, NULL)) == 0)
        carry_out(&plan, input);
    if (rc == 0)
        for (uint32_t i = 0; i < plan.count; i++) {
            e = plan.entries[i];
            ASSERT(e->selected && (!e->ns[0] || cstr_eq(e->ns, "shop")));
            restore_entry_obstacle(e);
            restore_entry_fail(e);
        }
    restore_plan_done(&plan);
    return 0;
}
