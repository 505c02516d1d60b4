/*
 * Backups: the wish for backups on schedule, or for one. Who writes them and says so in the status
 * is core/main/control/backups.
 */
#include "api/machine/machine.h"

#include "api/server.h"
#include "codec/names.h"
#include "codec/cron.h"

enum { KEEP_MOST = 1000, KEEP_DEFAULT = 7 };

static void set_defaults(struct write *w)
{
    struct json *spec = json_object_at(w->a, w->object, "spec");
    set_missing_i64(w->a, spec, "keep", KEEP_DEFAULT);
    backup_s3_set_defaults(w);
}

static void check_schedule(struct write *w, const struct field *f, struct str schedule)
{
    struct cron cron;
    struct err why = {0};
    if (!schedule.n)
        return;
    if (cron_parse(schedule, &w->r->api->zones, w->a, &cron, &why) < 0)
        field_invalid_str(&w->errors, f, schedule, arena_strdup(w->a, why.text));
}

static void validate(struct write *w)
{
    const struct field *f = FIELD(NULL, "spec");
    const struct json *spec = json_get(w->object, "spec");
    int64_t keep = json_path_i64(spec, "keep", KEEP_DEFAULT);
    if (w->is_create && str_is(w->name, "now"))
        field_invalid_str(&w->errors, FIELD(FIELD(NULL, "metadata"), "name"), w->name,
                          "this name is reserved for on-demand backups, which need no object");
    check_schedule(w, FIELD(f, "schedule"), json_path_str(spec, "schedule"));
    if (keep < 1 || keep > KEEP_MOST)
        field_invalid_int(&w->errors, FIELD(f, "keep"), keep, "must be between 1 and 1000");
    backup_s3_validate(w);
}

/* The name is part of files' names. */
static const char *name_rule(struct str name)
{
    return names_dns1123_label(name);
}

const struct kind kind_backup = {
    .group = MACHINE_GROUP,
    .resource = "backups",
    .flags = KIND_STATUS | KIND_GENERATION,
    .name_rule = name_rule,
    .set_defaults = set_defaults,
    .validate = validate,
};
