/* `keelson backup list`. */
#include "cmd/cli/commands.h"
#include "cmd/cli/node.h"
#include "cmd/cli/session.h"

/* file: NULL for a Backup without files. */
static void add_row(struct terminal_table *t, const struct json *backup, const struct json *file)
{
    struct arena *a = t->arena;
    const struct json *holders = json_get(file, "holders");
    const int64_t size_bytes = json_path_i64(file, "sizeBytes", 0);
    const bool lost = json_get(file, "sha256") && !holders;
    const char *nodes = lost ? "(lost)" : "";
    char size[TERMINAL_SIZE_TEXT];
    for (const struct json *h = json_first(holders); h && nodes; h = h->next)
        nodes = arena_printf(a, "%s%s%s", nodes, nodes[0] ? "," : "", json_cstr(h));
    const bool suspended = json_path_bool(backup, "spec.suspend", false);
    struct json *item = terminal_table_add(
        t, object_name(backup), suspended ? "Suspended" : json_path_cstr(backup, "status.phase"),
        json_path_cstr(backup, "spec.schedule"), json_path_cstr(backup, "status.s3.phase"),
        json_path_cstr(file, "time"), file ? terminal_size((uint64_t)size_bytes, size) : "", nodes,
        json_path_cstr(file, "name"), NULL);
    json_remove(item, "size");
    json_set_i64(a, item, "sizeBytes", size_bytes);
    json_set(a, item, "nodes", holders ? json_clone(a, holders) : json_new(a, JSON_ARRAY));
    json_set_bool(a, item, "lost", lost);
}

static void add_backup(void *table, const struct json *backup)
{
    const struct json *file = json_first(json_path(backup, "status.files"));
    do
        add_row(table, backup, file);
    while (file && (file = file->next));
    if (str_is(json_path_str(backup, "status.phase"), "Failed"))
        terminal_line(stderr, "Warning: the Backup %s has failed: %s", object_name(backup),
                      json_path_cstr(backup, "status.message"));
    else if (!json_count(json_path(backup, "status.files")) &&
             json_path_str(backup, "status.nextTime").n)
        terminal_line(stderr, "Note: the Backup %s has no file yet. It runs next at %s.",
                      object_name(backup), json_path_cstr(backup, "status.nextTime"));
}

int backup_list_main(const struct args *a)
{
    struct terminal_table table;
    struct session s;
    struct err err = {0};
    session_init(&s, a);
    terminal_table_init(&table, s.arena, "BACKUP", "STATUS", "SCHEDULE", "UPLOAD", "TIME", "SIZE",
                        "NODES", "FILE", NULL);
    int rc = session_open(&s, &err);
    if (rc == 0 &&
        (rc = session_each(&s, MACHINE_API "/backups", false, add_backup, &table, &err)) == 0)
        rc = terminal_table_report(&table, s.output, &err);
    return session_finish(&s, rc, &err);
}
